// The keys of a task queue below its prefix. This file has no Node imports, so a browser can use it.
//
//   t/<id>               the record: input, and later the decision, result or error
//   q/<n>/<stamp>        ready, in partition n
//   q/g/<group>\0<priority><stamp>   ready, in the backlog of its group
//   at/<time><id>        delayed, or suspended in a step that waits
//   kw/<key>\0<stamp>    waiting for its ordering key
//   run/<id>             claimed
//   dead/<id>            dead letter
//   x/<time><id>         ended; deleted with the record after `keepMs`
//   loc/<id>             a hint: the time at which a task that had been started before became ready or waiting
//   j/<id>\0<n>          the journal of a saga
//   h/<id>\0<tag>/<n>    its history: the steps as they were when it became a dead letter
//   m/<id>\0<time>/…     its mailbox (`mailbox.ts`)
//   cancel/<id>          a cancellation request
//   abandoned/<id>       the children of a discarded task, until they are cancelled
//   k/<key>              the number of tasks that hold or wait for an ordering key
//   kh/<key>             a hint: the task that holds an ordering key, unless it is in its first run
//   cron/<name>          a schedule: its definition, next time and input
//   ct/<time><name>      the timer of a schedule
//   limits               the limits of the queue, and whether it is paused
//   gate                 rewritten by each claim of a limited queue; holds the recent claims
//   w/<worker>           a live worker, under its lease
//   overdue/<id>\0<n>    a handler that outlasts its attempt, under its worker's lease
//   fence                written by a forced discard, so that the workers check their claims
//   rescan               written when keys have been restored, so that the workers read the queue again
//   g/<group>\0<id>      the index of a group, for as long as the record exists; holds the task's creation time
//   pergroup             the limits that apply to each group
//   gl/<group>           the limits of one group, and whether it is paused
//   gs/<group>           the recent claims of a group that has a rate limit
//   dispatcher           written by the worker that gives out the turns, under its lease
//   turn/<worker>/<n>    tasks of the backlogs that a worker may claim (`turns.ts`), under the same lease
//
// A task is under exactly one of the seven keys from q/ to x/. It moves by a transaction that compares the key
// that it leaves.

import { Hash64 } from '../../../base/hash.js';
import type { TaskState } from '../types.js';

export const taskStates: readonly TaskState[] = [
  'ready',
  'delayed',
  'waiting',
  'running',
  'stuck',
  'dead',
  'succeeded',
  'cancelled',
  'discarded',
];

export const queuePartitionCount = 16;
export const allPartitionIndexes: readonly number[] = Array.from({ length: queuePartitionCount }, (_, index) => index);
export const revisionStampDigits = 20;
export const priorityMax = 1_000_000;
const priorityDigits = 5;
const timeDigits = 12;
export const timeMsMax = 16 ** timeDigits - 1;

const toPaddedHex = (value: number, digits: number): string => value.toString(16).padStart(digits, '0');

/**
 * The smallest stamp of a revision. A stamp is the suffix of a sequential key (`putStamped`), and starts with
 * the revision of the commit.
 */
export function firstStampOfRevision(revision: number): string {
  return toPaddedHex(revision, revisionStampDigits - 4).padEnd(revisionStampDigits, '0');
}

/** The exclusive end of the keys below a prefix that ends in an ASCII character. */
export function prefixRangeEnd(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/** The key `<directory><time><id>` of a delayed or ended task. */
export function timedKey(directory: string, timeMs: number, id = ''): string {
  return directory + toPaddedHex(Math.min(Math.max(0, Math.floor(timeMs)), timeMsMax), timeDigits) + id;
}

export function parseTimedKey(directory: string, key: string): { timeMs: number; id: string } {
  const idAt = directory.length + timeDigits;
  return {
    timeMs: parseInt(key.slice(directory.length, idAt), 16) || 0,
    id: key.slice(idAt),
  };
}

/** An unsigned 32-bit hash that all tasks with one ordering key share. */
export function hashTask({ id, key }: { readonly id: string; readonly key?: string | undefined }): number {
  return new Hash64().addText(key ?? id).lowWord() >>> 0;
}

/** What decides when a task has its turn. A priority of 0 is left out. */
export interface TaskPlacement {
  readonly group?: string | undefined;
  readonly priority?: number | undefined;
}

/** The backlog of a task, which is '' if it has only a priority. A task with neither has none. */
export function backlogOf({ group, priority }: TaskPlacement): string | undefined {
  return group ?? (priority === undefined ? undefined : '');
}

/** The fields are directories: an id, key or worker id completes them. */
export class TaskKeys {
  readonly prefix: string;
  readonly recordPrefix: string;
  readonly ready: string;
  readonly delayed: string;
  readonly waiting: string;
  readonly running: string;
  readonly dead: string;
  readonly ended: string;
  readonly locatorPrefix: string;
  readonly allJournalsPrefix: string;
  readonly allHistoriesPrefix: string;
  readonly mailboxesPrefix: string;
  readonly cancelPrefix: string;
  readonly abandonedPrefix: string;
  readonly orderingKeyPrefix: string;
  readonly keyHolderPrefix: string;
  readonly schedulesPrefix: string;
  readonly scheduleTimersPrefix: string;
  readonly workers: string;
  readonly overduePrefix: string;
  readonly backlogsPrefix: string;
  readonly groupIndexesPrefix: string;
  readonly groupLimitsPrefix: string;
  readonly groupStartsPrefix: string;
  readonly turnsPrefix: string;
  /** The rest are single keys. */
  readonly perGroupLimitsKey: string;
  readonly dispatcherKey: string;
  readonly fenceKey: string;
  readonly rescanKey: string;
  readonly limitsKey: string;
  readonly claimGateKey: string;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.recordPrefix = `${prefix}t/`;
    this.ready = `${prefix}q/`;
    this.delayed = `${prefix}at/`;
    this.waiting = `${prefix}kw/`;
    this.running = `${prefix}run/`;
    this.dead = `${prefix}dead/`;
    this.ended = `${prefix}x/`;
    this.locatorPrefix = `${prefix}loc/`;
    this.allJournalsPrefix = `${prefix}j/`;
    this.allHistoriesPrefix = `${prefix}h/`;
    this.mailboxesPrefix = `${prefix}m/`;
    this.cancelPrefix = `${prefix}cancel/`;
    this.orderingKeyPrefix = `${prefix}k/`;
    this.abandonedPrefix = `${prefix}abandoned/`;
    this.keyHolderPrefix = `${prefix}kh/`;
    this.schedulesPrefix = `${prefix}cron/`;
    this.scheduleTimersPrefix = `${prefix}ct/`;
    this.workers = `${prefix}w/`;
    this.overduePrefix = `${prefix}overdue/`;
    this.backlogsPrefix = `${prefix}q/g/`;
    this.groupIndexesPrefix = `${prefix}g/`;
    this.groupLimitsPrefix = `${prefix}gl/`;
    this.groupStartsPrefix = `${prefix}gs/`;
    this.turnsPrefix = `${prefix}turn/`;
    this.perGroupLimitsKey = `${prefix}pergroup`;
    this.dispatcherKey = `${prefix}dispatcher`;
    this.fenceKey = `${prefix}fence`;
    this.rescanKey = `${prefix}rescan`;
    this.limitsKey = `${prefix}limits`;
    this.claimGateKey = `${prefix}gate`;
  }

  partitionPrefix(index: number): string {
    return `${this.ready}${toPaddedHex(index, 1)}/`;
  }

  /**
   * The ready queue is split into partitions. All tasks with one ordering key share a partition, which
   * keeps them in order.
   */
  partitionPrefixFor(task: Parameters<typeof hashTask>[0]): string {
    return this.partitionPrefix(hashTask(task) % queuePartitionCount);
  }

  backlogPrefix(group: string): string {
    return `${this.backlogsPrefix}${group}\0`;
  }

  groupOfBacklogKey(key: string): string {
    return key.slice(this.backlogsPrefix.length).split('\0', 1)[0] ?? '';
  }

  /**
   * Where a task becomes ready. One that still needs its ordering key passes through a partition, even if it has a
   * backlog, because the partition keeps the order of that key.
   */
  readyPrefixFor(task: Parameters<typeof hashTask>[0] & TaskPlacement & { holdsKey?: boolean | undefined }): string {
    const backlog = backlogOf(task);
    if (backlog === undefined || (task.key !== undefined && task.holdsKey !== true))
      return this.partitionPrefixFor(task);
    return this.backlogPrefix(backlog) + toPaddedHex(priorityMax - (task.priority ?? 0), priorityDigits);
  }

  groupIndexPrefix(group: string): string {
    return `${this.groupIndexesPrefix}${group}\0`;
  }

  /** Without a worker, the turns that are open to all. */
  workerTurnsPrefix(workerId = 'all'): string {
    return `${this.turnsPrefix}${workerId}/`;
  }

  orderingKeyWaitersPrefix(key: string): string {
    return `${this.waiting}${key}\0`;
  }

  overdueHandlersPrefix(id: string): string {
    return `${this.overduePrefix}${id}\0`;
  }

  journalPrefix(id: string): string {
    return `${this.allJournalsPrefix}${id}\0`;
  }

  journalEntryKey(id: string, index: number): string {
    return this.journalPrefix(id) + toPaddedHex(index, 4);
  }

  /** The prefix of every history under an id. */
  historiesPrefix(id: string): string {
    return `${this.allHistoriesPrefix}${id}\0`;
  }

  /** The prefix of one round's history. The creation time separates tasks that have had the same id. */
  historyPrefix(id: string, createdMs: number, round: number): string {
    return `${this.historiesPrefix(id)}${createdMs}.${round}/`;
  }

  historyEntryKey(history: string, index: number): string {
    return history + toPaddedHex(index, 4);
  }
}
