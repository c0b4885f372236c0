// Keeps a store's batches apart from its requested compactions, because LevelDB crashes if a write fails during one.
// See ../README.md.

/** The longest pause after a compaction, so that one long disk stall does not delay reclaiming as long again. */
const pauseMsMax = 3_000;

/** At most one batch and one compaction may be requested at a time. */
export class CompactionGate {
  /** The tasks that run or wait. */
  private taskCount = 0;
  private startWaitingTask: (() => void) | undefined;
  private compactionsResumeAtMs = -Infinity;

  runBatch(write: () => Promise<void>): Promise<void> {
    return this.run((waitedMs) => {
      // Give batches as much time as they lost, so that the store catches up before the next compaction.
      if (waitedMs > 0) this.compactionsResumeAtMs = performance.now() + Math.min(waitedMs, pauseMsMax);
      return write();
    });
  }

  async runCompaction(compact: () => Promise<void>): Promise<void> {
    const pauseMs = this.compactionsResumeAtMs - performance.now();
    if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs).unref());
    await this.run(compact);
  }

  private async run(task: (waitedMs: number) => Promise<void>): Promise<void> {
    let waitedMs = 0;
    if (this.taskCount++ > 0) {
      const requestedMs = performance.now();
      await new Promise<void>((resolve) => (this.startWaitingTask = resolve));
      waitedMs = performance.now() - requestedMs;
    }
    try {
      await task(waitedMs);
    } finally {
      this.taskCount--;
      this.startWaitingTask?.();
      this.startWaitingTask = undefined;
    }
  }
}
