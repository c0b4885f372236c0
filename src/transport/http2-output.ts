// Combines the small writes of an HTTP/2 connection into one socket write. `node:http2` writes a response's data,
// its trailers and the acknowledgement of the client's next PING separately, and each write costs both sides a
// system call and a wake-up.

import type { Writable } from 'node:stream';

/** From this many unsent bytes on, output is written at once and the writer waits for the socket. */
const unsentBytesMax = 16_384;
/** `node:http2` writes the trailers in the third tick, counting the one in which it wrote the data. */
const delayTicks = 3;
/**
 * To estimate the bandwidth, gRPC clients send a PING after almost every response. Its ACK waits this long for
 * other output.
 */
const pingAckDelayMs = 10;
const pingAckHeader = Buffer.from([0, 0, 8, 6, 1, 0, 0, 0, 0]);
const pingAckBytes = pingAckHeader.length + 8;

export class Http2Output {
  private readonly socket: Writable;
  private readonly scheduler: OutputScheduler;
  private chunks: Buffer[] = [];
  private bytes = 0;
  private ackTimer: NodeJS.Timeout | undefined;

  constructor(socket: Writable, scheduler: OutputScheduler) {
    this.socket = socket;
    this.scheduler = scheduler;
  }

  get unsentBytes(): number {
    return this.bytes + this.socket.writableLength;
  }

  /** Calls `done` when more may be written. */
  write(chunks: readonly Buffer[], done: () => void): void {
    for (const chunk of chunks) {
      this.chunks.push(chunk);
      this.bytes += chunk.length;
    }
    if (this.unsentBytes >= unsentBytesMax) return this.flush(done);
    if (this.chunks.length === 1 && this.chunks.every(isPingAck))
      this.ackTimer ??= setTimeout(() => this.flush(), pingAckDelayMs).unref();
    else this.scheduler.schedule(this);
    done();
  }

  /** Calls `done` when the socket has sent everything. A failed write also emits `error` on the socket. */
  flush(done?: () => void): void {
    const { socket, chunks, bytes } = this;
    this.scheduler.cancel(this);
    clearTimeout(this.ackTimer);
    this.ackTimer = undefined;
    this.chunks = [];
    this.bytes = 0;
    if (!socket.writable) return done?.();
    if (bytes < unsentBytesMax) {
      if (bytes > 0 || done !== undefined) socket.write(Buffer.concat(chunks, bytes), done);
      return;
    }
    // Large output is not copied.
    socket.cork();
    chunks.forEach((chunk, at) => socket.write(chunk, at === chunks.length - 1 ? done : undefined));
    socket.uncork();
  }
}

function isPingAck(chunk: Buffer): boolean {
  return chunk.length === pingAckBytes && pingAckHeader.every((byte, at) => chunk[at] === byte);
}

/** Flushes the output of all HTTP/2 connections, with one immediate per tick. */
export class OutputScheduler {
  /** The tick at which each output is due, in ascending order. */
  private readonly dueTicks = new Map<Http2Output, number>();
  private tick = 0;
  private isTicking = false;

  /** Further writes do not postpone the flush. */
  schedule(output: Http2Output): void {
    if (!this.dueTicks.has(output)) this.dueTicks.set(output, this.tick + delayTicks);
    if (this.isTicking) return;
    this.isTicking = true;
    setImmediate(() => this.onTick());
  }

  cancel(output: Http2Output): void {
    this.dueTicks.delete(output);
  }

  private onTick(): void {
    this.tick++;
    for (const [output, dueTick] of this.dueTicks) {
      if (dueTick > this.tick) break;
      output.flush();
    }
    this.isTicking = this.dueTicks.size > 0;
    if (this.isTicking) setImmediate(() => this.onTick());
  }
}
