// The dispatcher's record of the turns that it has written. A task counts as offered from before its turn is sent until
// the watch shows that the task has left its backlog, or that the turn is gone. This file performs no I/O.

import type { ClaimableTask } from '../claiming/ready-partition.js';
import { Tally } from './tally.js';

export interface Turn {
  readonly key: string;
  /** `undefined` if it is open to all workers. */
  readonly workerId: string | undefined;
  /** Those that are still in their backlogs, by key. */
  readonly tasks: Map<string, ClaimableTask>;
  /** The monotonic time of its commit, or Infinity before that. */
  writtenAtMs: number;
  /** Its deletion has been sent. */
  isWithdrawn: boolean;
}

/** The name under which the open turns are counted. */
export const anyWorker = '';

export class Offers {
  readonly turnsByKey = new Map<string, Turn>();
  readonly byWorker = new Tally();
  /** These two count only the tasks that have a group. */
  readonly groupedByWorker = new Tally();
  readonly byGroup = new Tally();
  readonly #turnsByTaskKey = new Map<string, Turn>();

  has(taskKey: string): boolean {
    return this.#turnsByTaskKey.has(taskKey);
  }

  addTurn(key: string, workerId: string | undefined): Turn {
    const turn = { key, workerId, tasks: new Map(), writtenAtMs: Infinity, isWithdrawn: false };
    this.turnsByKey.set(key, turn);
    return turn;
  }

  addTask(turn: Turn, task: ClaimableTask): void {
    turn.tasks.set(task.key, task);
    this.#turnsByTaskKey.set(task.key, turn);
    this.#count(turn, task, 1);
  }

  /** Returns the task if it was offered. */
  removeTask(taskKey: string): ClaimableTask | undefined {
    const turn = this.#turnsByTaskKey.get(taskKey);
    const task = turn?.tasks.get(taskKey);
    if (turn === undefined || task === undefined) return undefined;
    turn.tasks.delete(taskKey);
    this.#turnsByTaskKey.delete(taskKey);
    this.#count(turn, task, -1);
    return task;
  }

  /** Returns the tasks that no worker has claimed. */
  removeTurn(key: string): ClaimableTask[] {
    const tasks = [...(this.turnsByKey.get(key)?.tasks.values() ?? [])];
    for (const task of tasks) this.removeTask(task.key);
    this.turnsByKey.delete(key);
    return tasks;
  }

  #count({ workerId = anyWorker }: Turn, { queueEntry: { group } }: ClaimableTask, change: number): void {
    this.byWorker.add(workerId, change);
    if (group === undefined) return;
    this.groupedByWorker.add(workerId, change);
    this.byGroup.add(group, change);
  }
}
