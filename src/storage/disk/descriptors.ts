// Handles file descriptor exhaustion. An operation that gets EMFILE or ENFILE waits and retries, and this
// never counts as a disk fault. A few spare descriptors are kept open and released for synchronous
// operations, which cannot wait long.

import * as fs from 'node:fs';
import { devNull } from 'node:os';
import { exponentialBackoffMs } from '../../base/backoff.js';
import type { Millis, EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { StorageEvent } from '../events.js';
import { readErrno } from './errno.js';

/** The system calls used here. Tests replace them. */
export interface DescriptorSyscalls {
  /** Opens a file that always exists. Throws if no descriptor is available. */
  open(): number;
  close(descriptor: number): void;
  /** Blocks the thread. */
  sleepSync(ms: Millis): void;
}

export interface DescriptorReserveOptions {
  /** The number of descriptors to reserve. Default 0. */
  readonly spareCount?: number;
  readonly report?: EventReporter<StorageEvent>;
  /** Frees less important descriptors, such as those of connections. */
  readonly freeDescriptors?: () => void;
  readonly syscalls?: DescriptorSyscalls;
}

/** The number of descriptors that a node reserves. */
export const spareDescriptorCount = 4;

const retryDelayMsMin = 5;
const retryDelayMsMax = 500;
/** How often a waiting operation checks whether the shortage has ended, so that it can use a short gap. */
const probeIntervalMs = 25;
/** The limit on consecutive retries that fail although descriptors are available. */
const failedRetriesMax = 10;
/** With this many free descriptors, a failure is not caused by a shortage. Opening a store needs several. */
const ampleDescriptorCount = 12;
/** A synchronous retry blocks the whole process, so it gives up after pausing for this long in total. */
const syncWaitMsMax = 5_000;
/** The system's text for EMFILE and ENFILE, which is all that LevelDB reports. The second is musl's. */
const outOfDescriptorsPattern = /Too many open files|No file descriptors available/i;

const atomicsWaitCell = new Int32Array(new SharedArrayBuffer(4));

const systemCalls: DescriptorSyscalls = {
  open: () => fs.openSync(devNull, 'r'),
  close: (descriptor) => fs.closeSync(descriptor),
  sleepSync: (ms) => void Atomics.wait(atomicsWaitCell, 0, 0, ms),
};

/** Whether the error means that the process or the system is out of file descriptors. */
export function isOutOfDescriptors(error: unknown): boolean {
  const errno = readErrno(error) ?? '';
  if (/\b(EMFILE|ENFILE)\b/.test(errno) || outOfDescriptorsPattern.test(errno)) return true;
  // The errors of classic-level's `getSync` have no code.
  if (!(error instanceof Error) || !(errno.startsWith('LEVEL_') || error.message.startsWith('IO error: ')))
    return false;
  return outOfDescriptorsPattern.test(error.message) || isOutOfDescriptors(error.cause);
}

export class DescriptorReserve {
  private readonly options: DescriptorReserveOptions;
  private readonly syscalls: DescriptorSyscalls;
  private readonly spareDescriptors: number[] = [];
  private readonly sparesMax: number;
  private isExhausted = false;
  private isClosed = false;

  constructor(options: DescriptorReserveOptions = {}) {
    this.options = options;
    this.syscalls = options.syscalls ?? systemCalls;
    this.sparesMax = options.spareCount ?? 0;
    this.refill();
  }

  /**
   * Calls `run`, which opens a file synchronously, and retries while descriptors are exhausted. Throws what
   * `run` throws, or `DISK` after the last retry.
   */
  retrySync<T>(action: string, run: () => T): T {
    for (let waitedMs = 0; ;) {
      try {
        const value = run();
        this.refill();
        return value;
      } catch (error) {
        if (!isOutOfDescriptors(error)) throw error;
        if (waitedMs >= syncWaitMsMax) throw outOfDescriptorsError(action, error);
        this.reportShortage(action, error);
        if (this.releaseSpare()) continue;
        const pauseMs = Math.min(retryDelayMsMin + waitedMs, retryDelayMsMax);
        this.syscalls.sleepSync(pauseMs);
        waitedMs += pauseMs;
      }
    }
  }

  /**
   * Retries `begin` while descriptors are exhausted, then passes its result to `done`. There is no timeout,
   * because the operation itself is fine. It gives up only if the operation keeps failing while descriptors
   * are available, which indicates a sticky error such as LevelDB's after a failed compaction.
   */
  retry<T>(
    action: string,
    begin: (done: (error: Error | undefined, value: T) => void) => void,
    done: (error: Error | undefined, value: T) => void,
  ): void {
    let retryCount = 0;
    let futileRetries = 0;
    const ended = (error: Error | undefined, value: T): void => {
      if (error === undefined || !isOutOfDescriptors(error) || this.isClosed || futileRetries === failedRetriesMax) {
        if (error === undefined) this.refill();
        done(error, value);
        return;
      }
      this.reportShortage(action, error);
      futileRetries = this.reserveSpares() && this.hasAmpleDescriptors() ? futileRetries + 1 : 0;
      // The operation may keep the descriptor, and synchronous operations need a spare more urgently.
      if (this.spareDescriptors.length > this.sparesMax / 2) this.releaseSpare();
      const pauseMs = exponentialBackoffMs(retryCount++, retryDelayMsMin, retryDelayMsMax);
      if (futileRetries > 0) setTimeout(() => begin(ended), pauseMs);
      else this.pauseDuringShortage(pauseMs, () => begin(ended));
    };
    begin(ended);
  }

  /** Like `retry`, for promises. */
  retryAsync<T>(action: string, begin: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.retry<T | undefined>(
        action,
        (done) => {
          begin().then(
            (value) => done(undefined, value),
            (error: unknown) => done(error instanceof Error ? error : new Error(String(error)), undefined),
          );
        },
        (error, value) => (error === undefined ? resolve(value as T) : reject(error)),
      );
    });
  }

  /**
   * Reports the shortage that caused `error`, and resolves once descriptors are available or the reserve is closed.
   * The first pause grows with `earlierFailures`, so that a caller that keeps failing does not spin.
   */
  async untilAvailable(action: string, error: Error, earlierFailures: number): Promise<void> {
    this.reportShortage(action, error);
    const pauseMs = Math.min(retryDelayMsMin * earlierFailures, retryDelayMsMax);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    for (let hasEnded = this.hasAmpleDescriptors(); !hasEnded && !this.isClosed;) {
      this.reportShortage(action, error);
      hasEnded = await new Promise<boolean>((resolve) => this.pauseDuringShortage(retryDelayMsMax, resolve));
    }
    this.refill();
  }

  /** Stops retrying and releases the spare descriptors. */
  close(): void {
    this.isClosed = true;
    while (this.releaseSpare());
  }

  /** Calls `resume` after `pauseMs`, or as soon as the shortage has ended. */
  private pauseDuringShortage(pauseMs: Millis, resume: (hasEnded: boolean) => void): void {
    const stepMs = Math.min(pauseMs, probeIntervalMs);
    setTimeout(() => {
      const hasEnded = this.hasAmpleDescriptors();
      if (hasEnded || stepMs === pauseMs || this.isClosed) resume(hasEnded);
      else this.pauseDuringShortage(pauseMs - stepMs, resume);
    }, stepMs);
  }

  private reportShortage(action: string, error: unknown): void {
    if (!this.isExhausted) {
      this.isExhausted = true;
      this.options.report?.({ kind: 'descriptorsShort', action, errno: readErrno(error) ?? 'EMFILE' });
    }
    this.options.freeDescriptors?.();
  }

  /** Releases one spare descriptor. Returns false if there was none. */
  private releaseSpare(): boolean {
    const spare = this.spareDescriptors.pop();
    if (spare === undefined) return false;
    this.syscalls.close(spare);
    return true;
  }

  /** Refills the reserve. The shortage is over once it is full. */
  private refill(): void {
    if (this.spareDescriptors.length === this.sparesMax && !this.isExhausted) return;
    if (!this.reserveSpares() || !this.isExhausted) return;
    this.isExhausted = false;
    this.options.report?.({ kind: 'descriptorsAgain' });
  }

  private hasAmpleDescriptors(): boolean {
    const opened: number[] = [];
    try {
      while (opened.length < ampleDescriptorCount) opened.push(this.syscalls.open());
      return true;
    } catch {
      return false;
    } finally {
      for (const descriptor of opened) this.syscalls.close(descriptor);
    }
  }

  /** Opens spare descriptors, and returns whether the reserve is full. */
  private reserveSpares(): boolean {
    if (this.isClosed) return false;
    try {
      while (this.spareDescriptors.length < this.sparesMax) this.spareDescriptors.push(this.syscalls.open());
      return true;
    } catch {
      return false;
    }
  }
}

function outOfDescriptorsError(action: string, cause: unknown): KvorumError {
  const errno = readErrno(cause) ?? 'EMFILE';
  return new KvorumError(
    'DISK',
    `cannot ${action}: too many files are open (${errno}), even after retries; nothing is damaged; raise the limit (ulimit -n) and restart`,
    { details: { errno }, cause },
  );
}
