// Moves the tasks in transit from the partitions to their backlogs, or to the waiters of their ordering keys, without
// waiting for a free slot. It leaves a task that is behind another with its key to the workers, who do the same when it
// reaches the head of its partition.

import type { Entry } from '../../../client/index.js';
import { buildClaimStep, splitClaims, wasQueuedBehindOrderingKey } from '../claiming/claim-steps.js';
import { isInTransit, needsOrderingKey, type ClaimableTask } from '../claiming/ready-partition.js';
import type { QueueContext } from '../queue/settings.js';
import { allPartitionIndexes, prefixRangeEnd } from '../stored/layout.js';
import { tryParseQueueEntry } from '../stored/locate.js';
import { tasksPerTransactionMax } from '../stored/moves.js';
import { Tally } from './tally.js';

const pageSize = 128;
/** Above this number, it leaves all tasks to the workers for a while. */
const passedTasksMax = 100_000;
const overflowPauseMs = 60_000;

interface Partition {
  readonly prefix: string;
  nextReadKey: string;
  mayHaveTasks: boolean;
}

export class Intake {
  readonly #queue: QueueContext;
  readonly #partitions: readonly Partition[];
  /** The tasks before the read positions that still need their ordering keys. */
  readonly #orderingKeysByPassedKey = new Map<string, string>();
  readonly #passedByOrderingKey = new Tally();
  #pausedUntilMs = -Infinity;

  constructor(queue: QueueContext) {
    this.#queue = queue;
    this.#partitions = allPartitionIndexes
      .map((index) => queue.layout.partitionPrefix(index))
      .map((prefix) => ({ prefix, nextReadKey: prefix, mayHaveTasks: true }));
  }

  get hasWork(): boolean {
    return this.#queue.kv.clock.nowMs() >= this.#pausedUntilMs && this.#partitions.some((one) => one.mayHaveTasks);
  }

  /** Notes a change of a key in a partition. */
  onChange(key: string, entry: Entry | undefined): void {
    if (entry === undefined) return this.#forgetPassed(key);
    const task = toTask(entry);
    const partition = this.#partitions.find(({ prefix }) => key.startsWith(prefix));
    if (partition !== undefined && task !== undefined && isInTransit(task)) partition.mayHaveTasks = true;
  }

  /** Works until no task is left. Calls must not overlap. */
  async drain(signal: AbortSignal): Promise<void> {
    while (this.hasWork && !signal.aborted) {
      await Promise.all(this.#partitions.filter((one) => one.mayHaveTasks).map((one) => this.#movePage(one)));
      if (this.#orderingKeysByPassedKey.size <= passedTasksMax) continue;
      this.#pausedUntilMs = this.#queue.kv.clock.nowMs() + overflowPauseMs;
      for (const key of this.#orderingKeysByPassedKey.keys()) this.#forgetPassed(key);
      for (const partition of this.#partitions) partition.nextReadKey = partition.prefix;
    }
  }

  async #movePage(partition: Partition): Promise<void> {
    partition.mayHaveTasks = false;
    // A stamp begins with a zero, and the position must not pass those of future tasks.
    const range = { start: partition.nextReadKey, end: prefixRangeEnd(`${partition.prefix}0`), limit: pageSize };
    const entries = await this.#queue.kv.range(range).all();
    const isMoved = await this.#move(this.#selectLines(entries.flatMap((entry) => toTask(entry) ?? [])));
    // After a lost race, some tasks of an ordering key may be left, and later ones must not overtake them.
    if (isMoved && entries.length > 0) partition.nextReadKey = `${entries.at(-1)?.keyText}\0`;
    partition.mayHaveTasks ||= !isMoved || entries.length === pageSize;
  }

  /** Returns the tasks to move. Each maps to those that wait behind it for its ordering key. */
  #selectLines(tasks: readonly ClaimableTask[]): Map<ClaimableTask, ClaimableTask[]> {
    const lines = new Map<ClaimableTask, ClaimableTask[]>();
    const linesByOrderingKey = new Map<string, ClaimableTask[]>();
    const ids = new Set<string>();
    for (const task of tasks) {
      const { id } = task.queueEntry;
      const orderingKey = needsOrderingKey(task.queueEntry) ? task.queueEntry.key : undefined;
      const isBehindPassed = orderingKey !== undefined && this.#passedByOrderingKey.get(orderingKey) > 0;
      // An import can leave two entries with one id, and a transaction cannot write a locator twice.
      if (!isInTransit(task) || isBehindPassed || ids.has(id)) {
        if (orderingKey !== undefined) this.#notePassed(task.key, orderingKey);
        continue;
      }
      ids.add(id);
      const line = orderingKey === undefined ? undefined : linesByOrderingKey.get(orderingKey);
      if (line !== undefined) {
        line.push(task);
        continue;
      }
      const behind: ClaimableTask[] = [];
      lines.set(task, behind);
      if (orderingKey !== undefined) linesByOrderingKey.set(orderingKey, behind);
    }
    return lines;
  }

  /** Returns whether it has moved all of them. */
  async #move(lines: ReadonlyMap<ClaimableTask, readonly ClaimableTask[]>): Promise<boolean> {
    let isMoved = true;
    for (const batch of splitClaims([...lines.keys()], tasksPerTransactionMax)) {
      const success = batch.map((task) => buildClaimStep(this.#queue, '', task, lines.get(task) ?? []));
      const { results } = await this.#queue.kv.txn({ success });
      isMoved &&= results.every(
        ({ transaction }) => transaction?.succeeded === true || wasQueuedBehindOrderingKey(transaction),
      );
    }
    return isMoved;
  }

  #notePassed(key: string, orderingKey: string): void {
    if (this.#orderingKeysByPassedKey.has(key)) return;
    this.#orderingKeysByPassedKey.set(key, orderingKey);
    this.#passedByOrderingKey.add(orderingKey, 1);
  }

  #forgetPassed(key: string): void {
    const orderingKey = this.#orderingKeysByPassedKey.get(key);
    if (orderingKey === undefined) return;
    this.#orderingKeysByPassedKey.delete(key);
    this.#passedByOrderingKey.add(orderingKey, -1);
  }
}

/** The workers report an entry that cannot be parsed. */
function toTask(entry: Entry): ClaimableTask | undefined {
  const queueEntry = tryParseQueueEntry(entry);
  return queueEntry && { key: entry.keyText, queueEntry };
}
