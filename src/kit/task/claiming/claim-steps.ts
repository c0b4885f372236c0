// Builds the transaction steps that claim tasks, and interprets their results.

import type { CompareOptions, Step, StepResult, TransactionOutcome } from '../../../client/index.js';
import type { ClaimedTask } from '../attempt/claim.js';
import { hasNeverRun, isUnclaimed } from '../stored/first-run.js';
import { buildHolderHint } from '../stored/key-holders.js';
import { buildLocatedAppend } from '../stored/locators.js';
import { buildReturnToReady, tasksPerTransactionMax } from '../stored/moves.js';
import { isInTransit, needsOrderingKey, type ClaimableTask } from './ready-partition.js';
import { encodeQueueEntry, noPayload, parseTaskRecord, type TaskQueueEntry } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';

/**
 * Builds the step that claims a task if it is still in its partition. If another task holds its ordering key,
 * the step parks the task instead: it moves it to the wait queue of that key. Either way it parks the
 * tasks in `queuedBehind`, so that a long run of one key leaves its partition in a few round trips. A task
 * in transit takes its key in the same way, but then moves to its backlog.
 */
export function buildClaimStep(
  queue: QueueContext,
  workerId: string,
  task: ClaimableTask,
  queuedBehind: readonly ClaimableTask[],
): Step {
  const { kv, layout } = queue;
  const { key, queueEntry, turn } = task;
  const isQueued = { key, exists: true };
  const claim = isInTransit(task) ? buildMoveToBacklog(queue, task) : buildMoveToRunning(queue, workerId, task);
  if (turn !== undefined) {
    const compare: CompareOptions[] = [isQueued, { key: turn.key, exists: true }];
    if (queueEntry.group !== undefined)
      compare.push({ key: layout.groupLimitsPrefix + queueEntry.group, modRevision: turn.limitsRevision });
    return { transaction: { compare, success: turn.isSingle ? [...claim, { delete: turn.key }] : claim } };
  }
  if (!needsOrderingKey(queueEntry)) return { transaction: { compare: [isQueued], success: claim } };
  const counter = layout.orderingKeyPrefix + queueEntry.key;
  const waiters = layout.orderingKeyWaitersPrefix(queueEntry.key);
  const toWaiters = (entries: readonly ClaimableTask[]): Step[] =>
    entries.flatMap((entry) => [
      { delete: entry.key },
      ...buildLocatedAppend(layout, waiters, entry.queueEntry, kv.clock),
    ]);
  const count = queuedBehind.length + 1;
  const areQueued = [isQueued, ...queuedBehind.map((entry) => ({ key: entry.key, exists: true }))];
  const park = [...toWaiters([{ key, queueEntry }, ...queuedBehind]), { increment: counter, by: count }];
  return {
    transaction: {
      compare: [...areQueued, { key: counter, exists: false }],
      success: [...claim, ...toWaiters(queuedBehind), { put: counter, value: `${count}` }],
      failure: [{ transaction: { compare: areQueued, success: park } }],
    },
  };
}

function buildMoveToRunning(
  { layout, codeVersion }: QueueContext,
  workerId: string,
  { key, queueEntry }: ClaimableTask,
): Step[] {
  return [
    { get: layout.recordPrefix + queueEntry.id },
    // Cancelling a ready task normally ends it at once. A cancellation request can be pending only if the
    // task has run before or holds its ordering key, so only then is it read.
    ...(queueEntry.isResumed === true || queueEntry.holdsKey === true
      ? [{ get: layout.cancelPrefix + queueEntry.id }]
      : []),
    { delete: key },
    ...(queueEntry.hasLocator === true ? [{ delete: layout.locatorPrefix + queueEntry.id }] : []),
    {
      put: layout.running + queueEntry.id,
      value: encodeQueueEntry({ ...toClaimedQueueEntry(queueEntry, codeVersion), worker: workerId }),
    },
  ];
}

function buildMoveToBacklog({ kv, layout }: QueueContext, { key, queueEntry }: ClaimableTask): Step[] {
  const holder = { ...queueEntry, holdsKey: queueEntry.key === undefined ? undefined : true };
  const hint = needsOrderingKey(queueEntry) ? buildHolderHint(layout, holder) : [];
  return [{ delete: key }, ...buildReturnToReady(layout, holder, kv.clock), ...hint];
}

export function toClaimedTask(
  { codeVersion, layout }: QueueContext,
  queueEntry: TaskQueueEntry,
  [stored, cancel]: readonly StepResult[],
  revision: number,
): Omit<ClaimedTask, 'countedAtMs' | 'isRunningLimited'> {
  const claimed = {
    queueEntry: toClaimedQueueEntry(queueEntry, codeVersion),
    revision,
    isCancelled: cancel?.entry !== undefined,
  };
  try {
    const record = parseTaskRecord(stored?.entry ?? { keyText: layout.recordPrefix + queueEntry.id, value: noPayload });
    return { ...claimed, record, isFirstRun: hasNeverRun(queueEntry, record.header) };
  } catch (corruptionError) {
    const header = { hash: '', key: queueEntry.key, createdMs: 0 };
    return { ...claimed, record: { header, payload: noPayload }, isFirstRun: false, corruptionError };
  }
}

/**
 * Splits entries into batches that fit the limit of nested transactions. Tasks in transit get batches of their own,
 * because one transaction cannot both delete a key of a backlog and append to it.
 */
export function splitClaims(entries: readonly ClaimableTask[], countMax: number): ClaimableTask[][] {
  const batches: ClaimableTask[][] = [];
  let nested = 0;
  for (const entry of entries) {
    // An entry that needs its key uses a second nested transaction.
    const needed = needsOrderingKey(entry.queueEntry) ? 2 : 1;
    const last = batches.at(-1);
    const isSameKind = last?.[0] !== undefined && isInTransit(last[0]) === isInTransit(entry);
    const fits = isSameKind && last.length < countMax && nested + needed <= tasksPerTransactionMax;
    if (fits) last.push(entry);
    else batches.push([entry]);
    nested = fits ? nested + needed : needed;
  }
  return batches;
}

/** The attempt is counted at the claim, so that a task that kills its process runs out of attempts too. */
function toClaimedQueueEntry(queueEntry: TaskQueueEntry, ownCodeVersion: number): ClaimedTask['queueEntry'] {
  return {
    ...queueEntry,
    attempt: (queueEntry.attempt ?? 0) + 1,
    holdsKey: queueEntry.key === undefined ? undefined : true,
    hasLocator: undefined,
    queuedMs: undefined,
    code: isUnclaimed(queueEntry) ? ownCodeVersion : queueEntry.code,
  };
}

export function wasQueuedBehindOrderingKey(outcome: TransactionOutcome | undefined): boolean {
  return outcome?.results[0]?.transaction?.succeeded === true;
}
