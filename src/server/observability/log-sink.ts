// A bounded, non-blocking buffer for log lines. One write is in flight at a time, off the event loop. Lines
// that do not fit are dropped and counted, and the count is logged once there is space. A stalled reader, a
// full disk or a suspended terminal therefore never blocks the node.

import type { Clock, Millis, TimerHandle, Timers } from '../../base/env.js';
import { escapeHiddenInJson } from '../../base/text.js';

/** The destination: a file descriptor or a test double. */
export interface LogOutput {
  /** May write less than it was given; EAGAIN when nothing can be written now. */
  write(bytes: Uint8Array, done: (error: NodeJS.ErrnoException | null, written: number) => void): void;
  /** A synchronous `write`, for process exit. */
  writeSync(bytes: Uint8Array): number;
  close(): void;
}

export interface LogSinkOptions {
  readonly output: LogOutput;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Called when the buffer has space again, with the number of lines dropped since the last call. */
  onDrain(lines: number): void;
}

export const logBufferBytesMax = 1_048_576;
/** Extra capacity for error lines, so that the reason for a fatal stop is not dropped from a full buffer. */
const errorReserveBytes = 65_536;
/** `PIPE_BUF`: pipe writes up to this size are atomic, so lines of several writers never interleave. */
const chunkBytesMax = 4_096;
const retryMs: Millis = 50;
/** How long `flushSync` waits for the write in flight. */
const inFlightWaitMs: Millis = 50;
const syncFlushRetryMs: Millis = 5;
/** Pino's number for `error`. */
const errorLevel = 50;

const pinoMetadataSymbol: unique symbol = Symbol.for('pino.metadata');

export class LogSink {
  /** Makes pino set `lastLevel` before it writes each line. */
  readonly [pinoMetadataSymbol] = true;
  lastLevel = 0;
  /** Lines dropped since the start. */
  lostLineCount = 0;
  private readonly options: LogSinkOptions;
  private readonly queuedLines: string[] = [];
  /** The total size of `lines` and `inFlightChunk`. */
  private queuedBytes = 0;
  /** A write is in flight, so the descriptor must stay open. */
  private isWriting = false;
  private isClosed = false;
  private inFlightChunk: { bytes: Uint8Array; readonly lines: number } | undefined;
  private retryTimer: TimerHandle;
  private unreportedLostLineCount = 0;
  private readonly drainWaiters = new Set<() => void>();

  constructor(options: LogSinkOptions) {
    this.options = options;
  }

  get bufferedBytes(): number {
    return this.queuedBytes;
  }

  /**
   * Takes one or more complete JSON lines. Control characters are escaped, since the reader may be a
   * terminal.
   */
  write(json: string): void {
    const line = escapeHiddenInJson(json);
    const queuedBytes = Buffer.byteLength(line);
    const extraBytes = this.lastLevel >= errorLevel ? errorReserveBytes : 0;
    if (this.isClosed || this.queuedBytes + queuedBytes > logBufferBytesMax + extraBytes) {
      this.countLostLines(1);
      return;
    }
    this.queuedBytes += queuedBytes;
    this.queuedLines.push(line);
    if (this.inFlightChunk === undefined && this.retryTimer === undefined) this.writeNext();
  }

  /** Resolves once everything has been written, or after `timeoutMs`. */
  flush(timeoutMs: Millis): Promise<void> {
    if (this.queuedBytes === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        this.options.timers.clear(timer);
        this.drainWaiters.delete(end);
        resolve();
      };
      const timer = this.options.timers.set(timeoutMs, end);
      this.drainWaiters.add(end);
    });
  }

  /**
   * A synchronous `flush` for process exit. The write in flight counts as done, since its result can no
   * longer be observed.
   */
  flushSync(timeoutMs: Millis): void {
    if (this.queuedBytes === 0) return;
    const { clock, output } = this.options;
    const endMs = clock.nowMs() + timeoutMs;
    if (this.isWriting) {
      sleepSync(inFlightWaitMs);
      this.inFlightChunk = undefined;
    }
    const rest = Buffer.concat([this.inFlightChunk?.bytes ?? emptyBytes, Buffer.from(this.queuedLines.join(''))]);
    this.discardAll();
    for (let at = 0; at < rest.length && clock.nowMs() < endMs;) {
      try {
        at += output.writeSync(rest.subarray(at, at + chunkBytesMax));
      } catch (error) {
        if (!isTransient(error as NodeJS.ErrnoException)) return;
        sleepSync(syncFlushRetryMs);
      }
    }
  }

  /** Discards the buffer and all later lines. */
  close(): void {
    if (this.retryTimer !== undefined) this.options.timers.clear(this.retryTimer);
    this.discardAll();
    this.isClosed = true;
    if (!this.isWriting) this.options.output.close();
  }

  private writeNext(): void {
    let text = '';
    let lines = 0;
    let bytes = 0;
    for (let line = this.queuedLines[0]; line !== undefined; line = this.queuedLines[0]) {
      bytes += Buffer.byteLength(line);
      if (lines > 0 && bytes > chunkBytesMax) break;
      text += line;
      lines++;
      this.queuedLines.shift();
    }
    if (lines === 0) {
      for (const done of this.drainWaiters) done();
      return;
    }
    this.writeChunk({ bytes: Buffer.from(text), lines });
  }

  private writeChunk(inFlightChunk: { bytes: Uint8Array; readonly lines: number }): void {
    this.inFlightChunk = inFlightChunk;
    this.isWriting = true;
    this.options.output.write(inFlightChunk.bytes, (error, written) => {
      this.isWriting = false;
      if (this.isClosed) this.options.output.close();
      if (this.inFlightChunk !== inFlightChunk) return;
      if (error !== null && !isTransient(error)) {
        // The disk is full or the reader is gone. Later writes may still succeed.
        this.countLostLines(inFlightChunk.lines);
        this.queuedBytes -= inFlightChunk.bytes.length;
        this.inFlightChunk = undefined;
        this.defer(() => this.writeNext());
        return;
      }
      const queuedBytes = error === null ? written : 0;
      this.queuedBytes -= queuedBytes;
      inFlightChunk.bytes = inFlightChunk.bytes.subarray(queuedBytes);
      if (inFlightChunk.bytes.length === 0) {
        this.inFlightChunk = undefined;
        this.reportLostLines();
        if (this.inFlightChunk === undefined) this.writeNext();
      } else if (queuedBytes === 0) this.defer(() => this.writeChunk(inFlightChunk));
      else this.writeChunk(inFlightChunk);
    });
  }

  private defer(run: () => void): void {
    this.retryTimer = this.options.timers.set(retryMs, () => {
      this.retryTimer = undefined;
      run();
    });
  }

  private countLostLines(lines: number): void {
    this.lostLineCount += lines;
    this.unreportedLostLineCount += lines;
  }

  private reportLostLines(): void {
    if (this.unreportedLostLineCount === 0 || this.queuedBytes > logBufferBytesMax / 2) return;
    const lines = this.unreportedLostLineCount;
    this.unreportedLostLineCount = 0;
    this.options.onDrain(lines);
  }

  private discardAll(): void {
    this.queuedLines.length = 0;
    this.inFlightChunk = undefined;
    this.queuedBytes = 0;
    for (const done of this.drainWaiters) done();
  }
}

const emptyBytes = new Uint8Array(0);

/** Whether the error is transient and the write should be retried. */
function isTransient({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EAGAIN' || code === 'EBUSY' || code === 'EINTR';
}

/** Blocks the event loop, so it is used only at process exit. */
function sleepSync(ms: Millis): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
