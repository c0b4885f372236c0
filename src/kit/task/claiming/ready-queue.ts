// A worker's view of the ready queue. It keeps the heads of the partitions up to date by reads and by a watch, and
// lists their tasks in the order in which they should run.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, WatchEvent } from '../../../client/index.js';
import { extractStamp } from '../../common/stamps.js';
import { isUnclaimed } from '../stored/first-run.js';
import { allPartitionIndexes, hashTask } from '../stored/layout.js';
import {
  needsOrderingKey,
  ReadyPartition,
  type ClaimableTask,
  type ParsedReadyTask,
  type ReadyTask,
} from './ready-partition.js';
import { ReadyWatch, type ReadyWatchHost } from './ready-watch.js';
import { parseQueueEntry } from '../stored/records.js';

/** A poll costs the node a scan of each partition. The jitter keeps workers from finding a task at the same time. */
const pollIntervalMsMin = 1_000;
const pollJitterMs = 500;
/** A poll leaves younger tasks to their own workers. */
const overdueAfterMs = 400;
/** With this many buffered tasks behind its first, an ordering key is busy. */
const busyOrderingKeyBacklogMin = 8;
/** Further successors run when they reach the head of their partition. */
const successorsMax = 1_024;
/** If more events arrive during one read, the partitions are read again instead. */
const postponedUpdatesMax = 20_000;

export interface ReadyQueueHost extends ReadyWatchHost {
  readonly reportError: (error: unknown) => void;
  readonly onChange: () => void;
}

export class ReadyQueue {
  /** The watch has started, so no task can be missed between a read and the next event. */
  isWatching = false;
  /** Infinity while all partitions are watched. */
  nextPollAtMs = Infinity;
  readonly #host: ReadyQueueHost;
  readonly #watch: ReadyWatch;
  readonly #partitions: readonly ReadyPartition[];
  /**
   * The tasks that were handed an ordering key, by their keys in the store. They lie at the end of their partitions, but
   * have been through the queue once already, so they alternate with the tasks at its head.
   */
  readonly #successors = new Map<string, ReadyTask>();
  #isSuccessorNext = true;
  /** The last revision that was seen at least `overdueAfterMs` before the next poll. */
  #overdueRevision = 0;
  /** During a read: the updates that must be applied after its result. */
  #postponedUpdates: (() => void)[] | undefined;

  constructor(host: ReadyQueueHost) {
    this.#host = host;
    this.#partitions = allPartitionIndexes.map((index) => new ReadyPartition(host.queue.layout.partitionPrefix(index)));
    this.#watch = new ReadyWatch(host, {
      onStart: (indexes) => this.#update(() => this.#onWatchStart(indexes)),
      onEvent: (event) => {
        if ((this.#postponedUpdates?.length ?? 0) < postponedUpdatesMax) this.#update(() => this.#onEvent(event));
      },
    });
  }

  get mayHaveTasks(): boolean {
    return this.#successors.size > 0 || this.#partitions.some(({ tasks, needsRead }) => tasks.length > 0 || needsRead);
  }

  updateWatch(needsAllPartitions: boolean): void {
    this.#watch.update(needsAllPartitions);
  }

  /** Reads every partition from its start again. */
  rewind(): void {
    this.#update(() => this.#partitions.forEach((partition) => partition.rewindToStart(this.#nowMs)));
  }

  onWorkersChanged(): void {
    this.#update(() => this.#partitions.forEach((partition) => partition.rewindToDeclinedTasks(this.#nowMs)));
  }

  needsRead(): boolean {
    return this.#partitions.some(({ needsRead }) => needsRead) || this.#nowMs >= this.nextPollAtMs;
  }

  /** Reads the next page of each partition that is short of tasks, in one request. */
  async read(): Promise<void> {
    if (this.#nowMs >= this.nextPollAtMs) {
      for (const partition of this.#partitions)
        if (!partition.isWatched) partition.beginPoll(this.#nowMs, this.#overdueRevision);
      this.nextPollAtMs = this.#drawPollTimeMs();
    }
    const updates: (() => void)[] = (this.#postponedUpdates = []);
    try {
      await this.#readPages(this.#partitions.filter(({ isLow }) => isLow));
    } finally {
      this.#postponedUpdates = undefined;
      for (const update of updates) update();
      if (updates.length >= postponedUpdatesMax)
        for (const partition of this.#partitions) partition.rewind(this.#nowMs);
    }
  }

  /**
   * The next tasks that `isWanted` accepts and that can be claimed at once. A task that another worker has claimed and
   * given back can be buffered twice, and is returned once.
   */
  peek(countMax: number, isWanted: (task: ReadyTask) => boolean): ReadyTask[] {
    const isHeadWanted = (task: ReadyTask): boolean => !this.#successors.has(task.key) && isWanted(task);
    const heads = this.#partitions
      .filter(({ tasks }) => tasks.length > 0)
      .map((partition) => ({ tasks: partition.peek(countMax, isHeadWanted), position: 0 }));
    const successors = [...this.#successors.values()].filter(isWanted);
    const tasksById = new Map<string, ReadyTask>();
    for (let isSuccessorNext = this.#isSuccessorNext; tasksById.size < countMax; isSuccessorNext = !isSuccessorNext) {
      const task = isSuccessorNext
        ? (successors.shift() ?? takeOldest(heads))
        : (takeOldest(heads) ?? successors.shift());
      if (task === undefined) break;
      if (!tasksById.has(task.queueEntry.id)) tasksById.set(task.queueEntry.id, task);
    }
    return [...tasksById.values()];
  }

  /** For each task of one transaction, the buffered tasks that wait behind it for its ordering key, if that key is busy. */
  tasksQueuedBehind(batch: readonly ClaimableTask[]): ReadyTask[][] {
    const ids = new Set(batch.map(({ queueEntry }) => queueEntry.id));
    return batch.map(({ key, queueEntry }) => {
      if (!needsOrderingKey(queueEntry)) return [];
      const later: ReadyTask[] = [];
      for (const other of this.#partitionOf(key)?.tasks ?? []) {
        if (other.queueEntry.key !== queueEntry.key || !needsOrderingKey(other.queueEntry) || other.key <= key)
          continue;
        // The transaction cannot write the locator of a task twice.
        if (ids.has(other.queueEntry.id)) break;
        ids.add(other.queueEntry.id);
        later.push(other);
      }
      return later.length < busyOrderingKeyBacklogMin ? [] : later;
    });
  }

  /** Forgets a task that has left its partition. */
  remove(key: string): void {
    if (this.#partitionOf(key)?.remove(key) === true) this.#isSuccessorNext = true;
    if (this.#successors.delete(key)) this.#isSuccessorNext = false;
  }

  /** Another worker takes from this task's partition. */
  onRaceLost({ key }: ClaimableTask): void {
    const partition = this.#partitionOf(key);
    if (partition?.isWatched === false) partition.ignoreUntilNextPoll();
    // It is not known which of the tasks of its ordering key has left, and the watch may lag.
    else if (partition?.tasks.some((task) => task.key === key) === true) partition.rewind(this.#nowMs);
  }

  get #nowMs(): number {
    return this.#host.queue.kv.clock.nowMs();
  }

  #drawPollTimeMs(): number {
    return this.#nowMs + pollIntervalMsMin + pollJitterMs * this.#host.queue.kv.clock.random();
  }

  #update(apply: () => void): void {
    if (this.#postponedUpdates === undefined) apply();
    else this.#postponedUpdates.push(apply);
    this.#host.onChange();
  }

  #onWatchStart(indexes: readonly number[]): void {
    this.isWatching = true;
    this.nextPollAtMs =
      indexes.length < this.#partitions.length ? Math.min(this.nextPollAtMs, this.#drawPollTimeMs()) : Infinity;
    for (const [index, partition] of this.#partitions.entries()) {
      partition.isWatched = indexes.includes(index);
      if (partition.isWatched) partition.rewind(this.#nowMs);
      else partition.ignoreUntilNextPoll();
    }
  }

  #onEvent({ keyText, entry, revision }: WatchEvent): void {
    const nowMs = this.#nowMs;
    if (nowMs <= this.nextPollAtMs - overdueAfterMs) this.#overdueRevision = revision;
    if (entry === undefined) this.remove(keyText);
    else this.#partitionOf(keyText)?.onPut(keyText, revision, this.#parse(entry, nowMs), nowMs);
  }

  #partitionOf(key: string): ReadyPartition | undefined {
    const { ready } = this.#host.queue.layout;
    const isInPartition = key.startsWith(ready) && key[ready.length + 1] === '/';
    return isInPartition ? this.#partitions['0123456789abcdef'.indexOf(key.charAt(ready.length))] : undefined;
  }

  /** Also notes the task if it is a successor. */
  readonly #parse = (entry: Entry, seenAtMs: number): ParsedReadyTask => {
    const { queue, workers, reportError } = this.#host;
    try {
      const [key, queueEntry] = [entry.keyText, parseQueueEntry(entry)];
      if ((queueEntry.code ?? 1) > queue.codeVersion) return undefined;
      if (!workers.acceptsQueueEntry(queueEntry)) return 'declined';
      const task = { key, queueEntry, revisionStamp: extractStamp(key), hash: hashTask(queueEntry), seenAtMs };
      const isSuccessor = queueEntry.holdsKey === true && isUnclaimed(queueEntry);
      if (isSuccessor && this.#successors.size < successorsMax && this.#partitionOf(key)?.isWatched === true)
        this.#successors.set(key, task);
      return task;
    } catch (error) {
      reportError(error);
      return undefined;
    }
  };

  async #readPages(partitions: readonly ReadyPartition[]): Promise<void> {
    const { kv, layout } = this.#host.queue;
    if (partitions.length === 0) return;
    try {
      const { results, revision } = await kv.txn({ success: partitions.map(({ nextRead }) => ({ range: nextRead })) });
      partitions.forEach((partition, at) => partition.addPage(results[at]?.entries ?? [], revision, this.#parse));
    } catch (error) {
      if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
      // Unlike a transaction, a range has no limit on its size.
      const { revision } = await kv.getWithRevision(layout.ready);
      for (const partition of partitions)
        partition.addPage(await kv.range({ ...partition.nextRead, revision }).all(), revision, this.#parse);
    }
  }
}

/**
 * One step of merging the partitions in commit order (by `revisionStamp`). Returns the oldest next task of any of them,
 * and advances that partition's `position`.
 */
function takeOldest(
  heads: readonly { readonly tasks: readonly ReadyTask[]; position: number }[],
): ReadyTask | undefined {
  let oldest: ReadyTask | undefined;
  let source: { position: number } | undefined;
  for (const head of heads) {
    const task = head.tasks[head.position];
    if (task === undefined || (oldest !== undefined && oldest.revisionStamp < task.revisionStamp)) continue;
    oldest = task;
    source = head;
  }
  if (source !== undefined) source.position++;
  return oldest;
}
