// Finds out whether a task is blocked: whether it waits, through ordering keys and children, for a task that needs an
// operator. Nothing about this is stored, so the result is right as soon as the operator has acted.

import { KvorumError } from '../../../base/errors.js';
import { forEachInBatches, isOpen, readChildRecords, type ChildRecord } from '../stored/child-records.js';
import { KeyHolders } from '../stored/key-holders.js';
import { backlogOf, TaskKeys } from '../stored/layout.js';
import { locateAdmittedTask, type ScanBudget, type TaskLocation, type TaskReader } from '../stored/locate.js';
import { Mailbox } from '../stored/mailbox.js';
import { readWorkers, type QueueWorker } from '../queue/queue-workers.js';
import type { TaskRecord } from '../stored/records.js';
import type { ChildTasks, TaskBlocker } from '../types.js';

/** A task that has not ended. */
export interface OpenTask {
  readonly layout: TaskKeys;
  readonly location: TaskLocation;
  readonly header: Pick<TaskRecord, 'createdMs' | 'waitingFor'>;
}

type Culprit = Omit<TaskBlocker, 'message'>;

/** How many more tasks a search may examine. */
export interface SearchBudget {
  tasksLeft: number;
}

interface Search {
  readonly budget: SearchBudget;
  /** For each task that the search has entered, whether it is still on the path. */
  readonly isOnPathByTask: Map<string, boolean>;
}

const tasksPerSearchMax = 20_000;

const explanations: Readonly<Record<TaskBlocker['cause'], string>> = {
  dead: 'is a dead letter and keeps its ordering key; retry or discard it',
  stuck: 'is stuck; repair the cause of its error, or discard it',
  code: 'fits none of the live workers; start a worker of the release that it needs, or discard it with force',
  deadlock: 'waits for itself through children and ordering keys; cancel it',
};

/** It remembers what it has read, so use it for one report only. */
export class BlockerFinder {
  readonly #kv: TaskReader;
  readonly #scanBudget: ScanBudget;
  readonly #keyHolders: KeyHolders;
  readonly #reads = new Map<string, Promise<unknown>>();

  constructor(kv: TaskReader, scanBudget: ScanBudget = { keysLeft: Infinity }) {
    this.#kv = kv;
    this.#scanBudget = scanBudget;
    this.#keyHolders = new KeyHolders(kv, scanBudget);
  }

  async find(
    task: OpenTask,
    budget: SearchBudget = { tasksLeft: tasksPerSearchMax },
  ): Promise<TaskBlocker | undefined> {
    if (task.location.state === 'dead' || task.location.isStuck) return undefined;
    const culprit = await this.#search(task, { budget, isOnPathByTask: new Map() });
    if (culprit === undefined) return undefined;
    const { cause, via, prefix, id } = culprit;
    const link = via === 'key' ? 'its ordering key' : 'its children';
    const subject = via === undefined ? 'the task' : `through ${link}, the task waits for task ${prefix}${id}, which`;
    return { ...culprit, message: `${subject} ${explanations[cause]}` };
  }

  async #search(task: OpenTask, search: Search): Promise<Culprit | undefined> {
    const { layout, location } = task;
    const { id, key, holdsKey } = location.queueEntry;
    const name = `${layout.prefix}\0${id}`;
    const isOnPath = search.isOnPathByTask.get(name);
    if (isOnPath === false) return undefined;
    const cause = isOnPath === true ? 'deadlock' : await this.#findOwnCause(task);
    if (cause !== undefined) return { cause, prefix: layout.prefix, id };
    search.isOnPathByTask.set(name, true);
    // A delayed task asks for its key only when it is due.
    const needsKey = key !== undefined && holdsKey !== true && location.state !== 'delayed';
    const culprit = needsKey
      ? await this.#searchHolder(layout, key, id, search)
      : await this.#searchChildren(task, search);
    search.isOnPathByTask.set(name, false);
    return culprit && { ...culprit, via: needsKey ? 'key' : 'child' };
  }

  async #findOwnCause({ layout, location }: OpenTask): Promise<TaskBlocker['cause'] | undefined> {
    const { state, isStuck, queueEntry } = location;
    const { code = 1, declinedBy = [] } = queueEntry;
    if (state === 'dead') return 'dead';
    if (isStuck) return 'stuck';
    const needsTurn = backlogOf(queueEntry) !== undefined;
    if (declinedBy.length === 0 && ((code === 1 && !needsTurn) || state !== 'ready')) return undefined;
    const all = await this.#once(['workers', layout.prefix], () => readWorkers(this.#kv, layout));
    const workers = all?.filter(({ registration }) => registration?.isClosing !== true) ?? [];
    const fits = ({ id, registration }: QueueWorker): boolean =>
      (registration?.code ?? 1) >= code &&
      !declinedBy.includes(id) &&
      (!needsTurn || registration?.parallel !== undefined);
    return workers.length > 0 && !workers.some(fits) ? 'code' : undefined;
  }

  async #searchHolder(layout: TaskKeys, key: string, waiterId: string, search: Search): Promise<Culprit | undefined> {
    const id = await this.#findHolder(layout, key);
    const holder = id === undefined || id === waiterId ? undefined : await this.#load(layout, id);
    return holder?.location.queueEntry.holdsKey === true ? this.#search(holder, search) : undefined;
  }

  async #searchChildren(parent: OpenTask, search: Search): Promise<Culprit | undefined> {
    const children = parent.header.waitingFor?.children;
    if (children === undefined || (search.budget.tasksLeft -= children.count) < 0) return undefined;
    const layout = new TaskKeys(children.prefix);
    const awaited = await this.#once(['children', children.prefix, children.idPrefix], async () => {
      const records = await this.#readAwaitedChildren(parent, children);
      // The search below is sequential, so its reads are made here, many at once.
      await forEachInBatches(records, async (child) => {
        if (mayHaveTrouble(child)) await this.#load(layout, child.id);
        else if (child.header?.key !== undefined) await this.#findHolder(layout, child.header.key);
      });
      return records;
    });
    for (const child of awaited ?? []) {
      const task = mayHaveTrouble(child) ? await this.#load(layout, child.id) : undefined;
      const key = child.header?.key;
      let culprit: Culprit | undefined;
      if (task !== undefined && task.location.state !== 'dead') culprit = await this.#search(task, search);
      else if (!mayHaveTrouble(child) && key !== undefined)
        culprit = await this.#searchHolder(layout, key, child.id, search);
      if (culprit !== undefined) return culprit;
    }
    return undefined;
  }

  /** A parent does not wait for a child that has an outcome, even if that child is retried. */
  async #readAwaitedChildren({ layout, location, header }: OpenTask, children: ChildTasks): Promise<ChildRecord[]> {
    const mailbox = new Mailbox(layout, location.queueEntry.id, header.createdMs);
    const [records, entries] = await Promise.all([
      readChildRecords(this.#kv, children),
      this.#kv.range({ prefix: mailbox.childrenPrefix, keysOnly: true }).all(),
    ]);
    const keys = new Set(entries.map(({ keyText }) => keyText));
    if (!keys.has(mailbox.parentWakeKey)) return [];
    return records.filter((child) => isOpen(child) && !keys.has(mailbox.outcomeKey(child.id)));
  }

  #findHolder(layout: TaskKeys, key: string): Promise<string | undefined> {
    const holdsKey = async (id: string): Promise<boolean> => {
      const queueEntry = (await this.#load(layout, id))?.location.queueEntry;
      return queueEntry?.key === key && queueEntry.holdsKey === true;
    };
    return this.#once(['holder', layout.prefix, key], () => this.#keyHolders.find(layout, key, holdsKey));
  }

  #load(layout: TaskKeys, id: string): Promise<OpenTask | undefined> {
    return this.#once(['task', layout.prefix, id], async () => {
      const found = await locateAdmittedTask(this.#kv, layout, id, this.#scanBudget);
      return found?.location && { layout, location: found.location, header: found.record.header };
    });
  }

  /** Another task that the caller may not read, or that is corrupt, must not hide the status of this one. */
  #once<Value>(nameParts: readonly string[], read: () => Promise<Value>): Promise<Value | undefined> {
    const name = nameParts.join('\0');
    const result =
      this.#reads.get(name) ??
      read().catch((error: unknown) => {
        if (KvorumError.is(error, 'DENIED') || KvorumError.is(error, 'INVALID_VALUE')) return undefined;
        throw error;
      });
    this.#reads.set(name, result);
    return result as Promise<Value | undefined>;
  }
}

/** Whether a child can be stuck, unfit for the workers, or a parent itself. Any other can only wait for its key. */
function mayHaveTrouble({ header, code = 1 }: ChildRecord): boolean {
  return header?.error !== undefined || code > 1 || header?.waitingFor?.kind === 'children';
}
