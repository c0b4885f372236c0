// One request and its response: what the server's application reads from and writes to.

import type { Millis } from '../base/env.js';
import { ByteQueue } from './byte-queue.js';
import { stepBytes } from './limits.js';
import { Outbox } from './outbox.js';
import type { Http2ErrorCode } from './protocol.js';

export interface StreamListener {
  /** The next bytes of the request's body. The listener may keep them. */
  onData(chunk: Buffer): void;
  /** The request is complete. */
  onEnd(): void;
  /** Some of the queued response has been sent. */
  onSent(): void;
  /** The response is sent, or the stream was reset, or the connection is closed. Nothing is called afterwards. */
  onClose(): void;
}

/** What a stream needs of its connection. */
export interface StreamOwner {
  scheduleOutput(stream: Http2Stream): void;
  /** Asks for a call of `deliverHeldInput`. */
  scheduleInput(stream: Http2Stream): void;
  /** Closes the stream, with RST_STREAM if there is a code. */
  abort(stream: Http2Stream, code: Http2ErrorCode | undefined): void;
}

export class Http2Stream {
  readonly id: number;
  /** Set by the application when it receives the stream. Without it, the request's body is discarded. */
  listener: StreamListener | undefined;
  isClosed = false;
  // These fields and the methods from `receive` on are for the connection.
  readonly outbox = new Outbox();
  /** What the client may still send. */
  receiveWindowBytes: number;
  /** What `content-length` still announces. */
  expectedBytes: number | undefined;
  hasReceivedEnd = false;
  private readonly owner: StreamOwner;
  /** Input that arrived while the stream was paused. */
  private heldInput: ByteQueue | undefined;
  private isPaused = false;

  constructor(id: number, owner: StreamOwner, receiveWindowBytes: number) {
    this.id = id;
    this.owner = owner;
    this.receiveWindowBytes = receiveWindowBytes;
  }

  /** The unsent bytes of the response's body. */
  get queuedBytes(): number {
    return this.outbox.queuedBytes;
  }

  /** Whether `end` was called or the stream is closed. Further output is then ignored. */
  get hasEnded(): boolean {
    return this.isClosed || this.outbox.trailers !== undefined;
  }

  /** Begins the response with a block from `encodeHeaderBlock`. Call it once, before `write`. */
  respond(headers: Uint8Array): void {
    if (this.hasEnded) return;
    this.outbox.headers = headers;
    this.owner.scheduleOutput(this);
  }

  /** Queues the bytes without a copy. `sharedAtMs` is the current time if other streams may hold the same buffer. */
  write(bytes: Uint8Array, sharedAtMs?: Millis): void {
    if (this.hasEnded) return;
    this.outbox.push(bytes, sharedAtMs);
    this.owner.scheduleOutput(this);
  }

  /**
   * Ends the response with a header block, after all that is queued. Without `respond`, the block is the whole
   * response. A response cannot end in any other way, so none is taken for a success by default.
   */
  end(trailers: Uint8Array): void {
    if (this.hasEnded) return;
    this.outbox.trailers = trailers;
    this.heldInput = undefined;
    this.owner.scheduleOutput(this);
  }

  /** Discards what is queued, and closes the stream with RST_STREAM. */
  reset(code: Http2ErrorCode): void {
    if (!this.isClosed) this.owner.abort(this, code);
  }

  /** Closes the stream without a frame. The client waits until the connection closes, so that must be imminent. */
  abandon(): void {
    if (!this.isClosed) this.owner.abort(this, undefined);
  }

  /** Stops `onData` and `onEnd`. The client can send one more window, which the stream holds. */
  pause(): void {
    this.isPaused = true;
  }

  /** The held input is delivered in later steps of the connection. */
  resume(): void {
    this.isPaused = false;
    if (this.heldInput !== undefined) this.owner.scheduleInput(this);
  }

  get heldInputBytes(): number {
    return this.heldInput?.length ?? 0;
  }

  /** Excludes shared chunks. */
  get retainedBytes(): number {
    return this.outbox.retainedBytes + (this.heldInput?.retainedBytes ?? 0);
  }

  receive(data: Buffer | undefined, endsStream: boolean): void {
    this.hasReceivedEnd = endsStream;
    if (this.hasEnded) return;
    if (!this.isPaused && this.heldInput === undefined) return this.deliver(data, endsStream);
    this.heldInput ??= new ByteQueue();
    if (data !== undefined) this.heldInput.push(data);
  }

  /** Delivers one piece, and returns its size. */
  deliverHeldInput(): number {
    const { heldInput } = this;
    if (heldInput === undefined || this.isPaused) return 0;
    const piece = heldInput.take(stepBytes);
    if (heldInput.length === 0) this.heldInput = undefined;
    else this.owner.scheduleInput(this);
    this.deliver(piece, heldInput.length === 0 && this.hasReceivedEnd);
    return piece.length;
  }

  markClosed(): void {
    this.isClosed = true;
    this.heldInput = undefined;
    this.outbox.clear();
    this.listener?.onClose();
  }

  private deliver(data: Buffer | undefined, isLast: boolean): void {
    if (data !== undefined && data.length > 0) this.listener?.onData(data);
    if (isLast && !this.hasEnded) this.listener?.onEnd();
  }
}
