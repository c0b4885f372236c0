// A semaphore that starts tasks in arrival order. Its queue is bounded by the callers' pending tasks.

export class Semaphore {
  private readonly waiting: (() => void)[] = [];
  private freeCount: number;

  constructor(permitCount: number) {
    this.freeCount = permitCount;
  }

  get hasWaitingTasks(): boolean {
    return this.waiting.length > 0;
  }

  /** Holds a permit until `task` settles. */
  async run<T>(task: () => Promise<T>): Promise<T> {
    if (this.freeCount > 0) this.freeCount--;
    else await this.enqueue();
    try {
      return await task();
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.freeCount++;
      else next();
    }
  }

  /** Called by a running task. Passes its permit to the next waiting task, if any, and waits for another. */
  async yieldPermit(): Promise<void> {
    const next = this.waiting.shift();
    if (next === undefined) return;
    next();
    await this.enqueue();
  }

  private enqueue(): Promise<void> {
    return new Promise((admitted) => this.waiting.push(admitted));
  }
}
