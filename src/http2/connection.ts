// The server side of one HTTP/2 connection (RFC 9113), without push and priorities. Bytes and the time go in;
// requests and bytes come out. It performs no I/O, and its owner decides when it works.

import { assert } from '../base/assert.js';
import type { Millis } from '../base/env.js';
import { areValidTrailers, parseRequestHead, type HeaderField, type RequestHead } from './fields.js';
import { Allowance, overheadRule, resetRule } from './flood-guard.js';
import { FrameReader, type ClientSettings, type FrameHandler } from './frame-reader.js';
import { HpackDecoder } from './hpack.js';
import { queuedControlBytesMax, queuedInputBytesMax, stepBytes, type Http2Limits } from './limits.js';
import type { SharedChunk } from './outbox.js';
import {
  ConnectionError,
  encodeWords,
  errorCodes,
  frameFlags,
  frameHeaderBytes,
  frameTypes,
  initialWindowBytes,
  settingIds,
  streamIdMax,
  windowBytesMax,
  type Http2ErrorCode,
} from './protocol.js';
import { Sender } from './sender.js';
import { StreamTable } from './stream-table.js';
import { Http2Stream, type StreamOwner } from './stream.js';

export interface ConnectionListener {
  /** The client's preface is complete. */
  onReady(): void;
  /** `head` is `undefined` if the header fields exceed `headerBytesMax`. The listener must end or reset the stream. */
  onRequest(stream: Http2Stream, head: RequestHead | undefined): void;
  /** There is new work for `step` or `takeOutput`. The listener must call them later, not from here. */
  onWork(): void;
  /** The client has violated the protocol or a limit, which has ended the connection. */
  onFailed?(error: ConnectionError): void;
}

/**
 * `announced`: the first GOAWAY is queued, and new streams are still accepted. `draining`: the last one is queued.
 * `closed` and `failed`: no stream is open, and input is discarded.
 */
type Phase = 'open' | 'announced' | 'draining' | 'closed' | 'failed';

const goAwayPing = Buffer.from('shutdown');
const livenessPing = Buffer.from('liveness');
const noPayload = Buffer.alloc(0);
/** Some clients send a PRIORITY or WINDOW_UPDATE frame with each request, and a PING with each reset. */
const overheadPerRequest = 2;
/** A change of the initial window visits every stream. This many visits count as one frame. */
const streamsPerOverheadFrame = 16;

export class Http2Connection implements FrameHandler, StreamOwner {
  private readonly limits: Http2Limits;
  private readonly listener: ConnectionListener;
  private readonly reader = new FrameReader(this);
  private readonly decoder = new HpackDecoder();
  private readonly streams = new StreamTable();
  /** Streams that hold input and are no longer paused. */
  private readonly resumedStreams = new Set<Http2Stream>();
  private readonly sender: Sender;
  private readonly resets: Allowance;
  private readonly overhead: Allowance;
  private phase: Phase = 'open';
  private isReady = false;
  private nowMs: Millis;
  private receiveWindowBytes = initialWindowBytes;
  /** The highest stream that the listener has received. A client may repeat any higher one. */
  private lastAcceptedId = 0;
  private lastGoAwayAtMs = Infinity;

  constructor(limits: Http2Limits, listener: ConnectionListener, nowMs: Millis) {
    const { streamsMax, streamWindowBytes, connectionWindowBytes, headerBytesMax } = limits;
    // Until the client has read the settings, it assumes the initial windows.
    assert(Math.min(streamWindowBytes, connectionWindowBytes) >= initialWindowBytes, 'windows must not shrink');
    this.limits = limits;
    this.listener = listener;
    this.nowMs = nowMs;
    this.resets = new Allowance(resetRule, nowMs);
    this.overhead = new Allowance(overheadRule, nowMs);
    this.sender = new Sender(this.overhead, (stream) => this.closeStream(stream, !stream.hasReceivedEnd));
    const settings = encodeSettings([
      [settingIds.maxConcurrentStreams, streamsMax],
      [settingIds.initialWindowSize, streamWindowBytes],
      [settingIds.maxHeaderListSize, headerBytesMax],
    ]);
    this.sender.queueControlFrame(frameTypes.settings, 0, 0, settings);
    this.refillConnectionWindow();
  }

  /** False while enough input waits. The owner should then stop reading its socket. */
  get wantsInput(): boolean {
    return this.reader.queuedBytes < queuedInputBytesMax;
  }

  /** Whether `step` would make progress. */
  get canStep(): boolean {
    return this.sender.controlBytes < queuedControlBytesMax && (this.reader.hasFrame || this.resumedStreams.size > 0);
  }

  get hasOutput(): boolean {
    return this.sender.hasOutput || this.isConnectionWindowLow;
  }

  /** When `takeOutput` must be called even if nothing else happens, or `Infinity`. */
  get wakeAtMs(): Millis {
    return this.lastGoAwayAtMs;
  }

  /** Whether the last output has been taken, so that the owner should close its socket. */
  get isFinished(): boolean {
    return this.hasEnded && !this.hasOutput;
  }

  /** Whether the client has violated the protocol or a limit. */
  get hasFailed(): boolean {
    return this.phase === 'failed';
  }

  /** The memory in unhandled input and unsent output, except for `sharedChunks`. */
  get retainedBytes(): number {
    let bytes = this.reader.retainedBytes + this.sender.controlBytes;
    for (const stream of this.streams.open.values()) bytes += stream.retainedBytes;
    return bytes;
  }

  get sharedChunks(): SharedChunk[] {
    const list: SharedChunk[] = [];
    for (const { outbox } of this.streams.open.values()) outbox.listSharedChunks(list);
    return list;
  }

  /** Queues input for `step`. The connection keeps the chunk. */
  receive(chunk: Buffer): void {
    if (!this.hasEnded) this.reader.push(chunk);
  }

  /** Handles a bounded amount of input, and returns its size. */
  step(nowMs: Millis): number {
    if (!this.canStep) return 0;
    this.nowMs = nowMs;
    try {
      return this.deliverHeldInput() + this.reader.read();
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.queueGoAway(this.lastAcceptedId, error.code, error.message);
      this.end('failed');
      this.listener.onFailed?.(error);
      return stepBytes;
    }
  }

  /** Returns a bounded amount of output. Call it only when the socket has taken the previous output. */
  takeOutput(nowMs: Millis): Buffer | undefined {
    if (nowMs >= this.lastGoAwayAtMs) this.stopAccepting();
    if (this.isConnectionWindowLow) this.refillConnectionWindow();
    return this.sender.take();
  }

  /**
   * Begins a graceful close (§6.8). The first GOAWAY asks the client to open no more streams. The ACK of the PING
   * after it shows that all its streams have arrived, and only then does a second GOAWAY name the last one.
   */
  drain(nowMs: Millis): void {
    if (this.phase !== 'open') return;
    this.phase = 'announced';
    this.lastGoAwayAtMs = nowMs + this.limits.goAwayWaitMs;
    this.queueGoAway(streamIdMax, 'NO_ERROR');
    this.queueControlFrame(frameTypes.ping, 0, 0, goAwayPing);
  }

  /** Makes a silent client send something. The owner decides how long to wait for that. */
  ping(): void {
    if (!this.hasEnded) this.queueControlFrame(frameTypes.ping, 0, 0, livenessPing);
  }

  /** Sends the last GOAWAY now. The connection closes when its open streams have. */
  stopAccepting(): void {
    if (this.phase !== 'open' && this.phase !== 'announced') return;
    this.phase = 'draining';
    this.lastGoAwayAtMs = Infinity;
    this.queueGoAway(this.lastAcceptedId, 'NO_ERROR');
    if (this.streams.open.size === 0) this.end('closed');
  }

  /** Closes all streams without a frame, because the socket is closed or about to be. */
  close(): void {
    if (!this.hasEnded) this.end('closed');
  }

  onHeaders(streamId: number, input: Buffer, start: number, end: number, endsStream: boolean): void {
    // Even the block of a stream that is refused or closed changes the table.
    const fields = this.decoder.decode(input, start, end, this.limits.headerBytesMax);
    if (streamId > this.streams.highestId) return this.openStream(streamId, fields, endsStream);
    const stream = this.streams.open.get(streamId);
    if (stream === undefined) {
      if (this.streams.mayHaveBeenReset(streamId)) return this.resets.spend(1, this.nowMs);
      throw new ConnectionError('PROTOCOL_ERROR', `HEADERS is not allowed on the closed stream ${streamId}`);
    }
    if (stream.hasReceivedEnd) this.failStream(streamId, 'STREAM_CLOSED');
    else if (endsStream && fields !== undefined && areValidTrailers(fields)) this.receiveBody(stream, undefined, true);
    else this.failStream(streamId, 'PROTOCOL_ERROR');
  }

  onData(streamId: number, data: Buffer, frameBytes: number, endsStream: boolean): void {
    const stream = this.streams.findForData(streamId);
    this.receiveWindowBytes -= frameBytes;
    if (this.receiveWindowBytes < 0) {
      throw new ConnectionError('FLOW_CONTROL_ERROR', "DATA exceeds the connection's window");
    }
    if (data.length === 0 && !endsStream) this.overhead.spend(1, this.nowMs);
    if (stream === undefined && this.streams.mayHaveBeenReset(streamId)) return this.ignoreData(frameBytes);
    if (stream === undefined || stream.hasReceivedEnd) return this.failStream(streamId, 'STREAM_CLOSED');
    stream.receiveWindowBytes -= frameBytes;
    if (stream.receiveWindowBytes < 0) return this.failStream(streamId, 'FLOW_CONTROL_ERROR');
    this.receiveBody(stream, data, endsStream);
    this.refillStreamWindow(stream);
  }

  onReset(streamId: number): void {
    // Some clients reset a stream that they have not opened (grpc/grpc#38758, hyperium/h2#875), and etcd ignores that.
    const stream = this.streams.open.get(streamId);
    this.resets.spend(1, this.nowMs);
    if (stream !== undefined) this.closeStream(stream, false);
  }

  onSettings({ count, setsHeaderTableSize, initialWindows }: ClientSettings): void {
    this.overhead.spend(1 + count, this.nowMs);
    if (setsHeaderTableSize) this.sender.owesTableSize = true;
    for (const bytes of initialWindows) this.setInitialWindow(bytes);
    this.queueControlFrame(frameTypes.settings, frameFlags.ack, 0, noPayload);
    if (this.isReady) return;
    this.isReady = true;
    this.listener.onReady();
  }

  onPing(payload: Buffer, isAck: boolean): void {
    this.overhead.spend(1, this.nowMs);
    if (!isAck) this.queueControlFrame(frameTypes.ping, frameFlags.ack, 0, payload);
    else if (this.phase === 'announced' && payload.equals(goAwayPing)) this.stopAccepting();
  }

  onWindowUpdate(streamId: number, bytes: number): void {
    this.overhead.spend(1, this.nowMs);
    if (streamId === 0) {
      if (bytes === 0) throw new ConnectionError('PROTOCOL_ERROR', 'WINDOW_UPDATE cannot add 0 bytes');
      this.sender.connectionWindowBytes += bytes;
      if (this.sender.connectionWindowBytes <= windowBytesMax) return;
      throw new ConnectionError('FLOW_CONTROL_ERROR', `the connection's window exceeds ${windowBytesMax} bytes`);
    }
    const stream = this.streams.open.get(streamId);
    if (stream === undefined) return;
    stream.outbox.windowOffset += bytes;
    if (bytes === 0) this.failStream(streamId, 'PROTOCOL_ERROR');
    else if (this.sender.windowOf(stream) > windowBytesMax) this.failStream(streamId, 'FLOW_CONTROL_ERROR');
    else if (stream.queuedBytes > 0) this.sender.schedule(stream);
  }

  onIgnoredFrame(): void {
    this.overhead.spend(1, this.nowMs);
  }

  scheduleOutput(stream: Http2Stream): void {
    this.sender.schedule(stream);
    this.listener.onWork();
  }

  scheduleInput(stream: Http2Stream): void {
    this.resumedStreams.add(stream);
    this.listener.onWork();
  }

  abort(stream: Http2Stream, code: Http2ErrorCode | undefined): void {
    if (code !== undefined) this.queueControlFrame(frameTypes.reset, 0, stream.id, encodeWords(errorCodes[code]));
    this.closeStream(stream, true);
  }

  private get hasEnded(): boolean {
    return this.phase === 'closed' || this.phase === 'failed';
  }

  private get isConnectionWindowLow(): boolean {
    return this.receiveWindowBytes <= this.limits.connectionWindowBytes / 2 && !this.hasEnded;
  }

  private openStream(id: number, fields: readonly HeaderField[] | undefined, endsStream: boolean): void {
    const { streams, limits } = this;
    streams.highestId = id;
    this.overhead.earn(overheadPerRequest);
    if (this.phase === 'draining' || streams.open.size >= limits.streamsMax) {
      return this.failStream(id, 'REFUSED_STREAM');
    }
    const head = fields === undefined ? undefined : parseRequestHead(fields);
    const isMalformed = head === undefined ? fields !== undefined : endsStream && (head.contentLength ?? 0) > 0;
    if (isMalformed) return this.failStream(id, 'PROTOCOL_ERROR');
    const stream = new Http2Stream(id, this, limits.streamWindowBytes);
    stream.expectedBytes = head?.contentLength;
    streams.open.set(id, stream);
    this.lastAcceptedId = id;
    this.listener.onRequest(stream, head);
    if (endsStream) stream.receive(undefined, true);
  }

  private receiveBody(stream: Http2Stream, data: Buffer | undefined, endsStream: boolean): void {
    if (stream.expectedBytes !== undefined) {
      stream.expectedBytes -= data?.length ?? 0;
      const isWrongLength = endsStream ? stream.expectedBytes !== 0 : stream.expectedBytes < 0;
      if (isWrongLength) return this.failStream(stream.id, 'PROTOCOL_ERROR');
    }
    stream.receive(data, endsStream);
  }

  /** A client may have a whole window of full frames in flight when its stream is reset, so those count little. */
  private ignoreData(frameBytes: number): void {
    if (frameBytes < stepBytes) this.resets.spend(1, this.nowMs);
  }

  private deliverHeldInput(): number {
    if (this.resumedStreams.size === 0) return 0;
    let bytes = 0;
    for (const stream of this.resumedStreams) {
      this.resumedStreams.delete(stream);
      bytes += frameHeaderBytes + stream.deliverHeldInput();
      this.refillStreamWindow(stream);
      if (bytes >= stepBytes) break;
    }
    return bytes;
  }

  private setInitialWindow(bytes: number): void {
    const { sender, streams } = this;
    this.overhead.spend(streams.open.size / streamsPerOverheadFrame, this.nowMs);
    sender.streamWindowBytes = bytes;
    for (const stream of streams.open.values()) {
      if (sender.windowOf(stream) > windowBytesMax) {
        throw new ConnectionError(
          'FLOW_CONTROL_ERROR',
          `the window of stream ${stream.id} exceeds ${windowBytesMax} bytes`,
        );
      }
      if (stream.queuedBytes > 0) sender.schedule(stream);
    }
  }

  /** Held input does not count against this window, so one paused stream cannot block the others. */
  private refillConnectionWindow(): void {
    const bytes = this.limits.connectionWindowBytes - this.receiveWindowBytes;
    this.receiveWindowBytes += bytes;
    if (bytes > 0) this.sender.queueControlFrame(frameTypes.windowUpdate, 0, 0, encodeWords(bytes));
  }

  private refillStreamWindow(stream: Http2Stream): void {
    if (stream.hasReceivedEnd || stream.isClosed) return;
    const bytes = this.limits.streamWindowBytes - stream.receiveWindowBytes - stream.heldInputBytes;
    if (bytes < this.limits.streamWindowBytes / 2) return;
    stream.receiveWindowBytes += bytes;
    this.queueControlFrame(frameTypes.windowUpdate, 0, stream.id, encodeWords(bytes));
  }

  /** A stream error (§5.4.2). The stream need not be open. */
  private failStream(id: number, code: Http2ErrorCode): void {
    this.resets.spend(1, this.nowMs);
    const stream = this.streams.open.get(id);
    if (stream !== undefined) return this.abort(stream, code);
    this.queueControlFrame(frameTypes.reset, 0, id, encodeWords(errorCodes[code]));
    this.streams.rememberReset(id);
  }

  private closeStream(stream: Http2Stream, isResetByServer: boolean): void {
    if (isResetByServer) this.streams.rememberReset(stream.id);
    this.streams.open.delete(stream.id);
    if (this.resumedStreams.size > 0) this.resumedStreams.delete(stream);
    this.sender.remove(stream);
    stream.markClosed();
    if (this.phase === 'draining' && this.streams.open.size === 0) this.end('closed');
  }

  private end(phase: 'closed' | 'failed'): void {
    this.phase = phase;
    this.lastGoAwayAtMs = Infinity;
    this.reader.clear();
    for (const stream of this.streams.open.values()) this.closeStream(stream, false);
    this.listener.onWork();
  }

  private queueGoAway(lastStreamId: number, code: Http2ErrorCode, message = ''): void {
    const payload = Buffer.concat([encodeWords(lastStreamId, errorCodes[code]), Buffer.from(message)]);
    this.queueControlFrame(frameTypes.goAway, 0, 0, payload);
  }

  private queueControlFrame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.sender.queueControlFrame(type, flags, streamId, payload);
    this.listener.onWork();
  }
}

function encodeSettings(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  return Buffer.concat(settings.map(([id, value]) => encodeWords(id, value).subarray(2)));
}
