// Cancels a task and its descendants with the caller's rights. The commit of a task's request fails if it has started
// children since they were read, and afterwards it can start no more, so the walk misses none. The walk includes
// finished steps, because an operator may have retried a dead child. Every step is safe to repeat.

import { KvorumError } from '../../../base/errors.js';
import type { Entry } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import {
  forEachInBatches,
  isOpen,
  readChildGroups,
  readChildRecords,
  type ChildRecord,
} from '../stored/child-records.js';
import { TaskKeys } from '../stored/layout.js';
import type { LocatedTask } from '../stored/locate.js';
import { buildReturnToReady } from '../stored/moves.js';
import {
  commitStateChange,
  mustLeavePartitionFirst,
  planSetAside,
  planTaskEnd,
  type StateChangePlan,
  type TaskStore,
} from '../stored/state-change.js';
import type { ChildTasks } from '../types.js';

/** The value of cancel/<id>, which may also be empty, and of abandoned/<id>. */
export interface CancellationRecord {
  readonly childGroups?: readonly ChildTasks[] | undefined;
  readonly uncancelledQueues?: readonly string[] | undefined;
}

interface Cancellation {
  readonly isCancelled: boolean;
  /** The children that remain to be visited. */
  readonly childGroups: readonly ChildTasks[];
  /** Ends a task that has nothing to undo, but is kept until its descendants are cancelled because it names them. */
  readonly finish?: (() => Promise<unknown>) | undefined;
}

const reportedQueuesMax = 32;

export function parseCancellation(entry: Entry): CancellationRecord {
  return tryParseRecord<CancellationRecord>(entry.value, {}) ?? {};
}

export async function cancelTree(kv: TaskStore, layout: TaskKeys, id: string): Promise<boolean> {
  const { isCancelled, childGroups, finish } = await cancelTask(kv, layout, id);
  if (!isCancelled || childGroups.length === 0) return isCancelled;
  try {
    const denials = await cancelDescendants(kv, childGroups);
    await recordDeniedQueues(kv, layout.cancelPrefix + id, denials);
    if (denials.size === 0) await finish?.();
    return true;
  } catch (cause) {
    throw partlyDoneError(`task ${layout.prefix}${id} is cancelled`, cause);
  }
}

/** Cancels these children and their descendants. Returns the errors of the queues that denied access, by prefix. */
export async function cancelDescendants(
  kv: TaskStore,
  groups: readonly ChildTasks[],
): Promise<Map<string, KvorumError>> {
  const denials = new Map<string, KvorumError>();
  const pending = [...groups];
  const finishers: (() => Promise<unknown>)[] = [];
  for (let children = pending.pop(); children !== undefined; children = pending.pop()) {
    const layout = new TaskKeys(children.prefix);
    const cancelChild = async ({ id }: ChildRecord): Promise<void> => {
      const { childGroups, finish } = await cancelTask(kv, layout, id);
      pending.push(...childGroups);
      if (finish !== undefined) finishers.push(finish);
    };
    try {
      const records = (await readChildRecords(kv, children)).filter((child) => isOpen(child) || isDeadSaga(child));
      // The last child goes first, so that an ordering key is not handed to a sibling that is about to be cancelled.
      await forEachInBatches(records.reverse(), cancelChild);
    } catch (error) {
      if (!KvorumError.is(error, 'DENIED')) throw error;
      denials.set(children.prefix, error);
    }
  }
  if (denials.size === 0) await forEachInBatches(finishers, (finish) => finish());
  return denials;
}

/** A dead saga stays as it is, but one of its own children may have been retried. */
function isDeadSaga({ header }: ChildRecord): boolean {
  return header?.outcome === 'dead' && header.decision === 'undo';
}

/** Stores the denied queues in `key` for the task's status, unless that key is gone. */
export async function recordDeniedQueues(
  kv: TaskStore,
  key: string,
  denials: ReadonlyMap<string, unknown>,
): Promise<void> {
  const entry = await kv.get(key);
  if (entry === undefined) return;
  const stored = parseCancellation(entry);
  const uncancelledQueues = denials.size === 0 ? undefined : [...denials.keys()].sort().slice(0, reportedQueuesMax);
  const value = JSON.stringify({ ...stored, uncancelledQueues });
  if (value === JSON.stringify(stored)) return;
  await kv.txn({ compare: [{ key, createRevision: entry.createRevision }], success: [{ put: key, value }] });
}

/** The error of a call whose first commit has taken effect. Its outcome must not say that nothing has changed. */
export function partlyDoneError(done: string, cause: unknown): unknown {
  if (!KvorumError.is(cause)) return cause;
  const message = `${done}, but some of its descendants may not be cancelled yet; repeat the call, or leave them to its workers: ${cause.message}`;
  return new KvorumError(cause.code, message, { outcome: 'unknown', details: cause.details, cause });
}

/** Ends one task, or records the request for its worker. */
async function cancelTask(
  kv: TaskStore,
  layout: TaskKeys,
  id: string,
  areDescendantsCancelled = false,
): Promise<Cancellation> {
  const request = { put: layout.cancelPrefix + id, value: '' };
  let childGroups: readonly ChildTasks[] = [];
  let finish: Cancellation['finish'];
  const plan = async (found: LocatedTask): Promise<StateChangePlan> => {
    const { record, location } = found;
    [childGroups, finish] = [[], undefined];
    if (location === undefined) return record.header.outcome === 'cancelled';
    if (record.header.decision === 'confirm') return false;
    const hasNoJournal =
      location.state !== 'running' &&
      location.state !== 'dead' &&
      (await kv.get(layout.journalEntryKey(id, 0))) === undefined;
    // Without a journal, only a task that was retried can have children.
    if (!areDescendantsCancelled && (!hasNoJournal || record.header.round !== undefined))
      childGroups = await readChildGroups(kv, layout, id, found);
    if (location.state === 'dead') return false;
    if (hasNoJournal) {
      if (childGroups.length > 0) finish = () => cancelTask(kv, layout, id, true);
      else if (!mustLeavePartitionFirst(layout, record, location))
        return planTaskEnd(kv, layout, record, location, 'cancelled');
      if (location.state === 'delayed' && (await kv.get(request.put)) !== undefined) return true;
      const aside = await planSetAside(kv, layout, record, location, true);
      return { ...aside, success: [...aside.success, request], isLast: finish !== undefined };
    }
    // A repeated call must not cut short the backoff of an undo, or wake a task that waits for its children to end.
    if (record.header.decision === 'undo' && (await kv.get(request.put)) !== undefined) return true;
    // Only a worker can undo the steps.
    const makeReady =
      location.state === 'delayed'
        ? [{ delete: location.key }, ...buildReturnToReady(layout, location.queueEntry, kv.clock)]
        : [];
    return { compare: [], success: [request, ...makeReady], isLast: true };
  };
  const isCancelled = await commitStateChange(kv, layout, id, plan);
  return { isCancelled, childGroups, finish };
}
