// A worker's copy of the turns that it may take: its own, and those that are open to all. It merges their tasks with
// those of the partitions. This file performs no I/O.

import type { Entry, RangeSelection } from '../../../client/index.js';
import type { KeyChange } from '../queue/notifications.js';
import type { QueueWorkers } from '../queue/queue-workers.js';
import type { QueueContext } from '../queue/settings.js';
import { hashTask } from '../stored/layout.js';
import { parseTurn } from '../stored/turns.js';
import type { ClaimableTask, ReadyTask } from './ready-partition.js';

export class WorkerTurns {
  /** The keys that the worker must mirror. */
  readonly ranges: readonly RangeSelection[];
  /** The revision that the copy shows. */
  revision = 0;
  readonly #queue: QueueContext;
  readonly #workers: QueueWorkers;
  readonly #reportError: (error: unknown) => void;
  /** In the order in which they were written. */
  readonly #tasksByTurn = new Map<string, ReadyTask[]>();
  #isGroupNext = true;

  constructor(queue: QueueContext, workers: QueueWorkers, reportError: (error: unknown) => void) {
    this.#queue = queue;
    this.#workers = workers;
    this.#reportError = reportError;
    this.ranges = [workers.ownId, undefined].map((id) => ({ prefix: queue.layout.workerTurnsPrefix(id) }));
  }

  get hasTasks(): boolean {
    return this.#tasksByTurn.size > 0;
  }

  /** Returns the changes of other keys. */
  applyChanges(changes: readonly KeyChange[], isSnapshot: boolean, revision: number): KeyChange[] {
    if (isSnapshot) this.#tasksByTurn.clear();
    this.revision = revision;
    const others: KeyChange[] = [];
    for (const change of changes) {
      if (!change.keyText.startsWith(this.#queue.layout.turnsPrefix)) others.push(change);
      else if (change.entry === undefined) this.#tasksByTurn.delete(change.keyText);
      else this.#add(change.entry);
    }
    return others;
  }

  /** Tasks with and without a group alternate. Of those without, the ones with a priority go first. */
  merge(fromPartitions: ReadyTask[], countMax: number, isWanted: (task: ReadyTask) => boolean): ReadyTask[] {
    if (!this.hasTasks) return fromPartitions;
    const offered = [...this.#tasksByTurn.values()].flat().filter((task) => this.#accepts(task) && isWanted(task));
    const tasksByGroup = Map.groupBy(offered, ({ queueEntry }) => queueEntry.group);
    for (const tasks of tasksByGroup.values())
      tasks.sort((a, b) => (b.queueEntry.priority ?? 0) - (a.queueEntry.priority ?? 0));
    const ungrouped = (tasksByGroup.get(undefined) ?? []).concat(fromPartitions);
    tasksByGroup.delete(undefined);
    // A group that has just become ready does not wait behind what was offered ahead of time.
    const grouped: ReadyTask[] = [];
    for (const tasks of tasksByGroup.values()) tasks.reverse();
    for (let lists = [...tasksByGroup.values()]; lists.length > 0; lists = lists.filter(({ length }) => length > 0))
      for (const tasks of lists) grouped.push(...tasks.splice(-1));
    // A task that has moved can be listed twice, and a transaction cannot write its claim twice.
    const tasksById = new Map<string, ReadyTask>();
    for (let isGroupNext = this.#isGroupNext; tasksById.size < countMax; isGroupNext = !isGroupNext) {
      const task = isGroupNext ? (grouped.shift() ?? ungrouped.shift()) : (ungrouped.shift() ?? grouped.shift());
      if (task === undefined) break;
      if (!tasksById.has(task.queueEntry.id)) tasksById.set(task.queueEntry.id, task);
    }
    return [...tasksById.values()];
  }

  /** Whether or not the claim has got the task, its turn is used up. */
  onClaimSent({ key, queueEntry, turn }: ClaimableTask): void {
    this.#isGroupNext = turn === undefined || queueEntry.group === undefined;
    if (turn === undefined) return;
    const tasks = this.#tasksByTurn.get(turn.key) ?? [];
    const at = tasks.findIndex((task) => task.key === key);
    if (at >= 0) tasks.splice(at, 1);
    if (tasks.length === 0) this.#tasksByTurn.delete(turn.key);
  }

  #accepts({ queueEntry, turn }: ReadyTask): boolean {
    return turn?.isOpen === false || this.#workers.acceptsQueueEntry(queueEntry);
  }

  #add(entry: Entry): void {
    const { kv, layout } = this.#queue;
    const [isOpen, seenAtMs] = [entry.keyText.startsWith(layout.workerTurnsPrefix()), kv.clock.nowMs()];
    try {
      const tasks = parseTurn(entry).map(({ key, queueEntry, limitsRevision }, _, { length }) => ({
        key,
        queueEntry,
        turn: { key: entry.keyText, isOpen, isSingle: length === 1, limitsRevision },
        revisionStamp: '',
        hash: isOpen ? hashTask(queueEntry) : 0,
        seenAtMs,
      }));
      this.#tasksByTurn.set(entry.keyText, tasks);
    } catch (error) {
      this.#reportError(error);
    }
  }
}
