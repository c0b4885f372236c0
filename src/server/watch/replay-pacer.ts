// Pauses watchers between pages of history while the cluster is taking writes, so that a long replay does not
// take the CPU from them. On an idle node nothing pauses. A watcher may always read twice as many changes as are
// written, so it catches up under any rate of writes that it could outrun without pauses.

import type { Clock, Millis, TimerHandle, Timers } from '../../base/env.js';
import type { Watcher } from './watcher.js';

/** Each revision written since the previous pause began adds to the next, so a few writes cost a replay little. */
const pauseMsPerRevision = 2;
const pauseMsMax = 50;
/** After this long without a write, the node is idle, and earlier writes cause no pause. */
const idleAfterMs = 500;
/** Each written change allows every watcher to read this many. */
const replayCreditPerChange = 2;
/** A watcher begins with credit for at least this many changes, so a short replay never pauses. */
const initialReplayCredit = 2_048;

export class ReplayPacer {
  private readonly clock: Pick<Clock, 'nowMs'>;
  private readonly timers: Timers;
  private readonly resume: (watcher: Watcher) => void;
  private readonly pausedWatchers = new Set<Watcher>();
  private timer: TimerHandle | undefined;
  private nextPauseMs: Millis = 0;
  private lastWriteMs: Millis = -Infinity;
  /** The changes that all writes so far have allowed. `Watcher.usedReplayCredit` is on the same scale. */
  private grantedReplayCredit = 0;
  /**
   * The limit on a watcher's unused credit. A bulk write raises it to all that the write allows, or a replay
   * would fall behind such writes. Later writes lower it gradually.
   */
  private unusedReplayCreditMax = initialReplayCredit;
  /** The current pause ends when `grantedReplayCredit` reaches this. */
  private resumeAtReplayCredit = Infinity;

  constructor(clock: Pick<Clock, 'nowMs'>, timers: Timers, resume: (watcher: Watcher) => void) {
    this.clock = clock;
    this.timers = timers;
    this.resume = resume;
  }

  isPaused(watcher: Watcher): boolean {
    return this.pausedWatchers.has(watcher);
  }

  /** Accounts for the changes that a watcher has read, and pauses it if they exceed its credit. */
  charge(watcher: Watcher, changes: number): void {
    watcher.usedReplayCredit =
      Math.max(watcher.usedReplayCredit, this.grantedReplayCredit - this.unusedReplayCreditMax) + changes;
    if (watcher.usedReplayCredit <= this.grantedReplayCredit) return;
    if (this.timer === undefined) {
      if (this.clock.nowMs() - this.lastWriteMs > idleAfterMs) this.nextPauseMs = 0;
      if (this.nextPauseMs === 0) return this.clearReplayDebt(watcher);
      this.timer = this.timers.set(this.nextPauseMs, () => this.endPause());
      this.nextPauseMs = 0;
    }
    this.resumeAtReplayCredit = Math.min(this.resumeAtReplayCredit, watcher.usedReplayCredit);
    this.pausedWatchers.add(watcher);
  }

  /** `changes` is `Infinity` if their number is unknown. */
  onWritten(revisions: number, changes: number): void {
    if (revisions > 0) this.lastWriteMs = this.clock.nowMs();
    this.nextPauseMs = Math.min(pauseMsMax, this.nextPauseMs + revisions * pauseMsPerRevision);
    const increment = changes === Infinity ? initialReplayCredit : replayCreditPerChange * changes;
    this.grantedReplayCredit += increment;
    this.unusedReplayCreditMax = Math.max(initialReplayCredit, increment, this.unusedReplayCreditMax - increment);
    if (this.grantedReplayCredit >= this.resumeAtReplayCredit) this.endPause();
  }

  forget(watcher: Watcher): void {
    this.pausedWatchers.delete(watcher);
  }

  halt(): void {
    this.pausedWatchers.clear();
    this.endPause();
  }

  private clearReplayDebt(watcher: Watcher): void {
    watcher.usedReplayCredit = Math.min(watcher.usedReplayCredit, this.grantedReplayCredit);
  }

  private endPause(): void {
    if (this.timer !== undefined) this.timers.clear(this.timer);
    this.timer = undefined;
    this.resumeAtReplayCredit = Infinity;
    const watchers = [...this.pausedWatchers];
    this.pausedWatchers.clear();
    for (const watcher of watchers) {
      this.clearReplayDebt(watcher);
      this.resume(watcher);
    }
  }
}
