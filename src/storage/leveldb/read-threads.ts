// Limits how many threads of libuv's pool read from LevelDB at once. The pool has one queue, so a WAL sync would
// otherwise wait behind every read that waits for a slow disk.

import { threadPoolSize } from '../../base/host-lookup.js';
import { Semaphore } from './semaphore.js';

/** Each read must occupy at most one thread. */
export class ReadThreads extends Semaphore {
  /**
   * Reads get two of four threads, the default. They get three of the eight that `kvorum start` sets, of which
   * name look-ups may take four.
   */
  constructor(poolSize: number) {
    super(poolSize < 4 ? 1 : Math.max(2, Math.floor(poolSize / 2) - 1));
  }
}

/** Shared by all stores of the process, like the thread pool. */
export const readThreads = new ReadThreads(threadPoolSize());
