// Keeps a store's batches apart from its requested compactions, because LevelDB crashes if a write fails during one.
// A compaction cannot be interrupted, so the two overlap when waiting would stall the node. See ../README.md.

/**
 * How long a report of a backlog or a low disk stays in force. Without it, a store under a steady heavy load would
 * wait again at every compaction, and reclaim space more slowly.
 */
const reportTtlMs = 10_000;

/** At most one batch and one compaction may be requested at a time. */
export class CompactionGate {
  /** The tasks that run or wait. */
  private taskCount = 0;
  private startWaitingTask: (() => void) | undefined;
  private backlogUntilMs = -Infinity;
  private diskLowUntilMs = -Infinity;
  private compactionsResumeAtMs = -Infinity;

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

  /** Lets batches and compactions overlap. */
  reportBacklog(): void {
    this.backlogUntilMs = performance.now() + reportTtlMs;
    if (this.mayOverlap) this.admit();
  }

  /** Prevents new overlaps despite a backlog, because a write is now likely to fail. */
  reportLowDisk(): void {
    this.diskLowUntilMs = performance.now() + reportTtlMs;
  }

  private get mayOverlap(): boolean {
    const nowMs = performance.now();
    return nowMs < this.backlogUntilMs && nowMs >= this.diskLowUntilMs;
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
      this.taskCount--;
      this.admit();
    }
  }

  private admit(): void {
    this.startWaitingTask?.();
    this.startWaitingTask = undefined;
  }
}
