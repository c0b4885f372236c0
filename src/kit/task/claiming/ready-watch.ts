// Watches the partitions of the ready queue for one worker. While the queue is quiet, it watches all of them, so that
// the worker can step in for another within milliseconds. When their events would cost more than polling, it watches
// only the worker's own.

import type { WatchEvent } from '../../../client/index.js';
import { ownPartitionIndexes } from '../queue/claim-order.js';
import { allPartitionIndexes, queuePartitionCount } from '../stored/layout.js';
import { watchKeys } from '../queue/notifications.js';
import type { QueueWorkers } from '../queue/queue-workers.js';
import type { QueueContext } from '../queue/settings.js';

const rateWindowMs = 1_000;
const busyTasksPerSecondMin = 100;
/** From this rate on, the polls of all workers add less than one request to a task. */
const busyTasksPerSecondPerWorker = 2;
/** A task joins its partition and leaves it. */
const eventsPerTask = 2;

export interface ReadyWatchHost {
  readonly queue: QueueContext;
  readonly workers: QueueWorkers;
  /** Aborts when the worker's session ends. */
  readonly signal: AbortSignal;
  readonly fail: (error: unknown) => void;
}

export interface ReadyWatchListener {
  /** From now on, it reports every change of these partitions. It may have missed earlier ones. */
  readonly onStart: (indexes: readonly number[]) => void;
  readonly onEvent: (event: WatchEvent) => void;
}

export class ReadyWatch {
  readonly #host: ReadyWatchHost;
  readonly #listener: ReadyWatchListener;
  #controller: AbortController | undefined;
  #indexes: readonly number[] = [];
  #windowStartMs = -Infinity;
  #eventCount = 0;

  constructor(host: ReadyWatchHost, listener: ReadyWatchListener) {
    this.#host = host;
    this.#listener = listener;
    host.signal.addEventListener('abort', () => this.#controller?.abort());
  }

  /** Starts the watch, or replaces it if it should cover other partitions. */
  update(needsAllPartitions: boolean): void {
    const { queue, workers } = this.#host;
    const elapsedMs = queue.kv.clock.nowMs() - this.#windowStartMs;
    const isPartial = this.#indexes.length < queuePartitionCount;
    const taskCount = ((this.#eventCount / eventsPerTask) * queuePartitionCount) / Math.max(1, this.#indexes.length);
    const busyRate = Math.max(busyTasksPerSecondMin, workers.rank.count * busyTasksPerSecondPerWorker);
    const isDecidedEarly = isPartial ? needsAllPartitions : taskCount >= (2 * busyRate * rateWindowMs) / 1_000;
    if (elapsedMs < rateWindowMs && !isDecidedEarly) return;
    const isBusy = !needsAllPartitions && (taskCount * 1_000) / elapsedMs >= (isPartial ? busyRate / 4 : busyRate);
    [this.#windowStartMs, this.#eventCount] = [queue.kv.clock.nowMs(), 0];
    const indexes = isBusy ? ownPartitionIndexes(workers.rank) : allPartitionIndexes;
    if (indexes.join() !== this.#indexes.join()) this.#restart(indexes);
  }

  #restart(indexes: readonly number[]): void {
    const { queue, signal, fail } = this.#host;
    const { kv, layout } = queue;
    if (signal.aborted) return;
    this.#controller?.abort();
    this.#controller = new AbortController();
    this.#indexes = indexes;
    const allPartitions = { start: layout.ready, end: layout.backlogsPrefix };
    const wanted = {
      prefixes:
        indexes.length < queuePartitionCount ? indexes.map((at) => layout.partitionPrefix(at)) : [allPartitions],
      hasValues: true,
      onStart: () => this.#listener.onStart(indexes),
      onEvent: (event: WatchEvent) => {
        this.#eventCount++;
        this.#listener.onEvent(event);
      },
    };
    watchKeys(kv, wanted, this.#controller.signal).catch(fail);
  }
}
