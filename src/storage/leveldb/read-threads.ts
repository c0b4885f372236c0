// Limits how many threads of libuv's pool read from LevelDB at once. The pool has one queue, so a WAL sync would
// otherwise wait behind every read that waits for a slow disk.

import { threadPoolSize } from '../../base/host-lookup.js';

/** A semaphore that starts reads in arrival order. Its queue is bounded by the callers' pending reads. */
export class ReadThreads {
  private readonly waiting: (() => void)[] = [];
  private freeCount: number;

  /**
   * Reads get two of four threads, the default. They get three of the eight that `kvorum start` sets, of which
   * name look-ups may take four.
   */
  constructor(poolSize: number) {
    this.freeCount = poolSize < 4 ? 1 : Math.max(2, Math.floor(poolSize / 2) - 1);
  }

  /** `read` must occupy at most one thread. */
  async run<T>(read: () => Promise<T>): Promise<T> {
    if (this.freeCount > 0) this.freeCount--;
    else await new Promise<void>((admitted) => this.waiting.push(admitted));
    try {
      return await read();
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.freeCount++;
      else next();
    }
  }
}

/** Shared by all stores of the process, like the thread pool. */
export const readThreads = new ReadThreads(threadPoolSize());
