// The live workers of a queue, as one of them sees them. Their registrations decide which partitions this worker
// prefers, which worker runs the timers, and whether a task that one worker cannot run is left to another.

import type { Kvorum } from '../../client/index.js';
import { tryParseRecord } from '../common/json-record.js';
import type { TaskKeys } from './layout.js';
import { isLegacyWorker } from './older-workers.js';
import type { TaskQueueEntry } from './records.js';

/** The value of w/<id>. */
export interface WorkerRegistration {
  readonly format: number;
  readonly code: number;
  readonly keepMs: number;
  /** It finishes its tasks and claims no more. */
  readonly isClosing?: boolean | undefined;
}

export interface QueueWorker {
  readonly id: string;
  /** `undefined` for a worker of 0.2.0, which registers with an empty value. */
  readonly registration: WorkerRegistration | undefined;
}

/** The most workers that a queue entry lists as unable to run its task. */
const decliningWorkersMax = 64;

export async function readWorkers(kv: Pick<Kvorum, 'range'>, layout: TaskKeys): Promise<QueueWorker[]> {
  return (await kv.range({ prefix: layout.workers }).all()).map(({ keyText, value }) => ({
    id: keyText.slice(layout.workers.length),
    registration: tryParseRecord(value, { format: 'number', code: 'number', keepMs: 'number' }),
  }));
}

export function longestKeepMs(workers: readonly QueueWorker[]): number | undefined {
  const longest = workers.reduce((ms, { registration }) => Math.max(ms, registration?.keepMs ?? 0), 0);
  return longest === 0 ? undefined : longest;
}

export class QueueWorkers {
  readonly ownId: string;
  readonly #ownCodeVersion: number;
  #lowestCodeVersion = 1;
  #all: readonly QueueWorker[] = [];
  /** Those that claim tasks. */
  #claimingWorkers: readonly QueueWorker[] = [];

  constructor(ownId: string, ownCodeVersion: number) {
    this.ownId = ownId;
    this.#ownCodeVersion = ownCodeVersion;
  }

  update(workers: readonly QueueWorker[]): void {
    this.#all = workers;
    this.#claimingWorkers = workers.filter(({ registration }) => registration?.isClosing !== true);
    const codes = this.#claimingWorkers.map(({ registration }) => registration?.code ?? 1);
    this.#lowestCodeVersion = codes.reduce((a, b) => Math.min(a, b), this.#ownCodeVersion);
  }

  /** This worker's position among those that claim tasks, and their number. */
  get rank(): readonly [rank: number, workers: number] {
    const rank = this.#claimingWorkers.findIndex(({ id }) => id === this.ownId);
    return rank < 0 ? [0, 1] : [rank, this.#claimingWorkers.length];
  }

  /**
   * Whether this worker makes delayed tasks ready and deletes expired records; two at once would only waste
   * work. Workers of 0.2.0 are not relied on for it, because they go by their own clocks.
   */
  get runsTimers(): boolean {
    return this.#all.find((worker) => !isLegacyWorker(worker))?.id === this.ownId;
  }

  get hasLegacyWorker(): boolean {
    return this.#all.some(isLegacyWorker);
  }

  get lowestCodeVersion(): number {
    return this.#lowestCodeVersion;
  }

  get keepMs(): number | undefined {
    return longestKeepMs(this.#all);
  }

  /**
   * Whether this worker should claim a task. It tries again one that it has declined only when every other
   * worker has declined it too. A task that a worker passes over has been claimed before, so it holds its
   * ordering key and cannot be overtaken.
   */
  acceptsQueueEntry({ code = 1, declinedBy }: TaskQueueEntry): boolean {
    if (code > this.#ownCodeVersion) return false;
    return declinedBy?.includes(this.ownId) !== true || !this.#hasEligibleWorker(code, declinedBy);
  }

  /** Returns the queue entry's new `declinedBy`, and whether another worker should try the task at once. */
  decline({ code = 1, declinedBy = [] }: TaskQueueEntry): { declinedBy: string[]; hasOtherEligibleWorker: boolean } {
    const others = declinedBy.filter((id) => id !== this.ownId && this.#all.some((live) => live.id === id));
    const all = [...others, this.ownId];
    const hasOtherEligibleWorker = all.length <= decliningWorkersMax && this.#hasEligibleWorker(code, all);
    return { declinedBy: all.slice(-decliningWorkersMax), hasOtherEligibleWorker };
  }

  #hasEligibleWorker(code: number, declinedBy: readonly string[]): boolean {
    return this.#claimingWorkers.some(
      ({ id, registration }) => (registration?.code ?? 1) >= code && !declinedBy.includes(id),
    );
  }
}
