// A worker's copy of the head of one partition of the ready queue. The copy has no gaps, which keeps the tasks of an
// ordering key in order, but it may hold tasks that have left. The read position follows the copy, so reads do not
// scan the keys that earlier claims deleted. This file performs no I/O.

import type { Entry } from '../../../client/index.js';
import { extractStamp, stampRevision } from '../../common/stamps.js';
import { backlogOf, firstStampOfRevision, prefixRangeEnd } from '../stored/layout.js';
import type { TaskQueueEntry } from '../stored/records.js';

const pageSize = 64;
/** What a poll finds is soon out of date, so its pages start small. */
const pollPageSize = 4;

/** A task, and the key from which a claim takes it. */
export interface ClaimableTask {
  readonly key: string;
  readonly queueEntry: TaskQueueEntry;
  /** The turn that allows the claim of a task in a backlog. */
  readonly turn?: TaskTurn | undefined;
}

export interface TaskTurn {
  readonly key: string;
  /** Any worker may take it. */
  readonly isOpen: boolean;
  /** It names no other task, so the claim deletes it. */
  readonly isSingle: boolean;
  /** The `modRevision` of the group's own limits that the dispatcher has followed. */
  readonly limitsRevision: number;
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

/** Whether a task is only passing through its partition. It is not claimed from there, but moved to its backlog. */
export function isInTransit({ queueEntry, turn }: ClaimableTask): boolean {
  return turn === undefined && backlogOf(queueEntry) !== undefined;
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
  /** While it is polled: the tasks up to this revision have waited long enough for their own workers. */
  #overdueRevision = 0;

  constructor(prefix: string) {
    this.#prefix = this.#nextReadKey = prefix;
  }

  get needsRead(): boolean {
    return this.tasks.length === 0 && this.isLow;
  }

  /** Whether it is worth reading along with another partition. */
  get isLow(): boolean {
    if (this.#unreadSinceMs === undefined) return false;
    if (this.isWatched) return this.tasks.length < pageSize;
    return this.tasks.length === 0 && this.#nextReadKey < this.#keyAfter(this.#overdueRevision);
  }

  get nextRead(): PartitionRead {
    const end = this.isWatched ? prefixRangeEnd(this.#prefix) : this.#keyAfter(this.#overdueRevision);
    return { start: this.#nextReadKey, end, limit: this.#readLimit };
  }

  /** Adds the result of `nextRead`, which shows the store at `revision`. */
  addPage(
    entries: readonly Entry[],
    revision: number,
    parse: (entry: Entry, seenAtMs: number) => ParsedReadyTask,
  ): void {
    const seenAtMs = this.isWatched ? (this.#unreadSinceMs ?? 0) : -Infinity;
    for (const entry of entries) this.#add(entry.keyText, parse(entry, seenAtMs));
    // A key that is not a task may sort after the keys of future tasks, so the position never passes those.
    const end = this.#keyAfter(this.isWatched ? revision : this.#overdueRevision);
    const afterLast = `${entries.at(-1)?.keyText}\0`;
    const hasMore = entries.length === this.#readLimit && afterLast < end;
    this.#nextReadKey = hasMore ? afterLast : end;
    if (!hasMore) this.#unreadSinceMs = undefined;
    this.#readLimit = this.isWatched ? pageSize : Math.min(2 * this.#readLimit, pageSize);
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

  /**
   * The first tasks that `isWanted` accepts. Only the first task of each ordering key is considered: no other may
   * overtake it, and the compares of a transaction do not see its own writes.
   */
  peek(countMax: number, isWanted: (task: ReadyTask) => boolean): ReadyTask[] {
    const wanted: ReadyTask[] = [];
    const orderingKeys = new Set<string>();
    for (const task of this.tasks) {
      if (needsOrderingKey(task.queueEntry)) {
        if (orderingKeys.has(task.queueEntry.key)) continue;
        orderingKeys.add(task.queueEntry.key);
      }
      if (isWanted(task) && wanted.push(task) >= countMax) break;
    }
    return wanted;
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

  beginPoll(nowMs: number, overdueRevision: number): void {
    this.rewind(nowMs);
    [this.#readLimit, this.#overdueRevision] = [pollPageSize, overdueRevision];
  }

  /** Leaves a partition that is not watched to the other workers. */
  ignoreUntilNextPoll(): void {
    this.rewind(0);
    this.#unreadSinceMs = undefined;
  }

  /** The position after the tasks up to `revision`, unless the read position is beyond it. */
  #keyAfter(revision: number): string {
    const key = this.#prefix + firstStampOfRevision(revision + 1);
    return key > this.#nextReadKey ? key : this.#nextReadKey;
  }

  #add(key: string, task: ParsedReadyTask): void {
    if (typeof task === 'object') this.tasks.push(task);
    else if (task === 'declined' && key <= (this.#firstDeclinedKey ?? key)) this.#firstDeclinedKey = key;
  }
}
