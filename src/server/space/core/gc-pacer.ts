// Decides how fast new versions may be written while the garbage collector is behind. ../README.md
// explains why the result bounds the size of history.

import type { Millis } from '../../../base/env.js';
import { mebibyte } from '../../../base/settings.js';
import { versionOverheadBytes } from '../../../kv/write-txn.js';
import type { GcLag, GcObstacle, GcSample } from './io.js';
import { RecentRate } from './recent-rate.js';

/** The allowance for the excess is what the collector deletes in a second, or in the time for which the reclaimer delays it, within these bounds. */
const defaultAllowanceBytesMin = 16 * mebibyte;
const allowanceBytesMax = 256 * mebibyte;
/**
 * The limit begins at this share of the allowance, where it is four times the collector's rate, so that it sets in gently.
 * From half of that on, the collector is urgent, which often ends the excess.
 */
const limitedShare = 0.5;
/**
 * The collector is assumed to delete the smallest allowance within this many seconds, which gives 256 KiB a second. Its
 * measured rate is much too low while it has only ever deleted a few records at a time.
 */
const allowanceSecondsMax = 64;
const rateMemoryMs: Millis = 5_000;
/** After n views, writers get 3 / (3 + n) of the deletions. The rest makes up for what they wrote during the views. */
const viewShareBase = 3;

export class GcPacer {
  private readonly rate = new RecentRate(rateMemoryMs);
  private readonly allowanceBytesMin: number;
  private last: GcSample;
  private lastMs: Millis;
  /** Like `collectedBytes`, which is only a rough estimate for the garbage that an earlier process has left. */
  private deletedBytes: number;
  // The following fields describe one pass, which lasts until no garbage is left.
  /** A compaction has arrived before an earlier one was deleted. */
  private isBehind = false;
  /** The lowest debt that a compaction has left. */
  private lowestDebtBytes = Infinity;
  /** The last compaction has left more than that, so the collector does not keep up. */
  private isLosingGround = false;
  /** Since then, the bytes written beyond the writers' share of the deletions. It is never negative. */
  private excessBytes = 0;
  /** It does not shrink during a pass, because the excess would then exceed it many times at once. */
  private allowanceBytes: number;
  private viewCount = 0;
  /** The debt has exceeded the smallest allowance during a view, and ever since. */
  private isCatchingUp = false;
  /** How long the collector has deleted nothing, although no view was open. */
  private stuckMs: Millis = 0;
  /** How long the reclaimer has delayed the collector without a break. */
  private delayedMs: Millis = 0;

  constructor(sample: GcSample, nowMs: Millis, allowanceBytesMin: number = defaultAllowanceBytesMin) {
    this.allowanceBytes = this.allowanceBytesMin = allowanceBytesMin;
    this.last = sample;
    this.lastMs = nowMs;
    this.deletedBytes = sample.collectedBytes;
  }

  /** The estimated size of the compacted history that is not deleted yet. */
  get debtBytes(): number {
    return Math.max(0, this.last.compactedBytes - this.deletedBytes);
  }

  get lag(): GcLag {
    if (this.excessBytes > (limitedShare / 2) * this.allowanceBytes) return 'urgent';
    return this.isBehind || this.owesForViews ? 'behind' : 'none';
  }

  /** Whether the collector has yet to catch up after a view. A stuck collector owes nothing. */
  get owesForViews(): boolean {
    return this.isCatchingUp && this.stuckMs < 1_000 * allowanceSecondsMax;
  }

  /**
   * The rate of new versions that is allowed. It equals the writers' share of the collector's rate when the excess is
   * `allowanceFactor` times the allowance. It is `Infinity` while a view is open, because no deletion can proceed then.
   */
  limitBytesPerSecond(allowanceFactor: number = 1): number {
    const ratio = this.excessBytes / (allowanceFactor * this.allowanceBytes);
    if (ratio <= limitedShare || this.last.obstacle === 'view') return Infinity;
    const bytesPerSecond = Math.max(this.allowanceBytesMin / allowanceSecondsMax, this.rate.bytesPerSecond);
    return (this.writerShare * bytesPerSecond) / (ratio * ratio);
  }

  /** While a backup waits, writers get only their share of the deletions, so that its wait ends. */
  update(sample: GcSample, nowMs: Millis, isBackupWaiting: boolean = false): void {
    const { last, lastMs } = this;
    this.last = sample;
    this.lastMs = nowMs;
    const deletedBytes = this.countDeleted(last, sample);
    const workedMs = last.hasGarbage && last.obstacle === undefined ? nowMs - lastMs : 0;
    if (deletedBytes > 0) this.rate.record(deletedBytes, workedMs);
    else if (sample.hasGarbage) this.rate.recordWait(workedMs);
    this.delayedMs = last.hasGarbage && last.obstacle === 'reclaiming' ? this.delayedMs + nowMs - lastMs : 0;
    this.stuckMs =
      deletedBytes > 0 || sample.obstacle === 'view' || !last.hasGarbage ? 0 : this.stuckMs + nowMs - lastMs;
    if (!sample.hasGarbage) return this.endPass();
    this.isCatchingUp = this.debtBytes > this.allowanceBytesMin && (this.isCatchingUp || sample.obstacle === 'view');
    const mustGainGround = isBackupWaiting && this.owesForViews;
    this.isBehind ||= last.hasGarbage && sample.compactedBytes > last.compactedBytes;
    if (last.obstacle === 'view' && sample.obstacle !== 'view') this.onViewsClosed();
    if ((this.isLosingGround || mustGainGround) && last.obstacle !== 'view') {
      const writtenBytes = sample.writtenBytes - last.writtenBytes;
      this.excessBytes = Math.max(0, this.excessBytes + writtenBytes - this.writerShare * deletedBytes);
      const earnedBytes = this.rate.bytesPerSecond * Math.max(1, this.delayedMs / 1_000);
      this.allowanceBytes = Math.min(allowanceBytesMax, Math.max(this.allowanceBytes, earnedBytes));
    }
    if (sample.compactedBytes > last.compactedBytes || !last.hasGarbage) this.onCompaction(sample.obstacle);
    if (!this.isLosingGround && !mustGainGround) this.excessBytes = 0;
  }

  /** A new leader applies its backlog without a pause. Its writers must not wait for that afterwards. */
  forgiveBacklog(): void {
    this.excessBytes = Math.min(this.excessBytes, this.allowanceBytes);
  }

  private get writerShare(): number {
    return viewShareBase / (viewShareBase + this.viewCount);
  }

  private countDeleted(last: GcSample, { collectedBytes, deletedRecordCount, hasGarbage }: GcSample): number {
    const before = this.deletedBytes;
    const lowerBoundBytes = before + versionOverheadBytes * (deletedRecordCount - last.deletedRecordCount);
    this.deletedBytes = hasGarbage ? Math.max(collectedBytes, lowerBoundBytes) : collectedBytes;
    return Math.max(0, this.deletedBytes - before);
  }

  private onCompaction(obstacle: GcObstacle | undefined): void {
    // What accumulates during the first view of a pass counts as one large compaction.
    if (obstacle === 'view' && this.viewCount === 0) return;
    this.isLosingGround = this.debtBytes > this.lowestDebtBytes;
    this.lowestDebtBytes = Math.min(this.lowestDebtBytes, this.debtBytes);
  }

  private onViewsClosed(): void {
    if (this.viewCount++ === 0 && !this.isLosingGround) this.lowestDebtBytes = Infinity;
  }

  private endPass(): void {
    this.lowestDebtBytes = Infinity;
    this.isBehind = this.isLosingGround = this.isCatchingUp = false;
    this.excessBytes = this.viewCount = 0;
    this.allowanceBytes = this.allowanceBytesMin;
  }
}
