// Queues the gets that would block on a slow disk, and prefetches their records in batches. A get then runs again
// from the start, against the state of that moment, so it has the same guarantees as one that never waited.
// Batches are filled round-robin by user, and then by caller.

import { assert } from '../../base/assert.js';
import { TurnQueue } from '../../base/scheduling/turn-queue.js';
import type { Lookup, StateMachine } from '../../kv/state-machine.js';
import type { Caller } from './caller.js';

export interface DiskGetsOptions<Get> {
  readonly stateMachine: Pick<StateMachine, 'prefetch'>;
  lookupFor(get: Get): Lookup;
  /** Runs the get again while its records are in memory, or fails it with the store's error. */
  resume(get: Get, error: Error | undefined): void;
  /** Called when a batch fails, even if all its gets were taken. */
  onStoreError(error: Error): void;
}

/** Each get holds one small value, so the batches in progress hold at most 4 MiB. */
const batchGetsMax = 64;
const batchesMax = 4;
export const queuedDiskGetsMax = 4_096;
export const queuedDiskGetsPerCallerMax = 1_024;

export class DiskGets<Get> {
  private readonly options: DiskGetsOptions<Get>;
  private readonly queue = new TurnQueue<Get>();
  /** The gets of the batches in progress, except those that were taken. */
  private readonly runningGets = new Set<Get>();
  private batchCount = 0;

  constructor(options: DiskGetsOptions<Get>) {
    this.options = options;
  }

  /** The number of queued and running gets. */
  get pendingCount(): number {
    return this.queue.size + this.runningGets.size;
  }

  /** Returns false if the node's queue or the caller's is full. `startBatches` must follow. */
  add(caller: Caller, get: Get): boolean {
    const { queue } = this;
    const user = caller.principal.name;
    if (queue.size >= queuedDiskGetsMax || queue.countOf(user, caller) >= queuedDiskGetsPerCallerMax) return false;
    queue.add(user, caller, get);
    return true;
  }

  /** Removes and returns the queued and running gets that match. They are not resumed. */
  take(matches: (get: Get) => boolean): Get[] {
    const taken = [...this.runningGets].filter(matches);
    for (const get of taken) this.runningGets.delete(get);
    return [...taken, ...this.queue.takeMatching(matches)];
  }

  startBatches(): void {
    const { options } = this;
    while (this.queue.size > 0 && this.batchCount < batchesMax) {
      const batch = this.queue.take(batchGetsMax);
      for (const get of batch) this.runningGets.add(get);
      const lookups = batch.map((get) => options.lookupFor(get));
      this.batchCount++;
      const close = options.stateMachine.prefetch(lookups, (error) => {
        if (error !== undefined) options.onStoreError(error);
        for (const get of batch) if (this.runningGets.delete(get)) options.resume(get, error);
        close();
        assert(this.batchCount > 0, 'a batch of disk gets completed twice');
        this.batchCount--;
        this.startBatches();
      });
    }
  }
}
