// Server-to-client streams with credit-based flow control. A source is polled for its next frame only while
// the reader has credit and its send buffer has space. A slow reader therefore accumulates nothing, is never
// disconnected, and does not delay others. Readers are served round-robin, as are the streams of one reader.
// No frame is sent twice, out of order, or after the stream's end.

import { assert } from '../../base/assert.js';
import type { Clock, Millis, EventReporter } from '../../base/env.js';
import { KvorumError, type ErrorCode } from '../../base/errors.js';
import { wireLimits } from '../../wire/limits.js';
import type { CloseStream, OpenStream, StreamCredit } from '../../wire/clients/requests.js';
import type { StreamData, StreamEnd } from '../../wire/clients/responses.js';
import type { NodeEvent } from '../events.js';
import { isStorageFailure, type Caller } from './caller.js';
import type { UsageRecorder } from './usage-recorder.js';

/** A caller that reads streams. */
export interface StreamCaller extends Caller {
  /** Delivers frames in order. Never throws. */
  sendFrames(frames: readonly (StreamData | StreamEnd)[]): void;
}

/** Produces the frames of one stream. */
export interface StreamSource {
  /**
   * Returns the next payload: 1 to `wireLimits.streamPayloadBytesMax` bytes that are never modified
   * afterwards. Returns `undefined` if there is none, and calls `wake` when there is. Must finish within one
   * time slice. Throwing a `KvorumError` ends the stream with its code.
   */
  next(): Uint8Array | undefined;
  /** For a source that follows history: the revision through which `next` has returned everything, if it is the latest. */
  syncedRevision?(): number | undefined;
  /** For a source that checks access: whether the stream has been allowed. */
  isAllowed?(): boolean;
  /** Called once when the stream is over. No call follows it. */
  close(): void;
}

/**
 * A source's handle on its stream. Both methods may be called at any time, and do nothing after the stream
 * has ended.
 */
export interface StreamSink {
  /** Whether `Streams.open` is still running. It is false if the source is opened later, after an access check. */
  readonly isOpening?: boolean;
  /** Signals that `next` has a frame to return. */
  wake(): void;
  /** Ends the stream after the frames returned so far, including one that `next` is about to return. */
  end(code: ErrorCode | 'OK', message: string): void;
}

/** A kind of stream, such as watches or backups. */
export interface StreamTopic {
  /** Throwing a `KvorumError` ends the stream before its first frame. */
  open(argument: Uint8Array, out: StreamSink, caller: Caller): StreamSource;
}

/** Topics by the name that clients use. */
export type StreamTopics = Readonly<Record<string, StreamTopic>>;

export interface StreamsOptions {
  readonly topics: StreamTopics;
  readonly clock: Clock;
  readonly report: EventReporter<NodeEvent>;
  readonly streamsMax: number;
  readonly sliceMs: Millis;
  readonly meter?: UsageRecorder | undefined;
  /** Requests a call to `flush` at the end of this tick. */
  scheduleFlush(): void;
  /** Runs the callback in a later tick. */
  defer(callback: () => void): void;
}

/** Byte budgets per tick: for all readers together, for one reader, and for one stream. */
const bytesPerTickMax = 1_048_576;
const callerSliceBytes = 65_536;
const streamSliceBytes = 16_384;

/** The maximum framing overhead per payload. */
const frameOverheadBytes = 32;

class Stream implements StreamSink {
  readonly id: number;
  readonly topic: string;
  readonly callerStreams: CallerStreams;
  /** Negative after a frame that was larger than the remaining credit. */
  creditBytes: number;
  sequence = 0;
  /** `undefined` before the source is opened and after it is released. */
  source: StreamSource | undefined;
  /** The source has no frames until it calls `wake`. */
  isSourceEmpty = false;
  /** A call into the source is in progress, so it must not be released now. */
  isCallingSource = false;
  isOpening = true;
  pendingEnd: StreamEnd | undefined;
  /** The stream is in its reader's queue. */
  isQueued = false;
  private readonly onChanged: (stream: Stream) => void;

  constructor(frame: OpenStream, callerStreams: CallerStreams, onChanged: (stream: Stream) => void) {
    this.id = frame.requestId;
    this.topic = frame.topic;
    this.callerStreams = callerStreams;
    this.creditBytes = frame.creditBytes;
    this.onChanged = onChanged;
  }

  /** Whether a frame may be ready to send. */
  get isReady(): boolean {
    return this.pendingEnd !== undefined || (this.source !== undefined && !this.isSourceEmpty && this.creditBytes > 0);
  }

  wake(): void {
    this.isSourceEmpty = false;
    this.onChanged(this);
  }

  end(code: string, message: string): void {
    if (this.pendingEnd !== undefined || (this.source === undefined && !this.isCallingSource)) return;
    this.pendingEnd = { kind: 'streamEnd', requestId: this.id, code, message };
    this.onChanged(this);
  }
}

/** A caller with its streams. */
class CallerStreams {
  readonly caller: StreamCaller;
  readonly streams = new Map<number, Stream>();
  /** Streams that have a source. */
  openCount = 0;
  /** The highest stream id that the caller has opened. Ids must ascend. */
  highestStreamId = 0;
  /** Ready streams, in round-robin order. */
  readyStreams: Stream[] = [];
  isQueued = false;

  constructor(caller: StreamCaller) {
    this.caller = caller;
  }
}

export class Streams {
  private readonly options: StreamsOptions;
  private readonly streamsByCaller = new Map<StreamCaller, CallerStreams>();
  /** Readers with ready streams, in round-robin order. */
  private readyCallers: CallerStreams[] = [];
  private openCount = 0;
  /** What the flushes of one backlog have used of the tick's budget. */
  private budgetUsedBytes = 0;
  private budgetUsedMs = 0;
  private isPaused = false;

  constructor(options: StreamsOptions) {
    this.options = options;
  }

  /** Streams that are open now. */
  get count(): number {
    return this.openCount;
  }

  /** Each caller with the number of its open streams, if it has any. */
  *countsByCaller(): Iterable<readonly [Caller, number]> {
    for (const { caller, openCount } of this.streamsByCaller.values()) if (openCount > 0) yield [caller, openCount];
  }

  /** Whether the caller has a stream that is open. */
  has(caller: StreamCaller): boolean {
    return (this.streamsByCaller.get(caller)?.streams.size ?? 0) > 0;
  }

  /** Throws `PROTOCOL`, with nothing changed, if the stream id does not ascend. */
  open(caller: StreamCaller, frame: OpenStream): void {
    const reader = this.streamsByCaller.get(caller) ?? new CallerStreams(caller);
    const { requestId } = frame;
    if (requestId <= reader.highestStreamId) {
      throw new KvorumError(
        'PROTOCOL',
        `stream ${requestId} cannot be opened: stream ids must ascend, and the last one was ${reader.highestStreamId}`,
      );
    }
    // A stream that exceeds the limit stays in the table until its error has been sent. Disconnect a client
    // that does not even read these errors.
    if (reader.streams.size >= 2 * caller.limits.streamsMax) {
      throw new KvorumError('OVERLOADED', `${reader.streams.size} streams are waiting for this client to read`);
    }
    // Closed streams leave the queue only when it is served, which never happens while the client does not
    // read.
    if (reader.readyStreams.length >= 4 * caller.limits.streamsMax) {
      reader.readyStreams = reader.readyStreams.filter(({ id }) => reader.streams.has(id));
    }
    this.options.meter?.onRequest(caller.principal, caller.remoteAddress ?? caller.address, frame);
    this.streamsByCaller.set(caller, reader);
    reader.highestStreamId = requestId;
    const stream = new Stream(frame, reader, this.onChanged);
    reader.streams.set(requestId, stream);
    this.openSource(stream, frame);
    stream.isOpening = false;
  }

  /** Adds credit. Throws `PROTOCOL` if it exceeds the window or the stream was never opened. */
  credit(caller: StreamCaller, { requestId, bytes }: StreamCredit): void {
    const stream = this.find(caller, requestId);
    if (stream === undefined) return;
    const creditBytes = stream.creditBytes + bytes;
    if (creditBytes > wireLimits.streamCreditBytesMax) {
      throw new KvorumError(
        'PROTOCOL',
        `stream ${requestId} would have a credit of ${creditBytes} bytes, the limit is ${wireLimits.streamCreditBytesMax}`,
      );
    }
    stream.creditBytes = creditBytes;
    this.onChanged(stream);
  }

  /** See `StreamSource.syncedRevision`. `undefined` for a stream that is not open. */
  syncedRevision(caller: StreamCaller, requestId: number): number | undefined {
    return this.streamsByCaller.get(caller)?.streams.get(requestId)?.source?.syncedRevision?.();
  }

  /** Whether the stream is open and has passed its access check. */
  isAllowed(caller: StreamCaller, requestId: number): boolean {
    return this.streamsByCaller.get(caller)?.streams.get(requestId)?.source?.isAllowed?.() === true;
  }

  /** Closes a stream at the reader's request. Throws `PROTOCOL` if it was never opened. */
  close(caller: StreamCaller, { requestId }: CloseStream): void {
    const stream = this.find(caller, requestId);
    if (stream !== undefined) this.removeStream(stream);
  }

  /** Called when the caller's send buffer has drained. */
  onCallerDrained(caller: StreamCaller): void {
    const reader = this.streamsByCaller.get(caller);
    if (reader !== undefined) this.enqueue(reader);
  }

  /** Closes all streams of a caller that has disconnected. */
  releaseCaller(caller: StreamCaller): void {
    const reader = this.streamsByCaller.get(caller);
    if (reader === undefined) return;
    this.streamsByCaller.delete(caller);
    for (const stream of reader.streams.values()) this.removeStream(stream);
  }

  /** Called at the end of a tick, possibly several times. Does nothing once the tick's budget is spent. */
  flush(): void {
    if (!this.isPaused) this.serveCallers();
  }

  /** Serves readers in order, each once, until the tick's byte or time budget is spent. */
  serveCallers(): void {
    if (this.readyCallers.length === 0) return;
    const { clock } = this.options;
    const startedMs = clock.nowMs() - this.budgetUsedMs;
    const readers = this.readyCallers;
    this.readyCallers = [];
    let served = 0;
    for (; served < readers.length && this.budgetUsedBytes < bytesPerTickMax; served++) {
      if (served > 0 && this.isSliceOver(startedMs)) break;
      this.budgetUsedBytes += this.serveCaller(readers[served] as CallerStreams, startedMs);
    }
    // Readers that were not served go first in the next tick.
    if (served < readers.length) this.readyCallers = [...readers.slice(served), ...this.readyCallers];
    this.budgetUsedMs = clock.nowMs() - startedMs;
    if (this.readyCallers.length > 0 && this.budgetUsedBytes < bytesPerTickMax && !this.isSliceOver(startedMs))
      return this.options.scheduleFlush();
    this.budgetUsedBytes = this.budgetUsedMs = 0;
    if (this.readyCallers.length > 0) this.pause();
  }

  /** A `wake` from within a flush is served in the same tick, so a backlog would block the event loop. */
  private pause(): void {
    this.isPaused = true;
    this.options.defer(() => {
      this.isPaused = false;
      this.options.scheduleFlush();
    });
  }

  /**
   * Serves a reader's streams round-robin, within its byte budget and the time slice. Returns the bytes sent.
   */
  private serveCaller(reader: CallerStreams, startedMs: Millis): number {
    reader.isQueued = false;
    const { caller } = reader;
    if (reader.readyStreams.length === 0) return 0;
    const writableBytes = caller.writableBytes;
    // The reader is queued again when its buffer drains or it has new frames.
    if (writableBytes <= 0) return 0;
    const sliceBytes = Math.min(callerSliceBytes, writableBytes);
    const waiting = reader.readyStreams;
    reader.readyStreams = [];
    const frames: (StreamData | StreamEnd)[] = [];
    let bytes = 0;
    let served = 0;
    for (; served < waiting.length && bytes < sliceBytes; served++) {
      if (served > 0 && this.isSliceOver(startedMs)) break;
      const stream = waiting[served] as Stream;
      stream.isQueued = false;
      bytes += this.pullFrames(stream, Math.min(streamSliceBytes, sliceBytes - bytes), startedMs, frames);
      this.onChanged(stream);
    }
    if (served < waiting.length) reader.readyStreams = [...waiting.slice(served), ...reader.readyStreams];
    if (frames.length > 0) caller.sendFrames(frames);
    if (bytes > 0) this.options.meter?.onStreamed(caller.principal, caller.remoteAddress ?? caller.address, bytes);
    this.enqueue(reader);
    return bytes;
  }

  /** Pulls frames from one stream, at least one if available. Returns their size in bytes. */
  private pullFrames(
    stream: Stream,
    sliceBytes: number,
    startedMs: Millis,
    frames: (StreamData | StreamEnd)[],
  ): number {
    let bytes = 0;
    while (stream.isReady && stream.pendingEnd === undefined && bytes < sliceBytes) {
      if (bytes > 0 && this.isSliceOver(startedMs)) break;
      const payload = this.poll(stream);
      if (payload === undefined) break;
      stream.sequence++;
      stream.creditBytes -= payload.length;
      bytes += payload.length + frameOverheadBytes;
      frames.push({ kind: 'streamData', requestId: stream.id, sequence: stream.sequence, payload });
    }
    const { pendingEnd } = stream;
    if (pendingEnd !== undefined) {
      const { principal, address, remoteAddress = address } = stream.callerStreams.caller;
      this.options.meter?.onFailure(principal, remoteAddress, pendingEnd.code);
      frames.push(pendingEnd);
      bytes += frameOverheadBytes + pendingEnd.message.length;
      this.removeStream(stream);
    }
    return bytes;
  }

  private isSliceOver(startedMs: Millis): boolean {
    const { clock, sliceMs } = this.options;
    return clock.nowMs() - startedMs >= sliceMs;
  }

  private poll(stream: Stream): Uint8Array | undefined {
    stream.isCallingSource = true;
    // Set before the call, because the source may call `wake` from within `next`.
    stream.isSourceEmpty = true;
    try {
      const payload = stream.source?.next();
      if (payload === undefined) return undefined;
      stream.isSourceEmpty = false;
      const { length } = payload;
      if (length >= 1 && length <= wireLimits.streamPayloadBytesMax) return payload;
      throw new Error(
        `the topic ${stream.topic} produced a frame of ${length} bytes; a frame must have 1 to ${wireLimits.streamPayloadBytesMax} bytes`,
      );
    } catch (error) {
      this.fail(stream, error);
      return undefined;
    } finally {
      stream.isCallingSource = false;
    }
  }

  private openSource(stream: Stream, { topic, argument }: OpenStream): void {
    stream.isCallingSource = true;
    try {
      stream.source = this.requireTopic(stream, topic).open(argument, stream, stream.callerStreams.caller);
      this.openCount++;
      stream.callerStreams.openCount++;
    } catch (error) {
      this.fail(stream, error);
    } finally {
      stream.isCallingSource = false;
    }
    this.onChanged(stream);
  }

  /** Throws if the topic is unknown or a stream limit is reached. */
  private requireTopic({ callerStreams }: Stream, name: string): StreamTopic {
    const { topics, streamsMax } = this.options;
    const topic = Object.hasOwn(topics, name) ? topics[name] : undefined;
    if (topic === undefined) {
      throw new KvorumError('UNSUPPORTED', `this node does not support the stream topic ${JSON.stringify(name)}`);
    }
    const { streamsMax: callerStreamsMax } = callerStreams.caller.limits;
    if (callerStreams.openCount >= callerStreamsMax) {
      throw new KvorumError(
        'OVERLOADED',
        `${callerStreamsMax} streams are open on this connection; close some or raise limits.connectionStreamsMax`,
      );
    }
    if (this.openCount >= streamsMax) {
      throw new KvorumError(
        'OVERLOADED',
        `${streamsMax} streams are open on this node; try another node or raise limits.streamsMax`,
      );
    }
    return topic;
  }

  /** An exception from a source ends its stream. Only a corrupt or failing store stops the node. */
  private fail(stream: Stream, error: unknown): void {
    if (KvorumError.is(error)) {
      if (isStorageFailure(error)) throw error;
      stream.end(error.code, error.message);
      return;
    }
    const reason = error instanceof Error ? error.message : String(error);
    this.options.report({ kind: 'streamFailed', topic: stream.topic, reason });
    stream.end('INTERNAL', `the stream failed: ${reason}`);
  }

  private find(caller: StreamCaller, id: number): Stream | undefined {
    const reader = this.streamsByCaller.get(caller);
    if (reader === undefined || id > reader.highestStreamId) {
      throw new KvorumError('PROTOCOL', `stream ${id} was never opened on this connection`);
    }
    // If the stream is missing, it ended before the client learned of that.
    return reader.streams.get(id);
  }

  /** Removes the stream. No more frames are sent for it or pulled from its source. */
  private removeStream(stream: Stream): void {
    stream.callerStreams.streams.delete(stream.id);
    stream.pendingEnd = undefined;
    this.releaseSource(stream);
  }

  private releaseSource(stream: Stream): void {
    const { source, callerStreams, topic } = stream;
    if (source === undefined) return;
    stream.source = undefined;
    assert(callerStreams.openCount > 0 && this.openCount > 0, 'more streams were closed than were opened');
    this.openCount--;
    callerStreams.openCount--;
    try {
      source.close();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      this.options.report({ kind: 'streamFailed', topic, reason });
    }
  }

  /** Queues the stream if it is ready to send. */
  private readonly onChanged = (stream: Stream): void => {
    if (stream.isCallingSource) return;
    if (stream.pendingEnd !== undefined) this.releaseSource(stream);
    if (stream.isQueued || !stream.isReady) return;
    stream.isQueued = true;
    stream.callerStreams.readyStreams.push(stream);
    this.enqueue(stream.callerStreams);
  };

  private enqueue(reader: CallerStreams): void {
    if (reader.isQueued || reader.readyStreams.length === 0) return;
    reader.isQueued = true;
    this.readyCallers.push(reader);
    if (this.readyCallers.length === 1) this.options.scheduleFlush();
  }
}
