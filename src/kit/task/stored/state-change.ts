// Changes the state of a task from outside its worker: reads where the task is, plans a transaction, and commits it
// unless the task has moved meanwhile.

import { KvorumError } from '../../../base/errors.js';
import type { Kvorum, Step } from '../../../client/index.js';
import { ClusterClock } from '../../common/cluster-clock.js';
import { retryUntilResponse } from '../../common/commit.js';
import { buildOutcome, noParentReport, planReportToParent } from './child-report.js';
import { unwrapEnvelope } from './envelope.js';
import { readCurrentHistory } from './history.js';
import type { TaskKeys } from './layout.js';
import { locateTask, type LocatedTask, type TaskLocation, type TaskReader } from './locate.js';
import { Mailbox } from './mailbox.js';
import { planOrderingKeyRelease, buildMoveToDelayed, buildMoveToEnd, type TaskTransition } from './moves.js';
import { noPayload } from './records.js';

export type TaskStore = TaskReader & Pick<Kvorum, 'txn' | 'getMany' | 'count' | 'clock' | 'access'>;

export interface PlannedChange extends TaskTransition {
  /** This transaction completes the operation. */
  readonly isLast: boolean;
  /** The report to the task's parent. It is left out if the caller may not write the parent's keys. */
  readonly report?: TaskTransition;
}

/** The next step of a retry, cancel or discard: either its result, or a transaction to commit. */
export type StateChangePlan = boolean | PlannedChange;

/** A call gives up after losing this many races with workers. */
const conflictRetriesMax = 100;
/** If the caller crashes after it has set a task aside, the task goes on after this time. */
const setAsideMs = 5_000;

/**
 * Plans and commits a change of a task's state, and starts over if the task's state or record has changed
 * meanwhile. After an unknown outcome, `showsEffect` says whether the task is in a state that the change
 * would have led to.
 */
export async function commitStateChange(
  kv: TaskStore,
  layout: TaskKeys,
  id: string,
  plan: (found: LocatedTask) => StateChangePlan | Promise<StateChangePlan>,
  showsEffect: (found: LocatedTask) => boolean = () => false,
): Promise<boolean> {
  let isUncertain = false;
  for (let races = 0; races < conflictRetriesMax; races++) {
    const found = await locateTask(kv, layout, id);
    if (found === undefined) return false;
    if (isUncertain && showsEffect(found)) return true;
    const move = await plan(found);
    if (typeof move === 'boolean' || found.location === undefined) return move === true;
    const compare = [
      { key: layout.recordPrefix + id, modRevision: found.recordRevision },
      { key: found.location.key, modRevision: found.location.modRevision },
      ...move.compare,
    ];
    const commit = (report: TaskTransition): ReturnType<TaskStore['txn']> =>
      kv.txn({ compare: [...compare, ...report.compare], success: [...move.success, ...report.success] });
    const { report = noParentReport } = move;
    const { response, wasRetried } = await retryUntilResponse(kv, () =>
      commit(report).catch((error: unknown) => {
        if (report !== noParentReport && KvorumError.is(error, 'DENIED')) return commit(noParentReport);
        throw error;
      }),
    );
    if (response.succeeded && move.isLast) return true;
    isUncertain ||= wasRetried;
  }
  const message = `task ${layout.prefix}${id} changed state ${conflictRetriesMax} times during the call; retry the call`;
  throw new KvorumError('CONFLICT', message, {
    details: { reason: 'contention' },
    outcome: isUncertain ? 'unknown' : 'none',
  });
}

/** Plans to delay a ready or running task, so that no worker moves it before the caller's next transaction. */
export async function planSetAside(
  kv: TaskStore,
  layout: TaskKeys,
  record: LocatedTask['record'],
  { state, key, queueEntry }: TaskLocation,
  isCancelled = false,
): Promise<PlannedChange> {
  // A claim and a status look for a journal or a cancellation request only if the queue entry has `isResumed`.
  const delayedEntry = state === 'running' || isCancelled ? { ...queueEntry, isResumed: true } : queueEntry;
  const delayed = buildMoveToDelayed(layout, delayedEntry, record, (await readClusterMs(kv)) + setAsideMs);
  return { compare: [], success: [{ delete: key }, ...delayed], isLast: false };
}

/**
 * Whether a task must be set aside before it can end. The next task with its ordering key, or its parent, may join
 * the partition that it leaves, and one transaction cannot both delete a key and add a sequential key under one prefix.
 */
export function mustLeavePartitionFirst(
  layout: TaskKeys,
  record: LocatedTask['record'],
  location: TaskLocation,
): boolean {
  if (location.state !== 'ready') return false;
  return location.queueEntry.holdsKey === true || unwrapEnvelope(record).envelope?.parent?.prefix === layout.prefix;
}

/** Plans the transaction that ends a task. The caller deletes the journal, if the task can have one. */
export async function planTaskEnd(
  kv: TaskStore,
  layout: TaskKeys,
  record: LocatedTask['record'],
  { state, key, queueEntry }: TaskLocation,
  outcome: 'cancelled' | 'discarded',
): Promise<PlannedChange> {
  const nowMs = await readClusterMs(kv);
  const { envelope } = unwrapEnvelope(record);
  const parent = envelope?.parent;
  const release = await planOrderingKeyRelease(kv, layout, queueEntry);
  const ended = { header: buildOutcome(outcome, record.header), payload: noPayload };
  const report = parent === undefined ? noParentReport : await planReportToParent(kv, parent, queueEntry.id, ended);
  const success: Step[] = [
    { delete: key },
    new Mailbox(layout, queueEntry.id, record.header.createdMs).buildClearStep(),
    { delete: layout.cancelPrefix + queueEntry.id },
    ...buildMoveToEnd(layout, queueEntry, { header: record.header, payload: noPayload }, outcome, nowMs),
    ...release.success,
  ];
  if (state === 'waiting') success.push({ increment: `${layout.orderingKeyPrefix}${queueEntry.key}`, by: -1 });
  if (queueEntry.hasLocator === true) success.push({ delete: layout.locatorPrefix + queueEntry.id });
  if (readCurrentHistory(layout, queueEntry.id, record.header, envelope) !== undefined) {
    success.push({ delete: { prefix: layout.historiesPrefix(queueEntry.id) } });
  }
  return { compare: release.compare, success, report, isLast: true };
}

async function readClusterMs(kv: TaskStore): Promise<number> {
  const clock = ClusterClock.forClient(kv);
  await clock.sync();
  return clock.wallMs();
}
