// Refuses a child that could never get its ordering key, because a task that waits for the child holds that key.
// Those tasks are the parent, and whatever waits for it in turn: its own parent, and the tasks that wait for its key.

import { KvorumError } from '../../../base/errors.js';
import { tryParseRecord } from '../../common/json-record.js';
import { parseWakeRecord } from '../stored/child-report.js';
import { unwrapEnvelope, type ParentLink } from '../stored/envelope.js';
import { TaskKeys } from '../stored/layout.js';
import type { TaskReader } from '../stored/locate.js';
import { Mailbox } from '../stored/mailbox.js';
import { parseTaskRecord, type TaskQueueEntry } from '../stored/records.js';

/** A task that waits for the new children, directly or not. */
export interface DependentTask {
  readonly prefix: string;
  readonly id: string;
  readonly heldKey: string | undefined;
  readonly parent: ParentLink | undefined;
}

/** All ancestors are examined, but only this many of a key's waiters. `admin/blockers.ts` reports the rest. */
const keyWaitersMax = 100;
/** The form of the id of a child. Of the tasks that wait for a key, only children have others that wait for them. */
const childIdPattern = /^[0-9a-f]{32}\.\d+$/;

/** Returns a task that waits for `start`, or is `start`, and holds one of `keys` in the queue `prefix`. */
export async function findDependentHolder(
  kv: TaskReader,
  start: DependentTask,
  prefix: string,
  keys: ReadonlySet<string>,
): Promise<DependentTask | undefined> {
  const pending = [start];
  const seen = new Set<string>();
  let waitersLeft = keyWaitersMax;
  for (let task = pending.pop(); task !== undefined; task = pending.pop()) {
    const { heldKey } = task;
    if (task.prefix === prefix && heldKey !== undefined && keys.has(heldKey)) return task;
    const name = `${task.prefix}\0${task.id}`;
    if (seen.has(name)) continue;
    seen.add(name);
    try {
      if (heldKey !== undefined && waitersLeft > 0) {
        const waiters = await readWaitingChildren(kv, new TaskKeys(task.prefix), heldKey, waitersLeft);
        waitersLeft -= waiters.length;
        pending.push(...waiters);
      }
      const parent = await readWaitingParent(kv, task);
      if (parent !== undefined) pending.push(parent);
    } catch (error) {
      // A worker needs no access to the queue of its task's parent.
      if (!KvorumError.is(error, 'DENIED')) throw error;
    }
  }
  return undefined;
}

/** A parent does not wait for a child that has an outcome, even if that child is retried. */
async function readWaitingParent(kv: TaskReader, { id, parent }: DependentTask): Promise<DependentTask | undefined> {
  if (parent === undefined) return undefined;
  const layout = new TaskKeys(parent.prefix);
  const mailbox = new Mailbox(layout, parent.id, parent.createdMs);
  const keys = [layout.recordPrefix + parent.id, mailbox.parentWakeKey, mailbox.outcomeKey(id)];
  const [entry, wake, outcome] = await Promise.all(keys.map((key) => kv.get(key)));
  if (entry === undefined || wake === undefined || outcome !== undefined) return undefined;
  const record = parseTaskRecord(entry);
  if (record.header.outcome !== undefined || !id.startsWith(parseWakeRecord(wake).idPrefix)) return undefined;
  const grandparent = unwrapEnvelope(record).envelope?.parent;
  return { prefix: parent.prefix, id: parent.id, heldKey: record.header.key, parent: grandparent };
}

async function readWaitingChildren(
  kv: TaskReader,
  layout: TaskKeys,
  key: string,
  limit: number,
): Promise<DependentTask[]> {
  const waiters = await kv.range({ prefix: layout.orderingKeyWaitersPrefix(key), limit }).all();
  const ids = waiters.map(({ value }) => tryParseRecord<TaskQueueEntry>(value, { id: 'string' })?.id ?? '');
  const read = async (id: string): Promise<DependentTask> => {
    const entry = await kv.get(layout.recordPrefix + id);
    const parent = entry && unwrapEnvelope(parseTaskRecord(entry)).envelope?.parent;
    return { prefix: layout.prefix, id, heldKey: undefined, parent };
  };
  return Promise.all(ids.filter((id) => childIdPattern.test(id)).map(read));
}
