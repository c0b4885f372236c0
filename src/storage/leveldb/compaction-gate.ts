// Keeps a store's batches apart from its requested compactions, because LevelDB crashes if a write fails during one.
// A compaction cannot be interrupted, so the two overlap when waiting would stall the node. See ../README.md.

/** At most one batch and one compaction may be requested at a time. */
export class CompactionGate {
  private readonly isDiskLow: () => boolean;
  /** The tasks that run or wait. */
  private taskCount = 0;
  private startWaitingTask: (() => void) | undefined;
  private isOverlapRequested = false;
  private compactionsResumeAtMs = -Infinity;

  /** Nothing overlaps while `isDiskLow` is true, because a write is then likely to fail. */
  constructor(isDiskLow: () => boolean) {
    this.isDiskLow = isDiskLow;
  }

  runBatch(write: () => Promise<void>): Promise<void> {
    return this.run((waitedMs) => {
      // Give batches as much time as they lost. With only one batch per compaction, the small batches that delete
      // history would fall behind.
      if (waitedMs > 0) this.compactionsResumeAtMs = performance.now() + waitedMs;
      return write();
    });
  }

  async runCompaction(compact: () => Promise<void>): Promise<void> {
    const pauseMs = this.compactionsResumeAtMs - performance.now();
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs).unref());
    await this.run(compact);
  }

  /** Lets batches and compactions overlap until neither is in progress. */
  allowOverlap(): void {
    this.isOverlapRequested = this.taskCount > 0;
    if (this.mayOverlap) this.admit();
  }

  private get mayOverlap(): boolean {
    return this.isOverlapRequested && !this.isDiskLow();
  }

  private async run(task: (waitedMs: number) => Promise<void>): Promise<void> {
    let waitedMs = 0;
    if (this.taskCount++ > 0 && !this.mayOverlap) {
      const requestedMs = performance.now();
      await new Promise<void>((resolve) => (this.startWaitingTask = resolve));
      waitedMs = performance.now() - requestedMs;
    }
    try {
      await task(waitedMs);
    } finally {
      if (--this.taskCount === 0) this.isOverlapRequested = false;
      this.admit();
    }
  }

  private admit(): void {
    this.startWaitingTask?.();
    this.startWaitingTask = undefined;
  }
}
