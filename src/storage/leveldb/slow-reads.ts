// Decides whether the synchronous reads of one database are waiting for the disk, so that callers should read
// asynchronously for a while. LevelDB cannot report in advance whether a read will miss the page cache.
//
// A long read alone proves nothing, because a garbage collection or the scheduler may have paused the thread.
// It counts only if the process has also read from the disk, or if other reads just before it were long too.

import type { Millis } from '../../base/env.js';

export interface SlowReadsOptions {
  nowMs(): Millis;
  /** A number that grows whenever the process reads from a disk. It is constant on some platforms. */
  diskActivity(): number;
}

/** A read from the page cache takes a few microseconds, plus the time to copy its value. */
const longReadMs: Millis = 0.08;
const copiedBytesPerMs = 1_000_000;
/**
 * Without disk activity, a read counts if it is the third this long within `clusterReadsMax` reads. Shorter ones
 * come in clusters from the page cache too, when the pages of a new table are first mapped.
 */
const clusterReadMsMin: Millis = 1;
const clusterReadsMax = 8;
/** Reads may block for `blockedMsMax` per period. That is too rare to show in the 99th percentile. */
const periodMs: Millis = 250;
const blockedMsMax: Millis = 1;
/**
 * The slow state is extended a period at a time while the process keeps reading from the disk, but only for this
 * long, because the activity may come from another database or from a scrub.
 */
const slowMsMax: Millis = 5_000;

export class SlowReadDetector {
  private readonly options: SlowReadsOptions;
  private readCount = 0;
  /** The values of `readCount` at the last two reads of `clusterReadMsMin` or more, oldest first. */
  private longReads: readonly [number, number] = [-Infinity, -Infinity];
  private lastDiskActivity: number;
  private periodEndMs: Millis = -Infinity;
  private blockedMs: Millis = 0;
  private slowSinceMs: Millis | undefined;

  constructor(options: SlowReadsOptions) {
    this.options = options;
    this.lastDiskActivity = options.diskActivity();
  }

  get isSlow(): boolean {
    if (this.slowSinceMs === undefined) return false;
    const nowMs = this.options.nowMs();
    if (nowMs < this.periodEndMs) return true;
    if (nowMs - this.slowSinceMs < slowMsMax && this.takeDiskActivity()) this.periodEndMs = nowMs + periodMs;
    else this.slowSinceMs = undefined;
    return this.slowSinceMs !== undefined;
  }

  /** Records a synchronous read that has just returned a value of `bytes`. */
  recordRead(durationMs: Millis, bytes: number): void {
    this.readCount++;
    if (durationMs < longReadMs + bytes / copiedBytesPerMs || this.isSlow) return;
    const [beforeLast, last] = this.longReads;
    if (durationMs >= clusterReadMsMin) this.longReads = [last, this.readCount];
    const isClustered = durationMs >= clusterReadMsMin && this.readCount - beforeLast < clusterReadsMax;
    if (!this.takeDiskActivity() && !isClustered) return;
    const nowMs = this.options.nowMs();
    if (nowMs >= this.periodEndMs) {
      this.periodEndMs = nowMs + periodMs;
      this.blockedMs = 0;
    }
    this.blockedMs += durationMs;
    if (this.blockedMs < blockedMsMax) return;
    this.slowSinceMs = nowMs;
    this.periodEndMs = nowMs + periodMs;
  }

  /** Whether the process has read from a disk since the last call. */
  private takeDiskActivity(): boolean {
    const before = this.lastDiskActivity;
    this.lastDiskActivity = this.options.diskActivity();
    return this.lastDiskActivity !== before;
  }
}

/** Tables are read through page faults if they are memory-mapped, and with `pread` otherwise. */
export function processDiskActivity(): number {
  const { majorPageFault, fsRead } = process.resourceUsage();
  return majorPageFault + fsRead;
}
