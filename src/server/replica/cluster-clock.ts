// Cluster time, kept by the leader and carried by every entry. It drives sessions and leases. It must never
// run faster than real time: what it expires has lived at least that long. It stands still between leaders
// and while a leader was paused, and what waits for a deadline gets the benefit. So a new leader goes on from
// its own log, and from no time that it was told: a stamp that another leader made in vain may lie ahead of
// what leases were kept by since. It adds how long it has heard a leader since the newest stamp came into its
// log, by its own clock: at least that much has passed since the stamp was made.

import type { Clock, Millis } from '../../base/env.js';
import type { EntryTimes } from '../../kv/commands.js';
import type { LogIndex } from '../../raft/types.js';

interface LoggedTime {
  readonly index: LogIndex;
  readonly clusterTimeMs: Millis;
}

export class ClusterClock {
  private readonly clock: Clock;
  /** One advance is never longer: after a pause the leader must not find that everything has expired. */
  private readonly stepMsMax: Millis;
  private currentMs = 0;
  private isLeading = false;
  /** For so long somebody has led since the newest stamp was logged here, counted up to `countedUntilMs`. */
  private witnessedMs = 0;
  private countedUntilMs: Millis;
  private lastWallMs: Millis;
  /** Of entries in the log that are not settled yet, ascending; before them the newest that is. */
  private logged: LoggedTime[];

  /** `applied`: the times of the state that the node begins with. */
  constructor(clock: Clock, stepMsMax: Millis, applied: EntryTimes) {
    this.clock = clock;
    this.stepMsMax = stepMsMax;
    this.currentMs = applied.clusterTimeMs;
    this.countedUntilMs = clock.nowMs();
    this.lastWallMs = applied.wallTimeMs;
    this.logged = [{ index: 0, clusterTimeMs: applied.clusterTimeMs }];
  }

  /** The newest cluster time known here. Not advanced by asking. */
  get timeMs(): Millis {
    return Math.floor(this.currentMs);
  }

  /** How far time has advanced since the last stamp in the log: what others know only by their clocks. */
  get unloggedMs(): Millis {
    return this.timeMs - this.newestLoggedMs;
  }

  /** Entries from `index` on are not in the log any more. */
  cut(index: LogIndex): void {
    while (this.logged.length > 1 && (this.logged.at(-1)?.index ?? 0) >= index) this.logged.pop();
  }

  /** An entry with this stamp came into the log, behind all others. */
  log(index: LogIndex, { clusterTimeMs, wallTimeMs }: EntryTimes): void {
    this.logged.push({ index, clusterTimeMs: Math.max(clusterTimeMs, this.newestLoggedMs) });
    this.currentMs = Math.max(this.currentMs, clusterTimeMs);
    this.lastWallMs = Math.max(this.lastWallMs, wallTimeMs);
    this.witnessedMs = 0;
    // A leader has counted up to its own stamp.
    if (!this.isLeading) this.countedUntilMs = this.clock.nowMs();
  }

  /** Nothing through `index` will ever be cut. */
  settle(index: LogIndex): void {
    const newest = this.logged.findLastIndex((time) => time.index <= index);
    if (newest > 0) this.logged = this.logged.slice(newest);
  }

  /** This node began to lead: from now on time advances with its monotonic clock. */
  startLeading(): void {
    this.currentMs = this.newestLoggedMs + this.witnessedMs;
    this.isLeading = true;
    this.countedUntilMs = this.clock.nowMs();
  }

  stopLeading(): void {
    this.isLeading = false;
    // The successor's entries may have been logged in the very step that ended the leadership.
    this.countedUntilMs = this.clock.nowMs();
  }

  /**
   * Lets time go on while leading. Called at least once per heartbeat. `leaderHeardMs`: when a follower last
   * heard its leader; it keeps that time for when it leads itself.
   */
  advance(leaderHeardMs: Millis = -Infinity): void {
    const untilMs = this.isLeading ? this.clock.nowMs() : leaderHeardMs;
    if (untilMs <= this.countedUntilMs) return;
    const stepMs = Math.min(untilMs - this.countedUntilMs, this.stepMsMax);
    this.countedUntilMs = untilMs;
    this.witnessedMs += stepMs;
    if (this.isLeading) this.currentMs += stepMs;
  }

  private get newestLoggedMs(): Millis {
    return this.logged.at(-1)?.clusterTimeMs ?? 0;
  }

  /** The times for an entry that is about to be proposed. */
  stamp(): { clusterTimeMs: Millis; wallTimeMs: Millis } {
    this.advance();
    this.lastWallMs = Math.max(this.lastWallMs, Math.floor(this.clock.wallMs()));
    return { clusterTimeMs: this.timeMs, wallTimeMs: this.lastWallMs };
  }
}
