// The dispatcher's copy of the heads of the backlogs, and the round-robin order of their groups. It leaves out the tasks
// that are offered in a turn. This file performs no I/O.

import type { Entry } from '../../../client/index.js';
import type { ClaimableTask } from '../claiming/ready-partition.js';
import { prefixRangeEnd, type TaskKeys } from '../stored/layout.js';

/** Above this number of ready groups, each leaves the copy after its turn, and the search for groups goes in circles. */
const backlogsMax = 100_000;
/** The groups share this many buffered tasks, within the two bounds below. */
const bufferedTasksMax = 16_384;
const tasksPerBacklogMin = 4;
const tasksPerBacklogMax = 512;
/** A transaction has at most 256 ranges. */
const backlogsPerReadMax = 250;
/** After a page with fewer groups, the search reads only keys, because most of the values would be dropped. */
const groupsPerPageWithValuesMin = 16;

export interface Backlog {
  /** '' for the tasks that have only a priority. */
  readonly group: string;
  /** Its first tasks, in key order and without gaps. */
  readonly tasks: ClaimableTask[];
  /** The store may have more tasks from this key on. */
  unreadFrom: string | undefined;
}

export interface BacklogRead {
  readonly backlog: Backlog;
  readonly range: { readonly start: string; readonly end: string; readonly limit: number };
}

export interface GroupSearch {
  readonly start: string;
  readonly end: string;
  readonly keysOnly: boolean;
}

/** Returns `undefined` for a task to leave out. */
type TaskParser = (entry: Entry) => ClaimableTask | undefined;

export class Backlogs {
  /** The groups in the order of their next turns, without those that wait for their limits. */
  readonly turnOrder = new Set<Backlog>();
  readonly #layout: TaskKeys;
  readonly #backlogsByGroup = new Map<string, Backlog>();
  /** Where the search for groups continues. `undefined` once it has ended. */
  #searchFrom: string | undefined;
  /** A group that has tasks was left out, so the search must begin again. */
  #hasOverflowed = false;
  #searchesKeysOnly = false;

  /** `groups` are those that probably have tasks, in the order of their turns. */
  constructor(layout: TaskKeys, groups: readonly string[]) {
    this.#layout = layout;
    this.#searchFrom = layout.backlogsPrefix;
    for (const group of groups) this.#track(group);
  }

  get(group: string): Backlog | undefined {
    return this.#backlogsByGroup.get(group);
  }

  /** The range in which to look for further groups, if any. */
  get nextSearch(): GroupSearch | undefined {
    if (this.#searchFrom === undefined && this.#hasOverflowed)
      [this.#searchFrom, this.#hasOverflowed] = [this.#layout.backlogsPrefix, false];
    if (this.#searchFrom === undefined || this.#isFull) return undefined;
    const end = prefixRangeEnd(this.#layout.backlogsPrefix);
    return { start: this.#searchFrom, end, keysOnly: this.#searchesKeysOnly };
  }

  /**
   * Adds the first entries of `nextSearch`. Their values save each small group a range of its own, which costs the node
   * far more. The next search skips the rest of the last group.
   */
  addSearchResult(entries: readonly Entry[], hasMore: boolean, parse: TaskParser): void {
    const entriesByGroup = Map.groupBy(entries, ({ keyText }) => this.#layout.groupOfBacklogKey(keyText));
    const lastKey = entries.at(-1)?.keyText ?? '';
    const lastGroup = this.#layout.groupOfBacklogKey(lastKey);
    for (const group of entriesByGroup.keys()) this.#track(group);
    for (const [group, found] of this.#searchesKeysOnly ? [] : entriesByGroup) {
      const [backlog, prefix] = [this.get(group), this.#layout.backlogPrefix(group)];
      if (backlog?.unreadFrom !== prefix) continue;
      const head = found.filter(({ keyText }) => keyText.startsWith(prefix)).slice(0, this.#tasksPerBacklog);
      const isWhole = head.length === found.length && !(hasMore && group === lastGroup);
      if (head.length > 0) this.#append(backlog, head, isWhole, parse);
    }
    this.#searchesKeysOnly = entriesByGroup.size < groupsPerPageWithValuesMin;
    const afterLast = lastKey.includes('\0') ? '\x01' : '\0';
    this.#searchFrom = hasMore ? this.#layout.backlogsPrefix + lastGroup + afterLast : undefined;
  }

  add(task: ClaimableTask): void {
    const backlog = this.#track(this.#layout.groupOfBacklogKey(task.key));
    if (backlog === undefined || (backlog.unreadFrom !== undefined && task.key >= backlog.unreadFrom)) return;
    const { tasks } = backlog;
    const at = tasks.findLastIndex(({ key }) => key <= task.key);
    if (tasks[at]?.key !== task.key) tasks.splice(at + 1, 0, task);
    if (tasks.length > this.#tasksPerBacklog) backlog.unreadFrom = tasks.pop()?.key;
  }

  remove(key: string): void {
    const backlog = this.get(this.#layout.groupOfBacklogKey(key));
    const at = backlog?.tasks.findIndex((task) => task.key === key) ?? -1;
    if (backlog === undefined || at < 0) return;
    backlog.tasks.splice(at, 1);
    this.#forgetIfEmpty(backlog);
  }

  /** Sends a group to the end of the order. */
  endTurn(backlog: Backlog): void {
    if (this.turnOrder.delete(backlog)) this.turnOrder.add(backlog);
    if (this.#isFull && backlog.group !== '') {
      this.#hasOverflowed = true;
      this.#forget(backlog);
    } else this.#forgetIfEmpty(backlog);
  }

  /** Returns a group to the order, because its limits may allow a task again. Without one, returns all. */
  unblock(group?: string): void {
    for (const backlog of group === undefined ? this.#backlogsByGroup.values() : [this.get(group)])
      if (backlog !== undefined && backlog.group !== '') this.turnOrder.add(backlog);
  }

  /** Reads a backlog from its start again. */
  rewind(group: string): void {
    const backlog = this.#track(group);
    if (backlog === undefined) return;
    backlog.tasks.length = 0;
    backlog.unreadFrom = this.#layout.backlogPrefix(group);
  }

  /** The reads for `first`, and for the next groups that are short of tasks. They return at most `tasksMax`. */
  planReads(first: Backlog, tasksMax: number): BacklogRead[] {
    const low = [first];
    let examined = 0;
    for (const backlog of this.turnOrder) {
      if (++examined >= Math.min(backlogsPerReadMax, tasksMax / tasksPerBacklogMin)) break;
      const isLow = backlog.unreadFrom !== undefined && backlog.tasks.length <= this.#tasksPerBacklog / 4;
      if (isLow && backlog !== first) low.push(backlog);
    }
    const limit = Math.min(this.#tasksPerBacklog, Math.ceil(tasksMax / low.length));
    return low.map((backlog) => {
      const prefix = this.#layout.backlogPrefix(backlog.group);
      return { backlog, range: { start: backlog.unreadFrom ?? prefix, end: prefixRangeEnd(prefix), limit } };
    });
  }

  addPage({ backlog, range }: BacklogRead, entries: readonly Entry[], parse: TaskParser): void {
    this.#append(backlog, entries, entries.length < range.limit, parse);
  }

  #append(backlog: Backlog, entries: readonly Entry[], isEnd: boolean, parse: TaskParser): void {
    backlog.tasks.push(...entries.flatMap((entry) => parse(entry) ?? []));
    backlog.unreadFrom = isEnd ? undefined : `${entries.at(-1)?.keyText}\0`;
    this.#forgetIfEmpty(backlog);
  }

  get #isFull(): boolean {
    return this.#backlogsByGroup.size >= backlogsMax;
  }

  get #tasksPerBacklog(): number {
    const share = Math.floor(bufferedTasksMax / this.#backlogsByGroup.size);
    return Math.max(tasksPerBacklogMin, Math.min(share, tasksPerBacklogMax));
  }

  #track(group: string): Backlog | undefined {
    const known = this.get(group);
    if (known !== undefined) return known;
    if (this.#isFull && group !== '') {
      this.#hasOverflowed = true;
      return undefined;
    }
    // Once the search has ended, a group that is not known has no other tasks.
    const isNew = this.#searchFrom === undefined && !this.#hasOverflowed;
    const backlog = { group, tasks: [], unreadFrom: isNew ? undefined : this.#layout.backlogPrefix(group) };
    this.#backlogsByGroup.set(group, backlog);
    this.unblock(group);
    return backlog;
  }

  #forgetIfEmpty(backlog: Backlog): void {
    if (backlog.tasks.length === 0 && backlog.unreadFrom === undefined) this.#forget(backlog);
  }

  #forget(backlog: Backlog): void {
    this.#backlogsByGroup.delete(backlog.group);
    this.turnOrder.delete(backlog);
  }
}
