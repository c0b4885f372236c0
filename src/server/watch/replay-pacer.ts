// Pauses watchers between pages of history while the cluster is taking writes, so that a long replay does not
// take the CPU from them. On an idle node nothing pauses. A watcher may always read twice as many changes as are
// written, so it catches up under any rate of writes that it could outrun without pauses.

import type { Millis, TimerHandle, Timers } from '../../base/env.js';
import type { Watcher } from './watcher.js';

/** Each revision written since the previous pause began adds to the next, so a few writes cost a replay little. */
const pauseMsPerRevision = 2;
const pauseMsMax = 50;
/** Each written change allows every watcher to read this many. */
const readsPerWrite = 2;
/** A watcher begins with an allowance of at least this many changes, so a short replay never pauses. */
const burstChanges = 2_048;

export class ReplayPacer {
  private readonly timers: Timers;
  private readonly resume: (watcher: Watcher) => void;
  private readonly paused = new Set<Watcher>();
  private timer: TimerHandle | undefined;
  private nextPauseMs: Millis = 0;
  /** The changes that all writes so far have allowed. `Watcher.usedAllowance` is on the same scale. */
  private allowance = 0;
  /**
   * The limit on a watcher's unused allowance. A bulk write raises it to all that the write allows, or a replay
   * would fall behind such writes. Later writes lower it gradually.
   */
  private unusedAllowanceMax = burstChanges;
  /** The current pause ends when `allowance` reaches this. */
  private resumeAllowance = Infinity;

  constructor(timers: Timers, resume: (watcher: Watcher) => void) {
    this.timers = timers;
    this.resume = resume;
  }

  isPaused(watcher: Watcher): boolean {
    return this.paused.has(watcher);
  }

  /** Accounts for the changes that a watcher has read, and pauses it if they exceed its allowance. */
  charge(watcher: Watcher, changes: number): void {
    watcher.usedAllowance = Math.max(watcher.usedAllowance, this.allowance - this.unusedAllowanceMax) + changes;
    if (watcher.usedAllowance <= this.allowance) return;
    if (this.timer === undefined) {
      if (this.nextPauseMs === 0) return this.forgive(watcher);
      this.timer = this.timers.set(this.nextPauseMs, () => this.endPause());
      this.nextPauseMs = 0;
    }
    this.resumeAllowance = Math.min(this.resumeAllowance, watcher.usedAllowance);
    this.paused.add(watcher);
  }

  /** `changes` is `Infinity` if their number is unknown. */
  onWritten(revisions: number, changes: number): void {
    this.nextPauseMs = Math.min(pauseMsMax, this.nextPauseMs + revisions * pauseMsPerRevision);
    const increment = changes === Infinity ? burstChanges : readsPerWrite * changes;
    this.allowance += increment;
    this.unusedAllowanceMax = Math.max(burstChanges, increment, this.unusedAllowanceMax - increment);
    if (this.allowance >= this.resumeAllowance) this.endPause();
  }

  forget(watcher: Watcher): void {
    this.paused.delete(watcher);
  }

  halt(): void {
    this.paused.clear();
    this.endPause();
  }

  private forgive(watcher: Watcher): void {
    watcher.usedAllowance = Math.min(watcher.usedAllowance, this.allowance);
  }

  private endPause(): void {
    if (this.timer !== undefined) this.timers.clear(this.timer);
    this.timer = undefined;
    this.resumeAllowance = Infinity;
    const watchers = [...this.paused];
    this.paused.clear();
    for (const watcher of watchers) {
      this.forgive(watcher);
      this.resume(watcher);
    }
  }
}
