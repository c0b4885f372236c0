// Decides how fast new versions may be written while the garbage collector is behind. It is pure: every input carries
// its time. README.md explains why the result bounds the size of history.

import type { Millis } from '../../../base/env.js';
import { mebibyte } from '../../../base/settings.js';
import { versionOverheadBytes } from '../../../kv/write-txn.js';
import type { GcObstacle } from '../store-writer.js';
import { RecentRate } from './recent-rate.js';

/** The state of one store. The sizes and the count never fall. */
export interface GcSample {
  /** All versions and tombstones that were written. */
  readonly writtenBytes: number;
  /** The part of them that is compacted. */
  readonly compactedBytes: number;
  /** The part of that which is deleted. It advances only at the end of a slice. */
  readonly collectedBytes: number;
  readonly deletedRecordCount: number;
  readonly hasGarbage: boolean;
  readonly obstacle: GcObstacle | undefined;
}

/** The excess that is not slowed down is what the collector deletes in a second, within these bounds. */
export const allowanceBytesMin: number = 16 * mebibyte;
const allowanceBytesMax = 256 * mebibyte;
/** From this share of the allowance on, the collector stops yielding to other work. That often ends the excess. */
const urgentShare = 0.25;
/** The lowest rate that is assumed for the collector, so that a stall of the store does not stop all writes at once. */
const bytesPerSecondMin = mebibyte / 4;
const rateMemoryMs: Millis = 5_000;
/** After n views, writers get 3 / (3 + n) of the deletions. The rest makes up for what they wrote during the views. */
const viewShareBase = 3;

export class GcPacer {
  private readonly rate = new RecentRate(rateMemoryMs);
  private last: GcSample;
  private lastMs: Millis;
  /** Like `collectedBytes`, but it also advances within a slice. */
  private deletedBytes: number;
  // The following fields describe one pass, which lasts until no garbage is left.
  /** The lowest debt that a compaction has left. */
  private lowestDebtBytes = Infinity;
  /** A compaction has left more than that, so the collector does not keep up. */
  private isBehind = false;
  /** Since then, the bytes written beyond the writers' share of the deletions. It is never negative. */
  private excessBytes = 0;
  /** It does not shrink during a pass, because the excess would then exceed it many times at once. */
  private allowanceBytes = allowanceBytesMin;
  private viewCount = 0;

  constructor(sample: GcSample, nowMs: Millis) {
    this.last = sample;
    this.lastMs = nowMs;
    this.deletedBytes = sample.collectedBytes;
  }

  /** The estimated size of the compacted history that is not deleted yet. */
  get debtBytes(): number {
    return Math.max(0, this.last.compactedBytes - this.deletedBytes);
  }

  get isUrgent(): boolean {
    return this.excessBytes > urgentShare * this.allowanceBytes;
  }

  /**
   * The rate of new versions that is allowed once the excess is `allowanceFactor` times the allowance. It is `Infinity`
   * below that, and while a view is open, because waiting would then bring no deletion closer.
   */
  limitBytesPerSecond(allowanceFactor: number = 1): number {
    const ratio = this.excessBytes / (allowanceFactor * this.allowanceBytes);
    if (ratio <= 1 || this.last.obstacle === 'view') return Infinity;
    return (this.writerShare * Math.max(bytesPerSecondMin, this.rate.bytesPerSecond)) / (ratio * ratio);
  }

  /** Called after each batch of the store, and once per heartbeat. */
  update(sample: GcSample, nowMs: Millis): void {
    const { last, lastMs } = this;
    this.last = sample;
    this.lastMs = nowMs;
    const deletedBytes = this.countDeleted(last, sample);
    if (last.hasGarbage) this.rate.record(deletedBytes, last.obstacle === undefined ? nowMs - lastMs : 0);
    if (!sample.hasGarbage) return this.endPass();
    if (last.obstacle === 'view' && sample.obstacle !== 'view') this.onViewsClosed();
    if (this.isBehind && last.obstacle !== 'view') {
      const writtenBytes = sample.writtenBytes - last.writtenBytes;
      this.excessBytes = Math.max(0, this.excessBytes + writtenBytes - this.writerShare * deletedBytes);
      this.allowanceBytes = Math.min(allowanceBytesMax, Math.max(this.allowanceBytes, this.rate.bytesPerSecond));
    }
    if (sample.compactedBytes > last.compactedBytes || !last.hasGarbage) this.onCompaction(sample.obstacle);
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
    this.isBehind ||= this.debtBytes > this.lowestDebtBytes;
    this.lowestDebtBytes = Math.min(this.lowestDebtBytes, this.debtBytes);
  }

  private onViewsClosed(): void {
    if (this.viewCount++ === 0) this.lowestDebtBytes = Infinity;
  }

  private endPass(): void {
    this.lowestDebtBytes = Infinity;
    this.isBehind = false;
    this.excessBytes = this.viewCount = 0;
    this.allowanceBytes = allowanceBytesMin;
  }
}
