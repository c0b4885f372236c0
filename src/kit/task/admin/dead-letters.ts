// Pages through the dead letters of a queue, and changes many of them. Both go in the order of the ids, so a
// task that is retried and fails again is not met twice.

import { KvorumError } from '../../../base/errors.js';
import { checkFunction, checkInteger, checkName, checkOptions } from '../../common/arguments.js';
import { createBatchedReader, type BatchSource } from './batched-reader.js';
import type { TaskKeys } from '../stored/layout.js';
import { findLocation, buildStatus } from '../stored/locate.js';
import { parseTaskRecord } from '../stored/records.js';
import type {
  DeadLetterChanges,
  DeadLetterOptions,
  DeadLetterPage,
  DeadLetterSelection,
  TaskStatus,
} from '../types.js';

/** How many tasks are read or changed at once. */
const concurrentRequestsMax = 32;
const reportedRefusalsMax = 100;

export const selectionOptionNames = ['after', 'limit', 'where'] as const;
export const selectionFilters = { where: 'change every dead letter', limit: 'examine every dead letter' };

export async function readDeadLetters(
  kv: BatchSource,
  layout: TaskKeys,
  options: DeadLetterOptions,
): Promise<DeadLetterPage> {
  const given = checkOptions(options, 'deadLetters', ['after', 'limit']);
  const limit = checkInteger(given.limit ?? 100, 'limit', 1, 1_000);
  const after = given.after === undefined ? undefined : layout.dead + checkName(given.after, 'after');
  const entries = await kv.range({ prefix: layout.dead, after, limit: limit + 1 }).all();
  const page = entries.slice(0, limit);
  const tasks: TaskStatus[] = [];
  const reader = createBatchedReader(kv);
  for (let at = 0; at < page.length; at += concurrentRequestsMax) {
    const described = page.slice(at, at + concurrentRequestsMax).map(async (entry) => {
      const location = await findLocation(reader, layout, 'dead', entry);
      const stored = await reader.get(layout.recordPrefix + location.queueEntry.id);
      const record = stored && parseTaskRecord(stored);
      return record?.header.outcome === 'dead' ? [buildStatus(location.queueEntry.id, record, location)] : [];
    });
    tasks.push(...(await Promise.all(described)).flat());
  }
  return { tasks, next: entries.length > limit ? page.at(-1)?.keyText.slice(layout.dead.length) : undefined };
}

/** `change` returns whether it changed the task. If it fails with CONFLICT, that task counts as refused. */
export async function changeDeadLetters(
  kv: BatchSource,
  layout: TaskKeys,
  { after, limit = Number.MAX_SAFE_INTEGER, where = () => true }: DeadLetterSelection,
  change: (id: string) => Promise<boolean>,
): Promise<DeadLetterChanges> {
  checkInteger(limit, 'limit', 1, Number.MAX_SAFE_INTEGER);
  checkFunction(where, 'where');
  const refusals: { id: string; message: string }[] = [];
  let [changed, refused, next] = [0, 0, after];
  const changeOne = async ({ id }: TaskStatus): Promise<void> => {
    try {
      if (await change(id)) changed++;
    } catch (error) {
      if (!KvorumError.is(error, 'CONFLICT')) throw error;
      if (refused++ < reportedRefusalsMax) refusals.push({ id, message: error.message });
    }
  };
  for (let left = limit; left > 0; left -= concurrentRequestsMax) {
    const page = await readDeadLetters(kv, layout, { after: next, limit: Math.min(left, concurrentRequestsMax) });
    const selected: TaskStatus[] = [];
    for (const task of page.tasks) if (await where(task)) selected.push(task);
    // Every change settles before an error is thrown, so that none takes effect after the call has ended.
    for (const outcome of await Promise.allSettled(selected.map(changeOne))) {
      if (outcome.status === 'rejected') throw outcome.reason;
    }
    next = page.next;
    if (next === undefined) break;
  }
  return { changed, refused, refusals, next };
}
