// The dispatcher's view of what the workers run, from the keys in run/ and overdue/. This file performs no I/O.

import type { Entry } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import type { QueueWorker } from '../queue/queue-workers.js';
import { Tally } from './tally.js';

interface Handler {
  readonly worker: string;
  readonly group: string | undefined;
  readonly sinceMs: number;
}

/** A worker whose tasks take fewer round trips than this would spend much of its time waiting for turns. */
const quickRoundTripsMax = 5;
const quickMsMin = 5;
/** One round of slots is being claimed while the next is being offered. */
const roundsAheadMax = 2;

export class WorkerLoads {
  readonly byWorker = new Tally();
  /** These two count only the tasks that have a group. */
  readonly groupedByWorker = new Tally();
  readonly byGroup = new Tally();
  /** The workers that have let a turn expire, and have claimed nothing since. */
  readonly unresponsive = new Set<string>();
  /** A moving average of the duration of the dispatcher's commits. */
  roundTripMs = 0;
  readonly #handlersByKey = new Map<string, Handler>();
  /** How many quick tasks a worker has finished in a row, and when the last one. */
  readonly #streaksByWorker = new Map<string, { readonly count: number; readonly lastMs: number }>();

  /** Returns the group of the handler that has begun or ended. */
  onChange(key: string, entry: Entry | undefined, nowMs: number): string | undefined {
    const ended = this.#handlersByKey.get(key);
    if (ended !== undefined) {
      this.#handlersByKey.delete(key);
      this.#count(ended, -1);
      const count = (this.#streaksByWorker.get(ended.worker)?.count ?? 0) + 1;
      if (nowMs - ended.sinceMs > this.#quickMs) this.#streaksByWorker.delete(ended.worker);
      else this.#streaksByWorker.set(ended.worker, { count, lastMs: nowMs });
    }
    const begun = entry && tryParseRecord<Omit<Handler, 'sinceMs'>>(entry.value, { worker: 'string' });
    if (begun === undefined) return ended?.group;
    const handler = { worker: begun.worker, group: begun.group, sinceMs: nowMs };
    this.#handlersByKey.set(key, handler);
    this.#count(handler, 1);
    this.unresponsive.delete(handler.worker);
    return handler.group;
  }

  /** How many tasks a worker may be offered beyond its free slots. */
  prefetchCount(workerId: string, slotCount: number, nowMs: number): number {
    const streak = this.#streaksByWorker.get(workerId);
    if (streak === undefined || nowMs - streak.lastMs > this.#quickMs) return 0;
    return Math.min(streak.count, roundsAheadMax * slotCount);
  }

  forgetAllBut(workers: readonly QueueWorker[]): void {
    const ids = new Set(workers.map(({ id }) => id));
    for (const known of [this.unresponsive, this.#streaksByWorker])
      for (const id of known.keys()) if (!ids.has(id)) known.delete(id);
  }

  get #quickMs(): number {
    return Math.max(quickMsMin, quickRoundTripsMax * this.roundTripMs);
  }

  #count({ worker, group }: Handler, change: number): void {
    this.byWorker.add(worker, change);
    if (group === undefined) return;
    this.groupedByWorker.add(worker, change);
    this.byGroup.add(group, change);
  }
}
