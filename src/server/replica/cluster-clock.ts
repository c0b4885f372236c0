// Maintains cluster time, the clock that expires sessions and leases. The leader advances it and writes it
// into every entry. Cluster time must never run faster than real time, so that nothing expires early. It
// stops between leaders and while a leader is paused, which only extends deadlines.
//
// A new leader therefore continues from the newest timestamp in its own log, never from a time that it merely
// heard of: another leader's uncommitted timestamp may be ahead of the time on which later lease renewals
// were based. As a follower, the node measured on its own clock how long it kept hearing from a leader after
// it logged that newest timestamp. As the new leader it adds this duration to the timestamp. This is safe,
// because at least that much real time has passed since the timestamp was made.

import type { Clock, Millis } from '../../base/env.js';
import type { EntryTimes } from '../../kv/commands.js';
import type { LogIndex } from '../../raft/types.js';

interface LoggedTime {
  readonly index: LogIndex;
  readonly clusterTimeMs: Millis;
}

export class ClusterClock {
  private readonly clock: Clock;
  /** The largest single advance, so that a paused leader does not expire everything when it resumes. */
  private readonly advanceMsMax: Millis;
  private currentMs = 0;
  private isLeading = false;
  /** How long a leader has been active since the newest timestamp was logged here, up to `lastAdvancedMs`. */
  private leaderActiveMs = 0;
  private lastAdvancedMs: Millis;
  private lastWallMs: Millis;
  /** The newest committed timestamp, followed by those of uncommitted entries in ascending order. */
  private loggedTimes: LoggedTime[];

  /** `applied` holds the timestamps of the state that the node starts with. */
  constructor(clock: Clock, advanceMsMax: Millis, applied: EntryTimes) {
    this.clock = clock;
    this.advanceMsMax = advanceMsMax;
    this.currentMs = applied.clusterTimeMs;
    this.lastAdvancedMs = clock.nowMs();
    this.lastWallMs = applied.wallTimeMs;
    this.loggedTimes = [{ index: 0, clusterTimeMs: applied.clusterTimeMs }];
  }

  /** The newest cluster time known here. Reading it does not advance it. */
  get timeMs(): Millis {
    return Math.floor(this.currentMs);
  }

  /** How far time has advanced since the newest timestamp in the log. */
  get msSinceLoggedTimestamp(): Millis {
    return this.timeMs - this.newestLoggedMs;
  }

  /** Called when the log is truncated from `index` on. */
  truncateFrom(index: LogIndex): void {
    while (this.loggedTimes.length > 1 && (this.loggedTimes.at(-1)?.index ?? 0) >= index) this.loggedTimes.pop();
  }

  /** Called when an entry with these timestamps is appended to the log. */
  recordAppended(index: LogIndex, { clusterTimeMs, wallTimeMs }: EntryTimes): void {
    this.loggedTimes.push({ index, clusterTimeMs: Math.max(clusterTimeMs, this.newestLoggedMs) });
    this.currentMs = Math.max(this.currentMs, clusterTimeMs);
    this.lastWallMs = Math.max(this.lastWallMs, wallTimeMs);
    this.leaderActiveMs = 0;
    // A leader has already counted up to its own timestamp.
    if (!this.isLeading) this.lastAdvancedMs = this.clock.nowMs();
  }

  /** Called when everything through `index` is committed, and so will never be truncated. */
  commitThrough(index: LogIndex): void {
    const newest = this.loggedTimes.findLastIndex((time) => time.index <= index);
    if (newest > 0) this.loggedTimes = this.loggedTimes.slice(newest);
  }

  /**
   * From now on, time advances with this node's monotonic clock. After an outage it starts at least a millisecond later,
   * so that timestamps separate the leases before the outage from those after it.
   */
  startLeading(followsOutage = false): void {
    this.currentMs = this.newestLoggedMs + Math.max(this.leaderActiveMs, followsOutage ? 1 : 0);
    this.isLeading = true;
    this.lastAdvancedMs = this.clock.nowMs();
  }

  stopLeading(): void {
    this.isLeading = false;
    // Count from now. `recordAppended` does not do this for the successor's entries if they were logged in the very step
    // that ended the leadership.
    this.lastAdvancedMs = this.clock.nowMs();
  }

  /**
   * Advances time on a leader. A follower instead accumulates the time up to `leaderContactMs`, when it last
   * heard from its leader, for use if it is elected. Call it at least once per heartbeat.
   */
  advance(leaderContactMs: Millis = -Infinity): void {
    const untilMs = this.isLeading ? this.clock.nowMs() : leaderContactMs;
    if (untilMs <= this.lastAdvancedMs) return;
    const stepMs = Math.min(untilMs - this.lastAdvancedMs, this.advanceMsMax);
    this.lastAdvancedMs = untilMs;
    this.leaderActiveMs += stepMs;
    if (this.isLeading) this.currentMs += stepMs;
  }

  /** The newest timestamp in the log. */
  get newestLoggedMs(): Millis {
    return this.loggedTimes.at(-1)?.clusterTimeMs ?? 0;
  }

  /** The timestamps for an entry that is about to be proposed. */
  nextEntryTimes(): { clusterTimeMs: Millis; wallTimeMs: Millis } {
    this.advance();
    this.lastWallMs = Math.max(this.lastWallMs, Math.floor(this.clock.wallMs()));
    return { clusterTimeMs: this.timeMs, wallTimeMs: this.lastWallMs };
  }
}
