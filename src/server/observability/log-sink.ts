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
const lastRetryMs: Millis = 5;
/** Pino's number for `error`. */
const errorLevel = 50;

const pinoMetadataSymbol: unique symbol = Symbol.for('pino.metadata');

export class LogSink {
  /** Makes pino set `lastLevel` before it writes each line. */
  readonly [pinoMetadataSymbol] = true;
  lastLevel = 0;
  /** Lines dropped since the start. */
  lostLines = 0;
  private readonly options: LogSinkOptions;
  private readonly lines: string[] = [];
  /** The total size of `lines` and `chunk`. */
  private bytes = 0;
  /** A write is in flight, so the descriptor must stay open. */
  private isWriting = false;
  private isClosed = false;
  private chunk: { bytes: Uint8Array; readonly lines: number } | undefined;
  private retryTimer: TimerHandle;
  private unreportedLines = 0;
  private readonly drainWaiters = new Set<() => void>();

  constructor(options: LogSinkOptions) {
    this.options = options;
  }

  get bufferedBytes(): number {
    return this.bytes;
  }

  /**
   * Takes one or more complete JSON lines. Control characters are escaped, since the reader may be a
   * terminal.
   */
  write(json: string): void {
    const line = escapeHiddenInJson(json);
    const bytes = Buffer.byteLength(line);
    const extraBytes = this.lastLevel >= errorLevel ? errorReserveBytes : 0;
    if (this.isClosed || this.bytes + bytes > logBufferBytesMax + extraBytes) {
      this.countLostLines(1);
      return;
    }
    this.bytes += bytes;
    this.lines.push(line);
    if (this.chunk === undefined && this.retryTimer === undefined) this.writeNext();
  }

  /** Resolves once everything has been written, or after `timeoutMs`. */
  flush(timeoutMs: Millis): Promise<void> {
    if (this.bytes === 0) return Promise.resolve();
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
    if (this.bytes === 0) return;
    const { clock, output } = this.options;
    const endMs = clock.nowMs() + timeoutMs;
    if (this.isWriting) {
      sleep(inFlightWaitMs);
      this.chunk = undefined;
    }
    const rest = Buffer.concat([this.chunk?.bytes ?? emptyBytes, Buffer.from(this.lines.join(''))]);
    this.discardAll();
    for (let at = 0; at < rest.length && clock.nowMs() < endMs;) {
      try {
        at += output.writeSync(rest.subarray(at, at + chunkBytesMax));
      } catch (error) {
        if (!isTransient(error as NodeJS.ErrnoException)) return;
        sleep(lastRetryMs);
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
    for (let line = this.lines[0]; line !== undefined; line = this.lines[0]) {
      bytes += Buffer.byteLength(line);
      if (lines > 0 && bytes > chunkBytesMax) break;
      text += line;
      lines++;
      this.lines.shift();
    }
    if (lines === 0) {
      for (const done of this.drainWaiters) done();
      return;
    }
    this.writeChunk({ bytes: Buffer.from(text), lines });
  }

  private writeChunk(chunk: { bytes: Uint8Array; readonly lines: number }): void {
    this.chunk = chunk;
    this.isWriting = true;
    this.options.output.write(chunk.bytes, (error, written) => {
      this.isWriting = false;
      if (this.isClosed) this.options.output.close();
      if (this.chunk !== chunk) return;
      if (error !== null && !isTransient(error)) {
        // The disk is full or the reader is gone. Later writes may still succeed.
        this.countLostLines(chunk.lines);
        this.bytes -= chunk.bytes.length;
        this.chunk = undefined;
        this.defer(() => this.writeNext());
        return;
      }
      const bytes = error === null ? written : 0;
      this.bytes -= bytes;
      chunk.bytes = chunk.bytes.subarray(bytes);
      if (chunk.bytes.length === 0) {
        this.chunk = undefined;
        this.reportLost();
        if (this.chunk === undefined) this.writeNext();
      } else if (bytes === 0) this.defer(() => this.writeChunk(chunk));
      else this.writeChunk(chunk);
    });
  }

  private defer(run: () => void): void {
    this.retryTimer = this.options.timers.set(retryMs, () => {
      this.retryTimer = undefined;
      run();
    });
  }

  private countLostLines(lines: number): void {
    this.lostLines += lines;
    this.unreportedLines += lines;
  }

  private reportLost(): void {
    if (this.unreportedLines === 0 || this.bytes > logBufferBytesMax / 2) return;
    const lines = this.unreportedLines;
    this.unreportedLines = 0;
    this.options.onDrain(lines);
  }

  private discardAll(): void {
    this.lines.length = 0;
    this.chunk = undefined;
    this.bytes = 0;
    for (const done of this.drainWaiters) done();
  }
}

const emptyBytes = new Uint8Array(0);

/** Whether the error is transient and the write should be retried. */
function isTransient({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EAGAIN' || code === 'EBUSY' || code === 'EINTR';
}

/** Blocks the event loop, so it is used only at process exit. */
function sleep(ms: Millis): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
