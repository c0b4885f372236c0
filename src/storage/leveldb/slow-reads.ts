// Decides whether the synchronous reads of one database are waiting for the disk, so that callers should read
// asynchronously for a while. LevelDB cannot report in advance whether a read will miss the page cache.
//
// A long read alone proves nothing, because a garbage collection or the scheduler may have paused the thread.
// It counts only if the thread has also read from the disk, or if other reads just before it were long too.

import { readFileSync } from 'node:fs';
import type { Millis } from '../../base/env.js';

export interface SlowReadsOptions {
  nowMs(): Millis;
  /** A number that grows whenever the process reads from a disk. It is constant on some platforms. */
  diskReadCount(): number;
  /** The same for this thread alone, or `undefined` if it is unknown. It costs more. */
  threadDiskReadCount?(): number | undefined;
}

/** A read from the page cache takes a few microseconds, plus the time to copy its value. */
const longReadMs: Millis = 0.08;
const copiedBytesPerMs = 1_000_000;
/**
 * Without disk activity, a read counts if it is the third this long within `veryLongReadWindowSize` reads. Shorter ones
 * come in clusters from the page cache too, when the pages of a new table are first mapped.
 */
const veryLongReadMsMin: Millis = 1;
const veryLongReadWindowSize = 8;
/** Reads may block for `blockedMsPerPeriodMax` per period. That is too rare to show in the 99th percentile. */
const detectionPeriodMs: Millis = 250;
const blockedMsPerPeriodMax: Millis = 1;
/**
 * The slow state is extended a period at a time while the process keeps reading from the disk, but only for this
 * long, because the activity may come from another database or from a scrub.
 */
const slowStateDurationMsMax: Millis = 5_000;

export class SlowReadDetector {
  private readonly options: SlowReadsOptions;
  private readCount = 0;
  /** The values of `readCount` at the last two reads of `veryLongReadMsMin` or more, oldest first. */
  private lastVeryLongReadNumbers: readonly [number, number] = [-Infinity, -Infinity];
  private lastDiskReadCount: number;
  private lastThreadDiskReadCount: number | undefined;
  private periodEndMs: Millis = -Infinity;
  private blockedMs: Millis = 0;
  private slowSinceMs: Millis | undefined;

  constructor(options: SlowReadsOptions) {
    this.options = options;
    this.lastDiskReadCount = options.diskReadCount();
    this.lastThreadDiskReadCount = options.threadDiskReadCount?.();
  }

  get isSlow(): boolean {
    if (this.slowSinceMs === undefined) return false;
    const nowMs = this.options.nowMs();
    if (nowMs < this.periodEndMs) return true;
    if (nowMs - this.slowSinceMs < slowStateDurationMsMax && this.pollForNewDiskReads())
      this.periodEndMs = nowMs + detectionPeriodMs;
    else this.slowSinceMs = undefined;
    return this.slowSinceMs !== undefined;
  }

  /** Records a synchronous read that has just returned a value of `bytes`. */
  recordRead(durationMs: Millis, bytes: number): void {
    this.readCount++;
    if (durationMs < longReadMs + bytes / copiedBytesPerMs || this.isSlow) return;
    const [beforeLast, last] = this.lastVeryLongReadNumbers;
    if (durationMs >= veryLongReadMsMin) this.lastVeryLongReadNumbers = [last, this.readCount];
    const isClustered = durationMs >= veryLongReadMsMin && this.readCount - beforeLast < veryLongReadWindowSize;
    const hasReadDisk = this.pollForNewDiskReads() && this.pollForOwnDiskReads();
    if (!hasReadDisk && !isClustered) return;
    const nowMs = this.options.nowMs();
    if (nowMs >= this.periodEndMs) {
      this.periodEndMs = nowMs + detectionPeriodMs;
      this.blockedMs = 0;
    }
    this.blockedMs += durationMs;
    if (this.blockedMs < blockedMsPerPeriodMax) return;
    this.slowSinceMs = nowMs;
    this.periodEndMs = nowMs + detectionPeriodMs;
  }

  /** Whether the process has read from a disk since the last call. */
  private pollForNewDiskReads(): boolean {
    const before = this.lastDiskReadCount;
    this.lastDiskReadCount = this.options.diskReadCount();
    return this.lastDiskReadCount !== before;
  }

  /** Whether this thread may have read from a disk since the last call. In a large store, compactions often have. */
  private pollForOwnDiskReads(): boolean {
    const before = this.lastThreadDiskReadCount;
    this.lastThreadDiskReadCount = this.options.threadDiskReadCount?.();
    return before === undefined || this.lastThreadDiskReadCount !== before;
  }
}

/** Tables are read through page faults if they are memory-mapped, and with `pread` otherwise. */
export function getProcessDiskReadCount(): number {
  const { majorPageFault, fsRead } = process.resourceUsage();
  return majorPageFault + fsRead;
}

/** The position of the major faults among the fields that follow the command's name (proc_pid_stat(5)). */
const majorFaultsField = 9;

/** Needs Linux and a free file descriptor. */
export function getThreadDiskReadCount(): number | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    const stat = readFileSync('/proc/thread-self/stat', 'utf8');
    const majorFaults = stat.slice(stat.lastIndexOf(') ') + 2).split(' ')[majorFaultsField];
    const readBytes = /^read_bytes: (\d+)/m.exec(readFileSync('/proc/thread-self/io', 'utf8'))?.[1];
    const count = Number(majorFaults) + Number(readBytes);
    return Number.isNaN(count) ? undefined : count;
  } catch {
    return undefined;
  }
}
