// A worker's copy of the head of one partition of the ready queue. The copy has no gaps, which keeps the tasks of an
// ordering key in order, but it may hold tasks that have left. The read position follows the copy, so reads do not
// scan the keys that earlier claims deleted. This file performs no I/O.

import type { Entry } from '../../client/index.js';
import { extractStamp, stampRevision } from '../common/stamps.js';
import { firstStampOfRevision, prefixRangeEnd } from './layout.js';
import type { TaskQueueEntry } from './records.js';

const pageSize = 64;
/** A poll usually finds only tasks that another worker is about to claim. */
const pollPageSize = 4;

/** A task, and the key from which a claim takes it. */
export interface ClaimableTask {
  readonly key: string;
  readonly queueEntry: TaskQueueEntry;
}

export interface ReadyTask extends ClaimableTask {
  readonly revisionStamp: string;
  readonly hash: number;
  /** The monotonic time from which this worker's delay counts. */
  readonly seenAtMs: number;
}

/** `declined`: the task is left to the workers that are live now. `undefined`: this worker can never claim it. */
export type ParsedReadyTask = ReadyTask | 'declined' | undefined;

export interface PartitionRead {
  readonly start: string;
  readonly end: string;
  readonly limit: number;
}

/** Whether claiming the task means taking its ordering key, or waiting for it. */
export function needsOrderingKey(queueEntry: TaskQueueEntry): queueEntry is TaskQueueEntry & { readonly key: string } {
  return queueEntry.key !== undefined && queueEntry.holdsKey !== true;
}

/** Whether a key of a partition was written with the stamp of an earlier revision. */
export function isRestoredKey(key: string, revision: number): boolean {
  return stampRevision(extractStamp(key)) < revision;
}

export class ReadyPartition {
  /** Up to two pages, in key order. */
  tasks: ReadyTask[] = [];
  /** Whether the worker's watch covers the partition. Otherwise it is polled. */
  isWatched = true;
  readonly #prefix: string;
  /** The first key that has not been read. */
  #nextReadKey: string;
  /** Since when the partition may have entries from `nextReadKey` on. */
  #unreadSinceMs: number | undefined;
  #firstDeclinedKey: string | undefined;
  #readLimit = pageSize;
  #lastReadRevision = 0;
  /** The tasks up to this revision were there before the last poll, so their own workers are not keeping up. */
  #overdueRevision = 0;

  constructor(prefix: string) {
    this.#prefix = this.#nextReadKey = prefix;
  }

  get needsRead(): boolean {
    return this.#unreadSinceMs !== undefined && this.tasks.length === 0;
  }

  /** Whether it is worth reading along with another partition. */
  get isLow(): boolean {
    return this.#unreadSinceMs !== undefined && this.tasks.length < (this.isWatched ? pageSize : 1);
  }

  get nextRead(): PartitionRead {
    return { start: this.#nextReadKey, end: prefixRangeEnd(this.#prefix), limit: this.#readLimit };
  }

  /** Adds the result of `nextRead`, which shows the store at `revision`. */
  addPage(
    entries: readonly Entry[],
    revision: number,
    parse: (entry: Entry, seenAtMs: number) => ParsedReadyTask,
  ): void {
    for (const entry of entries) {
      const polledAtMs = entry.modRevision <= this.#overdueRevision ? -Infinity : Infinity;
      this.#add(entry.keyText, parse(entry, this.isWatched ? (this.#unreadSinceMs ?? 0) : polledAtMs));
    }
    // A key that is not a task may sort after the keys of future tasks, so the position never passes those.
    const [afterLast, future] = [`${entries.at(-1)?.keyText}\0`, this.#prefix + firstStampOfRevision(revision + 1)];
    const hasMore = entries.length === this.#readLimit && afterLast < future;
    this.#nextReadKey = hasMore ? afterLast : future;
    if (!hasMore) this.#unreadSinceMs = undefined;
    [this.#readLimit, this.#lastReadRevision] = [pageSize, revision];
  }

  onPut(key: string, revision: number, task: ParsedReadyTask, nowMs: number): void {
    if (isRestoredKey(key, revision)) return this.rewind(nowMs, key);
    if (key < this.#nextReadKey || this.#unreadSinceMs !== undefined) return;
    if (this.tasks.length >= 2 * pageSize || stampRevision(extractStamp(key)) !== revision) {
      this.#unreadSinceMs = nowMs;
    } else {
      this.#add(key, task);
      this.#nextReadKey = `${key}\0`;
    }
  }

  /** Forgets a task that has left. Returns whether the copy had it. */
  remove(key: string): boolean {
    const at = this.tasks.findIndex((task) => task.key >= key);
    return this.tasks[at]?.key === key && this.tasks.splice(at, 1).length > 0;
  }

  /** Drops the copy. The next read starts at its first task, or at `fromKey` if that is earlier. */
  rewind(nowMs: number, fromKey = this.#nextReadKey): void {
    const first = this.tasks[0]?.key ?? this.#nextReadKey;
    this.#nextReadKey = [first, fromKey, this.#nextReadKey].reduce((a, b) => (a < b ? a : b));
    this.tasks = [];
    this.#unreadSinceMs = nowMs;
  }

  rewindToStart(nowMs: number): void {
    this.rewind(nowMs, this.#prefix);
  }

  rewindToDeclinedTasks(nowMs: number): void {
    if (this.#firstDeclinedKey !== undefined) this.rewind(nowMs, this.#firstDeclinedKey);
    this.#firstDeclinedKey = undefined;
  }

  beginPoll(nowMs: number): void {
    this.rewind(nowMs);
    [this.#readLimit, this.#overdueRevision] = [pollPageSize, this.#lastReadRevision];
  }

  /** Leaves a partition that is not watched to the other workers. */
  ignoreUntilNextPoll(): void {
    this.rewind(0);
    this.#unreadSinceMs = undefined;
  }

  #add(key: string, task: ParsedReadyTask): void {
    if (typeof task === 'object') this.tasks.push(task);
    else if (task === 'declined' && key <= (this.#firstDeclinedKey ?? key)) this.#firstDeclinedKey = key;
  }
}
