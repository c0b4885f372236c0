// Finds the tasks that a worker of 0.2.0 has delayed because it cannot run them. Such a worker would claim them
// again each time that they return to its partitions, so a newer worker claims them while they are delayed.

import { needsOtherCodeVersion } from '../stored/older-workers.js';
import type { ClaimableTask } from './ready-partition.js';
import type { QueueWorkers } from '../queue/queue-workers.js';
import { parseTaskRecord, parseQueueEntry } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';

/** A task that is not noted is delayed again within seconds, so nothing is lost above this limit. */
const deferredKeysMax = 1_024;
const readsPerTakeMax = 32;

export class DeferredTasks {
  readonly #queue: QueueContext;
  readonly #workers: QueueWorkers;
  readonly #deferredKeys = new Set<string>();

  constructor(queue: QueueContext, workers: QueueWorkers) {
    this.#queue = queue;
    this.#workers = workers;
  }

  get isEmpty(): boolean {
    return this.#deferredKeys.size === 0;
  }

  onDelayed(key: string): void {
    if (this.#workers.hasLegacyWorker && this.#deferredKeys.size < deferredKeysMax) this.#deferredKeys.add(key);
  }

  /** Examines up to `countMax` of the noted keys, and returns those that this worker should claim. */
  async take(countMax: number): Promise<ClaimableTask[]> {
    const { kv, layout } = this.#queue;
    const keys = [...this.#deferredKeys].slice(0, Math.min(countMax, readsPerTakeMax));
    for (const key of keys) this.#deferredKeys.delete(key);
    const examined = (await kv.getMany(keys)).map(async (entry): Promise<ClaimableTask[]> => {
      if (entry === undefined) return [];
      const queueEntry = parseQueueEntry(entry);
      if (queueEntry.isResumed !== true || queueEntry.declinedBy?.includes(this.#workers.ownId) === true) return [];
      const record = this.#workers.acceptsQueueEntry(queueEntry)
        ? await kv.get(layout.recordPrefix + queueEntry.id)
        : undefined;
      return record && needsOtherCodeVersion(parseTaskRecord(record).header)
        ? [{ key: entry.keyText, queueEntry }]
        : [];
    });
    return (await Promise.all(examined)).flat();
  }
}
