// The client side of the streams (watches, backups) on one connection: ordered frames with credit-based flow
// control. Outstanding credit, consumed bytes not yet credited, and bytes held by the reader always sum to
// the window, so a slow reader holds at most the window plus the rest of one frame. A protocol violation
// drops the connection. A reader is never called after its stream is closed or has ended.

import { assert, assertNever } from '../../base/assert.js';
import type { Clock } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { wireLimits } from '../../wire/limits.js';
import type { OutgoingFrame } from '../../wire/clients/request-codec.js';
import type { StreamData, StreamEnd } from '../../wire/clients/responses.js';
import { streamsMax } from './limits.js';
import type { ReadFrom } from './requests.js';
import { errorFromResponse } from './retry-policy.js';
import { connectionGrowthBytesMax, StreamWindow, type WindowContext } from './stream-window.js';

export interface StreamRequest {
  /** The kind of stream; ASCII. */
  readonly topic: string;
  /** At most `wireLimits.streamArgumentBytesMax`. The bytes must not change before the stream has begun. */
  readonly argument: Uint8Array;
  /** The window: 1 .. `wireLimits.streamCreditBytesMax`. */
  readonly creditBytes: number;
  /** The window may grow to this size on a long link, at most `wireLimits.streamCreditBytesMax`. Default: it is fixed. */
  readonly creditBytesMax?: number;
  /** Default `nearest`. */
  readonly readFrom?: ReadFrom;
  /** Prefer a follower, to reduce the leader's load. */
  readonly prefersFollower?: boolean;
  /** Prefer nodes other than these. */
  readonly avoidedNodes?: ReadonlySet<string>;
  /** Use only this node. Requires `readFrom: 'nearest'`. */
  readonly nodeId?: string;
  /** The reader can continue on another node after it has received data. Default false. */
  readonly isResumable?: boolean;
}

export interface StreamReader {
  /** The next frame; a view into the message that it came in. */
  data(payload: Uint8Array): void;
  /** Called once, last, when the node ends the stream or the connection is lost. Not called after `close`. */
  onEnd(error: KvorumError | undefined): void;
}

/** The reader's handle on a stream. Its methods do nothing once the stream has ended. */
export interface StreamHandle {
  /** The serving node; `undefined` if the stream could not be opened. */
  readonly nodeId: string | undefined;
  /** When a slow message last made progress on the connection. Until then, silence does not mean that the node is stuck. */
  readonly slowTransferAtMs?: number;
  /** Reports that the reader has consumed this many bytes. */
  markConsumed(bytes: number): void;
  close(): void;
}

type StreamConnection = Pick<StreamTableCallbacks, 'send' | 'slowTransferAtMs'>;

class Stream implements StreamHandle {
  readonly streamId: number;
  readonly nodeId: string | undefined;
  private readonly isResumable: boolean;
  private readonly window: StreamWindow;
  private readonly reader: StreamReader;
  private readonly connection: StreamConnection;
  private readonly onEnded: () => void;
  private isEnded = false;
  /** Bytes that the node may still send; negative if its last frame exceeded the credit. */
  private creditBytes: number;
  /** Given to the reader and not consumed. */
  private unconsumedBytes = 0;
  /** Consumed, but not yet returned to the node as credit. */
  private unreturnedCreditBytes = 0;
  private nextSequence = 1;

  constructor(
    streamId: number,
    isResumable: boolean,
    nodeId: string | undefined,
    window: StreamWindow,
    reader: StreamReader,
    connection: StreamConnection,
    onEnded: () => void,
  ) {
    this.streamId = streamId;
    this.isResumable = isResumable;
    this.nodeId = nodeId;
    this.window = window;
    this.creditBytes = window.bytes;
    this.reader = reader;
    this.connection = connection;
    this.onEnded = onEnded;
  }

  /** Whether the loss of the connection would cost the reader nothing. */
  get canMove(): boolean {
    return this.isResumable || this.nextSequence === 1;
  }

  get slowTransferAtMs(): number {
    return this.connection.slowTransferAtMs();
  }

  markConsumed(bytes: number): void {
    if (this.isEnded) return;
    const isPossible = Number.isSafeInteger(bytes) && bytes >= 0 && bytes <= this.unconsumedBytes;
    assert(isPossible, `a stream's reader consumed ${bytes} of ${this.unconsumedBytes} bytes`);
    this.unconsumedBytes -= bytes;
    this.unreturnedCreditBytes += bytes;
    if (this.unreturnedCreditBytes < this.window.bytes / 2) return;
    this.unreturnedCreditBytes = this.window.creditFor(this.unreturnedCreditBytes);
    while (this.unreturnedCreditBytes > 0) {
      const given = Math.min(this.unreturnedCreditBytes, wireLimits.streamCreditBytesMax);
      this.unreturnedCreditBytes -= given;
      this.creditBytes += given;
      this.connection.send({ kind: 'streamCredit', requestId: this.streamId, bytes: given });
    }
  }

  close(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.onEnded();
    this.connection.send({ kind: 'closeStream', requestId: this.streamId });
  }

  receiveData({ sequence, payload }: StreamData): void {
    if (sequence !== this.nextSequence) {
      const message = `frame ${sequence} of stream ${this.streamId} arrived out of order: expected frame ${this.nextSequence}`;
      throw new KvorumError('PROTOCOL', message);
    }
    if (this.creditBytes <= 0) {
      const message = `frame ${sequence} of stream ${this.streamId} exceeds the stream's flow-control credit`;
      throw new KvorumError('PROTOCOL', message);
    }
    this.window.onFrame();
    this.nextSequence++;
    this.creditBytes -= payload.length;
    this.unconsumedBytes += payload.length;
    this.reader.data(payload);
  }

  end(error: KvorumError | undefined): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.onEnded();
    this.reader.onEnd(error);
  }
}

export interface StreamTableCallbacks {
  readonly clock: Pick<Clock, 'nowMs'>;
  /** An upper bound of the connection's round trip. */
  roundTripMs(): number;
  /** See `StreamHandle`. */
  slowTransferAtMs(): number;
  nextRequestId(): number;
  send(frame: OutgoingFrame): void;
}

export class StreamTable {
  private readonly callbacks: StreamTableCallbacks;
  private readonly windowContext: WindowContext;
  /** At most `streamsMax`. */
  private readonly streamsById = new Map<number, Stream>();
  /** The ids of all streams opened on this link lie between `firstStreamId` and `lastStreamId`. */
  private firstStreamId = Infinity;
  private lastStreamId = -Infinity;
  private lastEndedAtMs = -Infinity;

  constructor(callbacks: StreamTableCallbacks) {
    this.callbacks = callbacks;
    const roundTripMs = (): number => callbacks.roundTripMs();
    this.windowContext = { clock: callbacks.clock, roundTripMs, spareBytes: connectionGrowthBytesMax };
  }

  get size(): number {
    return this.streamsById.size;
  }

  get hasCapacity(): boolean {
    return this.streamsById.size < streamsMax;
  }

  /**
   * Whether a stream has been open since `sinceMs`, and all open ones can move to another node. Ended streams count,
   * because a stalled watch closes its stream and pauses before it opens the next.
   */
  hasOnlyMovableStreams(sinceMs: number): boolean {
    if (this.size === 0) return this.lastEndedAtMs > sinceMs;
    return [...this.streamsById.values()].every(({ canMove }) => canMove);
  }

  /** Opens a stream. The caller has checked the capacity and the arguments. */
  add(request: StreamRequest, reader: StreamReader, nodeId: string | undefined): StreamHandle {
    assert(this.hasCapacity, `more than ${streamsMax} streams on one connection`);
    const requestId = this.callbacks.nextRequestId();
    const { topic, argument, creditBytes, creditBytesMax = creditBytes, isResumable = false } = request;
    const window = new StreamWindow(this.windowContext, creditBytes, creditBytesMax);
    const stream = new Stream(requestId, isResumable, nodeId, window, reader, this.callbacks, () => {
      this.streamsById.delete(requestId);
      this.lastEndedAtMs = this.callbacks.clock.nowMs();
      window.release();
    });
    this.firstStreamId = Math.min(this.firstStreamId, requestId);
    this.lastStreamId = requestId;
    this.streamsById.set(requestId, stream);
    this.callbacks.send({ kind: 'openStream', requestId, topic, argument, creditBytes });
    return stream;
  }

  /** Throws PROTOCOL for an invalid frame. */
  receive(frame: StreamData | StreamEnd): void {
    const { requestId } = frame;
    const stream = this.streamsById.get(requestId);
    if (stream === undefined) {
      // The frame was in flight when the stream was closed.
      if (requestId >= this.firstStreamId && requestId <= this.lastStreamId) return;
      throw new KvorumError('PROTOCOL', `the node sent ${frame.kind} for stream ${requestId}, which was never opened`);
    }
    switch (frame.kind) {
      case 'streamData':
        stream.receiveData(frame);
        return;
      case 'streamEnd':
        stream.end(frame.code === 'OK' ? undefined : errorFromResponse(frame.code, frame.message, 'none'));
        return;
      default:
        assertNever(frame);
    }
  }

  /** Ends all streams after their link is lost. */
  endAll(error: KvorumError): void {
    this.firstStreamId = Infinity;
    this.lastStreamId = -Infinity;
    const streams = [...this.streamsById.values()];
    this.streamsById.clear();
    for (const stream of streams) stream.end(error);
  }
}

/** A stream that could not be opened. Its reader gets the error after the caller has received the handle. */
export function createRejectedStream(
  error: KvorumError,
  reader: StreamReader,
  defer: (callback: () => void) => void,
): StreamHandle {
  let isEnded = false;
  defer(() => {
    if (!isEnded) reader.onEnd(error);
  });
  return {
    nodeId: undefined,
    markConsumed: () => undefined,
    close: () => {
      isEnded = true;
    },
  };
}

/** Validates a stream request, and returns the error if there is one. */
export function validateStreamRequest({ argument, creditBytes }: StreamRequest): KvorumError | undefined {
  const { streamArgumentBytesMax: bytesMax, streamCreditBytesMax } = wireLimits;
  if (!Number.isSafeInteger(creditBytes) || creditBytes < 1 || creditBytes > streamCreditBytesMax) {
    const message = `creditBytes of a stream must be an integer 1 .. ${streamCreditBytesMax}, not ${creditBytes}`;
    return new KvorumError('INVALID_ARGUMENT', message);
  }
  if (argument.length > bytesMax) {
    const message = `the argument of a stream has ${argument.length} bytes, its limit is ${bytesMax}`;
    return new KvorumError('TOO_LARGE', message, { details: { bytes: argument.length, bytesMax } });
  }
  return undefined;
}
