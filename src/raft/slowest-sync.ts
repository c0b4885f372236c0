// Tracks how long WAL writes take, which determines how much extra time an election gets. The slowest write
// expires, so one stall does not slow elections after the disk has recovered.

const bucketMs = 5_000;

export class SyncLatencyTracker {
  private bucketBeginMs = -Infinity;
  private currentBucketMaxMs = 0;
  private previousBucketMaxMs = 0;
  private lastSyncMs = 0;
  private previousSyncMs = 0;

  /** Records a write that took `tookMs` and became durable at `nowMs`. */
  record(nowMs: number, tookMs: number): void {
    this.rotate(nowMs);
    this.currentBucketMaxMs = Math.max(this.currentBucketMaxMs, tookMs);
    this.previousSyncMs = this.lastSyncMs;
    this.lastSyncMs = tookMs;
  }

  /**
   * The shorter of the last two writes, which a single stall does not affect. A write that shared the sync of
   * the one before it counts as fast, so after a batch a candidate may need two campaigns to detect a slow
   * disk.
   */
  get shorterOfLastTwoMs(): number {
    return Math.min(this.lastSyncMs, this.previousSyncMs);
  }

  /** The slowest write of the last 5 to 10 s; 0 if there was none. */
  recentMaxMs(nowMs: number): number {
    this.rotate(nowMs);
    return Math.max(this.currentBucketMaxMs, this.previousBucketMaxMs);
  }

  private rotate(nowMs: number): void {
    const ageMs = nowMs - this.bucketBeginMs;
    if (ageMs < bucketMs) return;
    this.previousBucketMaxMs = ageMs < 2 * bucketMs ? this.currentBucketMaxMs : 0;
    this.currentBucketMaxMs = 0;
    this.bucketBeginMs = nowMs;
  }
}
