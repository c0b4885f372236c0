// Writes the output of an HTTP/2 connection to its socket, with as few system calls and wake-ups as possible on
// both sides. It combines the frames that `node:http2` writes at once, adds trailers to them, and delays the
// acknowledgements of PINGs.

import type { Writable } from 'node:stream';
import { allocatePooled } from '../base/bytes.js';

/** From this many unsent bytes on, output is not copied and the writer waits for the socket. */
const unsentBytesMax = 16_384;
/**
 * To estimate the bandwidth, gRPC clients send a PING with the first response after each ACK. An immediate ACK
 * would add a round trip to almost every call. An ACK therefore leaves with the first output after the shorter
 * delay, or alone after the longer one. It leaves at once with large output, for which the estimate matters.
 */
const pingAckDelayMsMin = 100;
const pingAckDelayMsMax = 250;

// RFC 9113 §4.1 and §6.
const frameHeaderBytes = 9;
const dataType = 0;
const headersType = 1;
const pingType = 6;
const endStreamFlag = 1;
const ackFlag = 1;
const endHeadersFlag = 4;

export class Http2Output {
  /**
   * An HPACK block that is sent as the trailers of every stream that ends without any. It must not use the dynamic
   * table. With `sendTrailers`, `node:http2` needs two more ticks and a second write for each stream.
   */
  defaultTrailers: Uint8Array | undefined;
  private readonly socket: Writable;
  /** The beginning of a frame header. */
  private partialHeader: Buffer | undefined;
  /** The bytes that the last frame still lacks, and the frame that follows them. */
  private remainingFrameBytes = 0;
  private nextFrame: Buffer | undefined;
  private delayedAck: { readonly frame: Buffer; readonly dueMs: number; readonly timer: NodeJS.Timeout } | undefined;

  constructor(socket: Writable) {
    this.socket = socket;
  }

  /** May modify the chunks. Calls `done` when more may be written. A failed write emits `error` on the socket. */
  write(chunks: readonly Buffer[], done: () => void): void {
    const { socket } = this;
    if (!socket.writable) return done();
    const output: Buffer[] = [];
    for (const chunk of chunks) this.rewrite(chunk, output);
    if (output.length === 0) return done();
    let bytes = 0;
    for (const { length } of output) bytes += length;
    const isLarge = bytes + socket.writableLength >= unsentBytesMax;
    const isAckDue = this.delayedAck !== undefined && (isLarge || performance.now() >= this.delayedAck.dueMs);
    if (isAckDue && this.isBetweenFrames) this.releaseAck(output);
    if (!isLarge) {
      socket.write(Buffer.concat(output));
      return done();
    }
    socket.cork();
    output.forEach((chunk, at) => socket.write(chunk, at === output.length - 1 ? done : undefined));
    socket.uncork();
  }

  private get isBetweenFrames(): boolean {
    return this.remainingFrameBytes === 0 && this.partialHeader === undefined;
  }

  /** Appends the chunk to `output`, with added trailers and without an ACK that is delayed. */
  private rewrite(next: Buffer, output: Buffer[]): void {
    const chunk = this.partialHeader === undefined ? next : Buffer.concat([this.partialHeader, next]);
    let copied = 0;
    let at = this.remainingFrameBytes;
    while (at <= chunk.length) {
      if (this.nextFrame !== undefined) {
        appendPart(output, chunk, copied, at);
        output.push(this.nextFrame);
        this.nextFrame = undefined;
        copied = at;
      }
      if (at + frameHeaderBytes > chunk.length) break;
      const end = at + frameHeaderBytes + chunk.readUIntBE(at, 3);
      const type = chunk[at + 3];
      const flags = chunk[at + 4] as number;
      if (type === dataType && (flags & endStreamFlag) !== 0 && this.defaultTrailers !== undefined) {
        chunk[at + 4] = flags & ~endStreamFlag;
        this.nextFrame = trailersFrame(chunk.readUInt32BE(at + 5), this.defaultTrailers);
      } else if (type === pingType && flags === ackFlag && end <= chunk.length) {
        appendPart(output, chunk, copied, at);
        // Only one ACK waits, so a flood of PINGs meets the same backpressure as any other output.
        this.releaseAck(output);
        this.delayAck(chunk.subarray(at, end));
        copied = end;
      }
      at = end;
    }
    appendPart(output, chunk, copied, Math.min(at, chunk.length));
    this.remainingFrameBytes = Math.max(0, at - chunk.length);
    this.partialHeader = at < chunk.length ? chunk.subarray(at) : undefined;
  }

  private delayAck(frame: Buffer): void {
    const timer = setTimeout(() => this.onAckOverdue(), pingAckDelayMsMax).unref();
    this.delayedAck = { frame, dueMs: performance.now() + pingAckDelayMsMin, timer };
  }

  private onAckOverdue(): void {
    if (!this.isBetweenFrames || !this.socket.writable) return;
    const output: Buffer[] = [];
    this.releaseAck(output);
    this.socket.write(Buffer.concat(output));
  }

  private releaseAck(output: Buffer[]): void {
    if (this.delayedAck === undefined) return;
    clearTimeout(this.delayedAck.timer);
    output.push(this.delayedAck.frame);
    this.delayedAck = undefined;
  }
}

function appendPart(output: Buffer[], chunk: Buffer, start: number, end: number): void {
  if (end > start) output.push(end - start === chunk.length ? chunk : chunk.subarray(start, end));
}

function trailersFrame(streamId: number, block: Uint8Array): Buffer {
  const frame = allocatePooled(frameHeaderBytes + block.length);
  frame.writeUIntBE(block.length, 0, 3);
  frame[3] = headersType;
  frame[4] = endStreamFlag | endHeadersFlag;
  frame.writeUInt32BE(streamId, 5);
  frame.set(block, frameHeaderBytes);
  return frame;
}
