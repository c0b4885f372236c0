// Decides how many tasks the dispatcher may offer now, and to whom. It offers few more than the workers can start, so
// that a group or a priority that arrives later does not wait behind them. This file performs no I/O.

import { isLimited, type StoredLimits } from '../queue/limits.js';
import type { QueueWorker, QueueWorkers } from '../queue/queue-workers.js';
import type { TaskQueueEntry } from '../stored/records.js';
import { anyWorker, type Offers } from './offers.js';
import type { WorkerLoads } from './worker-loads.js';

/** Every worker receives the open turns. This many with a group can exist, and as many without. */
const openTurnsMax = 64;

export class Vacancies {
  readonly #workers: QueueWorkers;
  /** Only the workers that have any. */
  readonly #countsByWorker = new Map<QueueWorker, number>();
  #openGroupedCount: number;
  #openUngroupedCount: number;

  constructor(workers: QueueWorkers, loads: WorkerLoads, offers: Offers, limits: StoredLimits, nowMs: number) {
    this.#workers = workers;
    let contestedCount = 0;
    for (const worker of workers.turnTakers) {
      const { id, registration } = worker;
      const slotCount = registration?.parallel ?? 0;
      // The claims of a limited queue conflict with each other, so its workers must agree on who is next.
      const isAddressed = !isLimited(limits) && !loads.unresponsive.has(id);
      const freeCount = slotCount - loads.byWorker.get(id) - offers.byWorker.get(id);
      const count = isAddressed ? Math.max(0, freeCount + loads.prefetchCount(id, slotCount, nowMs)) : 0;
      if (count > 0) this.#countsByWorker.set(worker, count);
      // A slot that runs a task without a group is taken again at once, unless a turn is waiting for it.
      contestedCount += Math.max(0, slotCount - loads.groupedByWorker.get(id) - offers.groupedByWorker.get(id) - count);
    }
    const { running = Infinity, starts = Infinity } = limits;
    const openGrouped = offers.groupedByWorker.get(anyWorker);
    const openMax = Math.min(openTurnsMax, contestedCount, running - loads.byGroup.total, starts);
    this.#openGroupedCount = openMax - openGrouped;
    // A worker that runs out of these takes a task of a lower priority from the partitions.
    this.#openUngroupedCount = openTurnsMax - offers.byWorker.get(anyWorker) + openGrouped;
  }

  hasAny(isGrouped: boolean): boolean {
    return this.#countsByWorker.size > 0 || (isGrouped ? this.#openGroupedCount : this.#openUngroupedCount) > 0;
  }

  /** Takes a vacancy for a task. Returns the id of a worker, `anyWorker`, or `undefined` if none fits. */
  take(queueEntry: TaskQueueEntry): string | undefined {
    const candidates = this.#workers.candidatesFor(queueEntry);
    let best: QueueWorker | undefined;
    let bestCount = 0;
    for (const [worker, count] of this.#countsByWorker) {
      if (count > bestCount && (candidates === this.#workers.turnTakers || candidates.includes(worker)))
        [best, bestCount] = [worker, count];
    }
    if (best !== undefined) {
      if (bestCount > 1) this.#countsByWorker.set(best, bestCount - 1);
      else this.#countsByWorker.delete(best);
      return best.id;
    }
    const openCount = queueEntry.group === undefined ? this.#openUngroupedCount-- : this.#openGroupedCount--;
    return openCount > 0 ? anyWorker : undefined;
  }
}
