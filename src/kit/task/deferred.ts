// Finds the tasks that a worker of 0.2.0 has delayed because it cannot run them. Such a worker would claim them
// again each time that they return to its lanes, so a newer worker claims them while they are delayed.

import { needsOtherCodeVersion } from './first-run.js';
import type { ClaimableTask } from './lanes.js';
import type { QueueWorkers } from './members.js';
import { parseRecord, parseTicket } from './records.js';
import type { Queue } from './settings.js';

/** A task that is not noted is delayed again within seconds, so nothing is lost above this limit. */
const keysMax = 1_024;
const readsMax = 32;

export class DeferredTasks {
  readonly #queue: Queue;
  readonly #members: QueueWorkers;
  readonly #deferredKeys = new Set<string>();

  constructor(queue: Queue, members: QueueWorkers) {
    this.#queue = queue;
    this.#members = members;
  }

  get isEmpty(): boolean {
    return this.#deferredKeys.size === 0;
  }

  onDelayed(key: string): void {
    if (this.#members.hasLegacyWorker && this.#deferredKeys.size < keysMax) this.#deferredKeys.add(key);
  }

  /** Examines up to `countMax` of the noted keys, and returns those that this worker should claim. */
  async take(countMax: number): Promise<ClaimableTask[]> {
    const { kv, layout } = this.#queue;
    const keys = [...this.#deferredKeys].slice(0, Math.min(countMax, readsMax));
    for (const key of keys) this.#deferredKeys.delete(key);
    const examined = (await kv.getMany(keys)).map(async (entry): Promise<ClaimableTask[]> => {
      if (entry === undefined) return [];
      const ticket = parseTicket(entry);
      if (ticket.isResumed !== true || ticket.declinedBy?.includes(this.#members.ownId) === true) return [];
      const record = this.#members.accepts(ticket) ? await kv.get(layout.recordPrefix + ticket.id) : undefined;
      return record && needsOtherCodeVersion(parseRecord(record).header) ? [{ key: entry.keyText, ticket }] : [];
    });
    return (await Promise.all(examined)).flat();
  }
}
