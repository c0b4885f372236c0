// Queues the gets that would block on a slow disk, and prefetches their records in batches. A get then runs again
// from the start, against the state of that moment, so it has the same guarantees as one that never waited.
// Batches are filled round-robin by caller.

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
  /** The queue of each caller, in round-robin order. None is empty. */
  private readonly queuesByCaller = new Map<Caller, Get[]>();
  private queuedCount = 0;
  /** The gets of the batches in progress, except those that were taken. */
  private readonly runningGets = new Set<Get>();
  private batchCount = 0;

  constructor(options: DiskGetsOptions<Get>) {
    this.options = options;
  }

  /** The number of queued and running gets. */
  get pendingCount(): number {
    return this.queuedCount + this.runningGets.size;
  }

  /** Returns false if the node's queue or the caller's is full. `startBatches` must follow. */
  add(caller: Caller, get: Get): boolean {
    const queue = this.queuesByCaller.get(caller) ?? [];
    if (this.queuedCount >= queuedDiskGetsMax || queue.length >= queuedDiskGetsPerCallerMax) return false;
    queue.push(get);
    this.queuesByCaller.set(caller, queue);
    this.queuedCount++;
    return true;
  }

  /** Removes and returns the queued and running gets that match. They are not resumed. */
  take(matches: (get: Get) => boolean): Get[] {
    const taken = [...this.runningGets].filter(matches);
    for (const get of taken) this.runningGets.delete(get);
    for (const [caller, queue] of this.queuesByCaller) {
      const kept: Get[] = [];
      for (const get of queue) (matches(get) ? taken : kept).push(get);
      this.queuedCount -= queue.length - kept.length;
      if (kept.length === 0) this.queuesByCaller.delete(caller);
      else this.queuesByCaller.set(caller, kept);
    }
    return taken;
  }

  startBatches(): void {
    const { options } = this;
    while (this.queuedCount > 0 && this.batchCount < batchesMax) {
      const batch = this.dequeueBatch();
      for (const get of batch) this.runningGets.add(get);
      const lookups = batch.map((get) => options.lookupFor(get));
      this.batchCount++;
      const close = options.stateMachine.prefetch(lookups, (error) => {
        if (error !== undefined) options.onStoreError(error);
        for (const get of batch) if (this.runningGets.delete(get)) options.resume(get, error);
        close();
        this.batchCount--;
        this.startBatches();
      });
    }
  }

  private dequeueBatch(): Get[] {
    const batch: Get[] = [];
    // A caller that is inserted again moves to the end, where this loop visits it again.
    for (const [caller, queue] of this.queuesByCaller) {
      batch.push(queue.shift() as Get);
      this.queuesByCaller.delete(caller);
      if (queue.length > 0) this.queuesByCaller.set(caller, queue);
      if (batch.length === batchGetsMax) break;
    }
    this.queuedCount -= batch.length;
    return batch;
  }
}
