// A worker's view of the ready queue, which is split into partitions. It keeps a read position and up to two
// buffered pages for each partition. The position advances only past tasks that have left the partition, so
// reads do not scan the keys that earlier claims deleted.

import { prefixRangeEnd, queuePartitionCount, revisionStampDigits } from './layout.js';
import { parseQueueEntry, type TaskQueueEntry } from './records.js';
import type { QueueContext } from './settings.js';

const pageSize = 64;
/** With this many buffered tasks behind its first, an ordering key is busy. */
const busyOrderingKeyBacklogMin = 8;

interface QueuePartition {
  readonly prefix: string;
  /** The first key that has not been read. */
  nextReadKey: string;
  bufferedTasks: ReadyTask[];
  /** The partition may have entries from `nextReadKey` on. */
  mayHaveMore: boolean;
  /** The first key that was passed over because its task is left to other workers. */
  firstSkippedKey?: string | undefined;
}

/** A task, and the key from which a claim takes it. */
export interface ClaimableTask {
  readonly key: string;
  readonly queueEntry: TaskQueueEntry;
  readonly partition?: QueuePartition;
}

/** A ready task. */
export interface ReadyTask extends ClaimableTask {
  readonly revisionStamp: string;
  readonly partition: QueuePartition;
}

export const allPartitionIndexes: readonly number[] = Array.from({ length: queuePartitionCount }, (_, index) => index);

/** Whether claiming the task means taking its ordering key, or waiting for it. */
export function needsOrderingKey(queueEntry: TaskQueueEntry): queueEntry is TaskQueueEntry & { readonly key: string } {
  return queueEntry.key !== undefined && queueEntry.holdsKey !== true;
}

export class ReadyQueuePartitions {
  readonly #queue: QueueContext;
  readonly #reportError: (error: unknown) => void;
  readonly #acceptsQueueEntry: (queueEntry: TaskQueueEntry) => boolean;
  readonly #partitions: readonly QueuePartition[];

  constructor(
    queue: QueueContext,
    reportError: (error: unknown) => void,
    acceptsQueueEntry: (queueEntry: TaskQueueEntry) => boolean,
  ) {
    this.#acceptsQueueEntry = acceptsQueueEntry;
    this.#queue = queue;
    this.#reportError = reportError;
    this.#partitions = allPartitionIndexes.map((index) => {
      const prefix = queue.layout.partitionPrefix(index);
      return { prefix, nextReadKey: prefix, bufferedTasks: [], mayHaveMore: true };
    });
  }

  /** Notes that a key was added to a partition or, without a key, that any may have been. */
  onTaskAdded(key?: string): void {
    for (const partition of this.#partitions) {
      if (key === undefined || (key.startsWith(partition.prefix) && key >= partition.nextReadKey))
        partition.mayHaveMore = true;
    }
  }

  mayHaveWork(indexes: readonly number[]): boolean {
    return this.#partitionsAt(indexes).some(
      ({ bufferedTasks, mayHaveMore }) => bufferedTasks.length > 0 || mayHaveMore,
    );
  }

  /**
   * Reads the next page of each given partition whose buffer is empty. Partitions that will be empty soon are read in the
   * same round trip.
   */
  async refill(indexes: readonly number[]): Promise<void> {
    const low = this.#partitionsAt(indexes).filter(
      ({ bufferedTasks, mayHaveMore }) => bufferedTasks.length < pageSize && mayHaveMore,
    );
    if (!low.some(({ bufferedTasks }) => bufferedTasks.length === 0)) return;
    for (const read of await Promise.allSettled(low.map((partition) => this.#readPartition(partition)))) {
      if (read.status === 'rejected') throw read.reason;
    }
  }

  /**
   * The oldest buffered entries that can be claimed at once. The compares of a transaction do not see its own
   * writes, so only the first entry of each ordering key is taken. The same holds for each task: one that
   * another worker has claimed and given back can be buffered twice.
   */
  peek(indexes: readonly number[], countMax: number): ReadyTask[] {
    const heads = this.#partitionsAt(indexes).map(({ bufferedTasks }) => ({ buffer: bufferedTasks, position: 0 }));
    const [batch, keys]: [ReadyTask[], Set<string>] = [[], new Set()];
    const ids = new Set<string>();
    while (batch.length < countMax) {
      const entry = takeOldest(heads);
      if (entry === undefined) break;
      if (needsOrderingKey(entry.queueEntry)) {
        if (keys.has(entry.queueEntry.key)) continue;
        keys.add(entry.queueEntry.key);
      }
      if (ids.has(entry.queueEntry.id)) continue;
      ids.add(entry.queueEntry.id);
      batch.push(entry);
    }
    return batch;
  }

  /** The buffered entries that wait behind `entry` for its ordering key, if that key is busy. */
  tasksQueuedBehind({ key, queueEntry, partition }: ClaimableTask): ReadyTask[] {
    if (partition === undefined || !needsOrderingKey(queueEntry)) return [];
    const later = partition.bufferedTasks.filter(
      (other) => other.queueEntry.key === queueEntry.key && needsOrderingKey(other.queueEntry) && other.key > key,
    );
    return later.length < busyOrderingKeyBacklogMin ? [] : later;
  }

  /** Forgets an entry that has left its partition. */
  remove({ key, partition }: ClaimableTask): void {
    const at = partition?.bufferedTasks.findIndex((entry) => entry.key === key) ?? -1;
    if (at >= 0) partition?.bufferedTasks.splice(at, 1);
  }

  /** Reads the entries again that were passed over. It must not be called during a read or a claim. */
  rewindToSkippedTasks(): void {
    for (const partition of this.#partitions) {
      if (partition.firstSkippedKey === undefined) continue;
      const first = partition.bufferedTasks[0]?.key ?? partition.nextReadKey;
      partition.nextReadKey = first < partition.firstSkippedKey ? first : partition.firstSkippedKey;
      partition.bufferedTasks = [];
      partition.mayHaveMore = true;
      partition.firstSkippedKey = undefined;
    }
  }

  /** Drops the buffer of an entry's partition because another worker takes from it, and reads that part again. */
  rereadPartition({ partition }: ClaimableTask): void {
    if (partition === undefined) return;
    const [first] = partition.bufferedTasks;
    if (first === undefined) return;
    partition.nextReadKey = first.key;
    partition.bufferedTasks = [];
    partition.mayHaveMore = true;
  }

  #partitionsAt(indexes: readonly number[]): QueuePartition[] {
    return this.#partitions.filter((_, index) => indexes.includes(index));
  }

  async #readPartition(partition: QueuePartition): Promise<void> {
    partition.mayHaveMore = false;
    const range = this.#queue.kv.range({
      start: partition.nextReadKey,
      end: prefixRangeEnd(partition.prefix),
      limit: pageSize,
    });
    const entries = await range.all().catch((error: unknown) => {
      partition.mayHaveMore = true;
      throw error;
    });
    partition.mayHaveMore ||= entries.length === pageSize;
    // A key that is not a task may sort after the keys of future tasks. The read position therefore stops at
    // the last valid entry, so that those tasks are not skipped.
    let last = entries.length === pageSize ? entries.at(-1)?.keyText : undefined;
    for (const entry of entries) {
      const key = entry.keyText;
      try {
        const queueEntry = parseQueueEntry(entry);
        if (this.#acceptsQueueEntry(queueEntry))
          partition.bufferedTasks.push({ key, revisionStamp: key.slice(-revisionStampDigits), queueEntry, partition });
        else partition.firstSkippedKey ??= key;
        last = key;
      } catch (error) {
        this.#reportError(error);
      }
    }
    if (last !== undefined) partition.nextReadKey = `${last}\0`;
  }
}

/**
 * One step of merging the partitions' buffers in commit order (by `revisionStamp`). Returns the oldest next entry of any
 * buffer, and advances that buffer's `position`.
 */
function takeOldest(
  heads: readonly { readonly buffer: readonly ReadyTask[]; position: number }[],
): ReadyTask | undefined {
  let [oldest, source]: [ReadyTask?, { position: number }?] = [];
  for (const head of heads) {
    const entry = head.buffer[head.position];
    if (entry === undefined || (oldest !== undefined && oldest.revisionStamp < entry.revisionStamp)) continue;
    oldest = entry;
    source = head;
  }
  if (source !== undefined) source.position++;
  return oldest;
}
