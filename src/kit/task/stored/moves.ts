// Builds the transaction steps that move a task to its next state. Each state has its own key, so a move
// writes the new key. The caller adds the compare and the deletion of the old key. This file has no Node
// imports.

import type { CompareOptions, Kvorum, PutStampedStep, PutStep, Step } from '../../../client/index.js';
import { buildHolderHint } from './key-holders.js';
import {
  backlogOf,
  prefixRangeEnd,
  revisionStampDigits,
  timedKey,
  type TaskKeys,
  type TaskPlacement,
} from './layout.js';
import { buildLocatedAppend } from './locators.js';
import {
  encodeStoredRecord,
  encodeQueueEntry,
  parseQueueEntry,
  type Outcome,
  type StoredRecord,
  type TaskRecord,
  type TaskQueueEntry,
} from './records.js';

/**
 * The most tasks that one transaction moves. Each takes a nested transaction, and the limit for those is 64.
 */
export const tasksPerTransactionMax = 63;

export interface TaskTransition {
  readonly compare: readonly CompareOptions[];
  readonly success: readonly Step[];
}

/** For the commit that creates the task's record. */
export function buildMoveToReady(
  layout: TaskKeys,
  { id, key, group, priority }: TaskQueueEntry,
  createdMs: number,
): PutStampedStep {
  const queueEntry = { id, key, group, priority, queuedMs: createdMs };
  return { putStamped: layout.readyPrefixFor(queueEntry), value: encodeQueueEntry(queueEntry) };
}

/** The task's key in the index of its group, if it has a backlog. */
export function groupIndexKey(layout: TaskKeys, id: string, placement: TaskPlacement): string | undefined {
  const backlog = backlogOf(placement);
  return backlog === undefined ? undefined : layout.groupIndexPrefix(backlog) + id;
}

/** For the commit that creates the task's record. The creation time separates tasks that have had the same id. */
export function buildGroupIndexWrites(layout: TaskKeys, id: string, record: TaskRecord): PutStep[] {
  const key = groupIndexKey(layout, id, record);
  return key === undefined ? [] : [{ put: key, value: `${record.createdMs}` }];
}

/** For any later commit. */
export function buildReturnToReady(
  layout: TaskKeys,
  queueEntry: TaskQueueEntry,
  clock: Kvorum['clock'],
): [PutStampedStep, PutStep] {
  return buildLocatedAppend(layout, layout.readyPrefixFor(queueEntry), queueEntry, clock);
}

/** The record keeps `dueMs`, so that the key of a delayed task can be found from its id. */
export function buildMoveToDelayed(
  layout: TaskKeys,
  queueEntry: TaskQueueEntry,
  { header, payload }: StoredRecord<TaskRecord>,
  dueMs: number,
): PutStep[] {
  return [
    { put: layout.recordPrefix + queueEntry.id, value: encodeStoredRecord({ ...header, dueMs }, payload) },
    {
      put: timedKey(layout.delayed, dueMs, queueEntry.id),
      value: encodeQueueEntry({ ...queueEntry, worker: undefined }),
    },
  ];
}

/** Ends a task, or makes it a dead letter. Does not release its ordering key. */
export function buildMoveToEnd(
  layout: TaskKeys,
  queueEntry: TaskQueueEntry,
  { header, payload }: StoredRecord<TaskRecord>,
  outcome: Outcome,
  endedMs: number,
): PutStep[] {
  const { id, attempt: attempts } = queueEntry;
  // Once the undo has finished, its cause is the record's error again.
  const undoCause = outcome === 'discarded' ? header.undoCause : undefined;
  const record = encodeStoredRecord(
    { ...header, dueMs: undefined, waitingFor: undefined, undoCause, outcome, endedMs, attempts },
    payload,
  );
  // `queue/sweeper.ts` parses this value.
  const backlog = backlogOf(header);
  const indexValue = backlog === undefined ? outcome : `${outcome} 0 ${backlog}`;
  const indexWrite =
    outcome === 'dead'
      ? { put: layout.dead + id, value: encodeQueueEntry({ ...queueEntry, worker: undefined, stuckAt: undefined }) }
      : { put: timedKey(layout.ended, endedMs, id), value: indexValue };
  return [{ put: layout.recordPrefix + id, value: record }, indexWrite];
}

export interface OrderingKeyRelease extends TaskTransition {
  /** Identifies the state that the compare expects. */
  readonly expectedState: string;
}

/** Releases the task's ordering key without a read. The compare fails if another task waits for that key. */
export function releaseIfNoWaiters(layout: TaskKeys, { key, holdsKey }: TaskQueueEntry): OrderingKeyRelease {
  if (key === undefined || holdsKey !== true) return { compare: [], success: [], expectedState: '' };
  const counter = layout.orderingKeyPrefix + key;
  return { compare: [{ key: counter, value: '1' }], success: buildKeyDeletes(layout, key), expectedState: '' };
}

/** Deleting a hint that does not exist writes nothing. */
function buildKeyDeletes(layout: TaskKeys, key: string): Step[] {
  return [{ delete: layout.orderingKeyPrefix + key }, { delete: layout.keyHolderPrefix + key }];
}

/**
 * Releases the task's ordering key, or hands it to the first waiter. Tasks that start to wait meanwhile sort
 * after that waiter, so they do not invalidate the move.
 */
export async function planOrderingKeyRelease(
  kv: Pick<Kvorum, 'txn' | 'clock'>,
  layout: TaskKeys,
  queueEntry: TaskQueueEntry,
): Promise<OrderingKeyRelease> {
  const { key, holdsKey, waitedAt = '' } = queueEntry;
  if (key === undefined || holdsKey !== true) return releaseIfNoWaiters(layout, queueEntry);
  const [counter, waiters] = [layout.orderingKeyPrefix + key, layout.orderingKeyWaitersPrefix(key)];
  const { results } = await kv.txn({
    success: [{ get: counter }, { range: { start: waiters + waitedAt, end: prefixRangeEnd(waiters), limit: 1 } }],
  });
  const waiter = results[1]?.entries?.[0];
  if (waiter === undefined) {
    // The search starts at this task's own former position among the waiters. If the queue was copied to a
    // store with lower revisions, later waiters sort before that position, so search again from the start.
    if (waitedAt !== '' && results[0]?.entry?.text() !== '1') {
      return planOrderingKeyRelease(kv, layout, { ...queueEntry, waitedAt: undefined });
    }
    const modRevision = results[0]?.entry?.modRevision ?? 0;
    return {
      compare: [{ key: counter, modRevision }],
      success: buildKeyDeletes(layout, key),
      expectedState: `${modRevision}`,
    };
  }
  const next = { ...parseQueueEntry(waiter), holdsKey: true, waitedAt: waiter.keyText.slice(-revisionStampDigits) };
  return {
    compare: [{ key: waiter.keyText, exists: true }],
    success: [
      { delete: waiter.keyText },
      { increment: counter, by: -1 },
      ...buildReturnToReady(layout, next, kv.clock),
      ...buildHolderHint(layout, next),
    ],
    expectedState: waiter.keyText,
  };
}
