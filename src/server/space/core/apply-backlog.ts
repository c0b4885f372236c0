// Tracks the committed entries that a follower has not applied. It decides how fast the follower asks the leader to
// write, and when the follower accepts no more entries, which bounds its log under any leader.

import type { Millis } from '../../../base/env.js';
import type { LogIndex } from '../../../raft/types.js';
import type { LogSample, SpaceConfig } from './io.js';
import { RecentRate } from './recent-rate.js';

/** A follower asks for a limit only above this share of `logBytesMax`, because one slow entry shows no excess of writes. */
const limitedShareMin = 1 / 256;
/** The limit steers the backlog towards what the follower applies in this time. It lags once an entry has waited half as long. */
const targetLagMs: Millis = 1_000;
/** The bounds of the limit, as multiples of the rate at which the follower has lately applied entries. */
const rateFactorMin = 0.25;
const rateFactorMax = 2;
/** After the last lag, the upper bound doubles this often. An abrupt end would let the writers rebuild the backlog. */
const doublingMs: Millis = 250;
const limitMemoryMs: Millis = 10 * doublingMs;
/** The lowest limit fills the log in this many seconds, so ordinary load continues beside a hung store. */
const fillSecondsMax = 1_024;
/** A leader whose commit index has stood still this long is idle, or needs this follower to commit. */
const commitStallMs: Millis = 300;
/** This covers the log that a leader keeps for a follower beyond the usual bound (log-retention.ts). */
const neededFactor = 3;

export class ApplyBacklog {
  private readonly inFlightBytesMax: number;
  /** The unapplied entries at which a lagging follower accepts no more, if the cluster commits without it. */
  private readonly usualBytesMax: number;
  /** The bound in any case. The rest of the quota is for applied entries, and for those in transit. */
  private readonly bytesMax: number;
  private readonly rate = new RecentRate(2 * targetLagMs);
  private lastSample: { readonly appliedIndex: LogIndex; readonly atMs: Millis };
  /** An index that is not known to be applied, and when it was seen to be committed. */
  private awaited: { readonly index: LogIndex; readonly sinceMs: Millis };
  private leaderCommit: { readonly index: LogIndex; readonly sinceMs: Millis };
  private laggedAtMs: Millis = -Infinity;
  private wasFull = false;

  constructor({ snapshot, wal, raft }: SpaceConfig, appliedIndex: LogIndex, nowMs: Millis) {
    this.inFlightBytesMax = raft.inFlightBytesMax;
    this.usualBytesMax = Math.min(snapshot.logBytesMax, wal.quotaBytes / 4);
    this.bytesMax = Math.min(
      Math.max(neededFactor * snapshot.logBytesMax, 4 * raft.inFlightBytesMax),
      wal.quotaBytes / 2,
    );
    this.lastSample = { appliedIndex, atMs: nowMs };
    this.awaited = this.leaderCommit = { index: 0, sinceMs: nowMs };
  }

  /** Uncommitted entries do not count. Only further entries could commit or replace them. */
  measure({ appliedIndex, commitIndex, sizes }: LogSample): number {
    return commitIndex > appliedIndex ? sizes.entryBytesBetween(appliedIndex, commitIndex) : 0;
  }

  /**
   * Whether an AppendEntries with this commit index must be refused. Applying needs no further message, so this always
   * ends. It ends only when there is space for all that the leader sends at once, because the leader would otherwise
   * send most entries many times.
   */
  checkFull(log: LogSample, leaderCommit: LogIndex, nowMs: Millis): boolean {
    if (leaderCommit !== this.leaderCommit.index) this.leaderCommit = { index: leaderCommit, sinceMs: nowMs };
    const isDispensable = nowMs - this.leaderCommit.sinceMs < commitStallMs && nowMs - this.laggedAtMs < limitMemoryMs;
    const bytesMax = isDispensable ? this.usualBytesMax : this.bytesMax;
    const marginBytes = this.wasFull ? Math.min(bytesMax / 4, this.inFlightBytesMax) : 0;
    this.wasFull = this.measure(log) > bytesMax - marginBytes;
    return this.wasFull;
  }

  /** The rate of new entries that this member asks for; `Infinity` if it keeps up. */
  limitBytesPerSecond(log: LogSample, nowMs: Millis): number {
    const sinceLagMs = nowMs - this.laggedAtMs;
    if (sinceLagMs >= limitMemoryMs) return Infinity;
    const bytesPerSecondMin = this.usualBytesMax / fillSecondsMax;
    const bytesPerSecond = Math.max(bytesPerSecondMin, this.rate.bytesPerSecond);
    const steeredFactor = (bytesPerSecond * targetLagMs) / (1_000 * Math.max(1, this.measure(log)));
    const factor = Math.min(rateFactorMax * 2 ** (sinceLagMs / doublingMs), Math.max(rateFactorMin, steeredFactor));
    return Math.max(bytesPerSecondMin, bytesPerSecond * factor);
  }

  sample(log: LogSample, nowMs: Millis): void {
    const { appliedIndex, commitIndex, sizes } = log;
    const { appliedIndex: earlierIndex, atMs } = this.lastSample;
    if (appliedIndex === earlierIndex && commitIndex > appliedIndex) this.rate.recordWait(nowMs - atMs);
    else this.rate.record(sizes.entryBytesBetween(earlierIndex, appliedIndex), nowMs - atMs);
    this.lastSample = { appliedIndex, atMs: nowMs };
    if (appliedIndex >= this.awaited.index) this.awaited = { index: commitIndex, sinceMs: nowMs };
    else if (
      nowMs - this.awaited.sinceMs >= targetLagMs / 2 &&
      this.measure(log) > limitedShareMin * this.usualBytesMax
    )
      this.laggedAtMs = nowMs;
  }
}
