// Queues the gets that would block on a slow disk, and prefetches their records in batches. A get then runs again
// from the start, against the state of that moment, so it has the same guarantees as one that never waited.

import type { Lookup, StateMachine } from '../../kv/state-machine.js';

export interface DiskGetsOptions<Get> {
  readonly stateMachine: Pick<StateMachine, 'prefetch'>;
  lookupFor(get: Get): Lookup;
  /** Runs the get again while its records are in memory, or fails it with the store's error. */
  resume(get: Get, error: Error | undefined): void;
}

/** Each get holds one small value, so the batches in progress hold at most 4 MiB. */
const batchGetsMax = 64;
const batchesMax = 4;
export const queuedDiskGetsMax = 4_096;

export class DiskGets<Get> {
  private readonly options: DiskGetsOptions<Get>;
  private queue: Get[] = [];
  private batchCount = 0;

  constructor(options: DiskGetsOptions<Get>) {
    this.options = options;
  }

  get waiting(): number {
    return this.queue.length;
  }

  /** Returns false if the queue is full. `startBatches` must follow. */
  add(get: Get): boolean {
    if (this.queue.length >= queuedDiskGetsMax) return false;
    this.queue.push(get);
    return true;
  }

  /** Removes and returns the queued gets that match. */
  take(matches: (get: Get) => boolean): Get[] {
    const taken = this.queue.filter(matches);
    if (taken.length > 0) this.queue = this.queue.filter((get) => !matches(get));
    return taken;
  }

  startBatches(): void {
    const { options } = this;
    while (this.queue.length > 0 && this.batchCount < batchesMax) {
      const batch = this.queue.splice(0, batchGetsMax);
      const lookups = batch.map((get) => options.lookupFor(get));
      this.batchCount++;
      const close = options.stateMachine.prefetch(lookups, (error) => {
        for (const get of batch) options.resume(get, error);
        close();
        this.batchCount--;
        this.startBatches();
      });
    }
  }
}
