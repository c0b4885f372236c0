// Turns the queued responses of a connection into frames, within the client's flow-control windows (RFC 9113 §5.2).
// Control frames go first, and streams with long responses take turns frame by frame. Frames are produced only when
// the socket can take them, so a stream that is reset frees its whole response.

import { allocatePooled } from '../base/bytes.js';
import { ByteQueue } from './byte-queue.js';
import type { Allowance } from './flood-guard.js';
import { emptyTableInstruction } from './hpack.js';
import { outputBytesMax, sharedOutputBytesMax } from './limits.js';
import {
  errorCodes,
  frameFlags,
  frameHeaderBytes,
  framePayloadBytesMax,
  frameTypes,
  initialWindowBytes,
  writeFrameHeader,
} from './protocol.js';
import type { Http2Stream } from './stream.js';

/**
 * All connections assemble their frames here. One turn of a stream may begin just below the limit, and adds at most
 * its headers, one DATA frame, its trailers and RST_STREAM.
 */
const scratch = Buffer.allocUnsafeSlow(outputBytesMax + 4 * (frameHeaderBytes + framePayloadBytesMax));

/** A client may respond to a DATA frame with a PING and with WINDOW_UPDATE frames, more of them for a large one. */
const overheadPerDataFrame = 4;
const dataBytesPerOverheadFrame = 256;

export class Sender {
  connectionWindowBytes = initialWindowBytes;
  /** The client's SETTINGS_INITIAL_WINDOW_SIZE. */
  streamWindowBytes = initialWindowBytes;
  /** Set if the client has changed its table size, which the next header block must confirm (RFC 7541 §4.2). */
  owesTableSize = false;
  private readonly overhead: Allowance;
  private readonly onResponseSent: (stream: Http2Stream) => void;
  private readonly controlFrames = new ByteQueue();
  /** Streams with new output or a new window. */
  private readonly changedStreams = new Set<Http2Stream>();
  /** Streams that have data and wait for their turn or for the connection's window. */
  private readonly waitingStreams = new Set<Http2Stream>();
  /** The used part of `scratch`, and the shared bytes in it. */
  private length = 0;
  private sharedBytes = 0;

  constructor(overhead: Allowance, onResponseSent: (stream: Http2Stream) => void) {
    this.overhead = overhead;
    this.onResponseSent = onResponseSent;
  }

  get controlBytes(): number {
    return this.controlFrames.length;
  }

  get hasOutput(): boolean {
    return this.controlFrames.length > 0 || this.changedStreams.size > 0 || this.canServeWaitingStream;
  }

  windowOf(stream: Http2Stream): number {
    return this.streamWindowBytes + stream.outbox.windowOffset;
  }

  queueControlFrame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const frame = allocatePooled(frameHeaderBytes + payload.length);
    frame.set(payload, writeFrameHeader(frame, 0, payload.length, type, flags, streamId));
    this.controlFrames.push(frame);
  }

  schedule(stream: Http2Stream): void {
    this.changedStreams.add(stream);
  }

  remove(stream: Http2Stream): void {
    if (this.changedStreams.size > 0) this.changedStreams.delete(stream);
    if (this.waitingStreams.size > 0) this.waitingStreams.delete(stream);
  }

  /** Returns the next frames in a new buffer, or `undefined` if nothing can be sent. */
  take(): Buffer | undefined {
    const control = this.controlFrames.take();
    this.length = this.sharedBytes = 0;
    for (const stream of this.changedStreams) {
      if (this.isFull) break;
      this.changedStreams.delete(stream);
      // New data does not overtake data that waits, or a long response could wait forever.
      this.serve(stream, this.waitingStreams.size === 0);
    }
    for (const stream of this.waitingStreams) {
      if (this.isFull || !this.canServeWaitingStream) break;
      this.waitingStreams.delete(stream);
      this.serve(stream, true);
    }
    if (this.length === 0) return control.length > 0 ? control : undefined;
    const output = allocatePooled(control.length + this.length);
    if (control.length > 0) output.set(control);
    scratch.copy(output, control.length, 0, this.length);
    return output;
  }

  private get isFull(): boolean {
    return this.length >= outputBytesMax || this.sharedBytes >= sharedOutputBytesMax;
  }

  private get canServeWaitingStream(): boolean {
    return this.waitingStreams.size > 0 && this.connectionWindowBytes > 0;
  }

  private serve(stream: Http2Stream, maySendData: boolean): void {
    const { outbox, id } = stream;
    if (outbox.headers !== undefined) this.writeHeaders(id, outbox.headers, 0);
    outbox.headers = undefined;
    const hasSentData = maySendData && this.writeData(stream);
    if (outbox.queuedBytes === 0 && outbox.trailers !== undefined) return this.finish(stream, outbox.trailers);
    if (outbox.queuedBytes > 0 && this.windowOf(stream) > 0) this.waitingStreams.add(stream);
    if (hasSentData) stream.listener?.onSent();
  }

  private writeData(stream: Http2Stream): boolean {
    const { outbox, id } = stream;
    const length = Math.min(
      outbox.queuedBytes,
      this.windowOf(stream),
      this.connectionWindowBytes,
      framePayloadBytesMax,
    );
    if (length <= 0) return false;
    const start = writeFrameHeader(scratch, this.length, length, frameTypes.data, 0, id);
    this.sharedBytes += outbox.moveTo(scratch, start, length);
    this.length = start + length;
    outbox.windowOffset -= length;
    this.connectionWindowBytes -= length;
    this.overhead.earn(overheadPerDataFrame + length / dataBytesPerOverheadFrame);
    return true;
  }

  private writeHeaders(streamId: number, block: Uint8Array, flags: number): void {
    const length = block.length + (this.owesTableSize ? 1 : 0);
    let at = writeFrameHeader(
      scratch,
      this.length,
      length,
      frameTypes.headers,
      flags | frameFlags.endHeaders,
      streamId,
    );
    if (this.owesTableSize) scratch[at++] = emptyTableInstruction;
    this.owesTableSize = false;
    scratch.set(block, at);
    this.length = at + block.length;
  }

  private finish(stream: Http2Stream, trailers: Uint8Array): void {
    this.writeHeaders(stream.id, trailers, frameFlags.endStream);
    if (!stream.hasReceivedEnd) {
      // This asks the client to stop sending its request, and to keep the response (§8.1).
      const at = writeFrameHeader(scratch, this.length, 4, frameTypes.reset, 0, stream.id);
      this.length = scratch.writeUInt32BE(errorCodes.NO_ERROR, at);
    }
    this.onResponseSent(stream);
  }
}
