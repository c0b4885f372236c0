// Discards a task: ends it without running any of its code, and records which undos or confirms were left out. A
// forced discard does so in any state, and also cancels the task's descendants.

import type { Entry, Step } from '../../../client/index.js';
import { retryUntilResponse } from '../../common/commit.js';
import { readPages } from '../../common/pages.js';
import { cancelDescendants, parseCancellation, partlyDoneError, recordDeniedQueues } from './cancel.js';
import { readChildGroups } from '../stored/child-records.js';
import { readJournal } from './details.js';
import { stepId, type Journal, type StepState } from '../stored/journal.js';
import type { TaskKeys } from '../stored/layout.js';
import type { LocatedTask, TaskLocation } from '../stored/locate.js';
import type { TaskRecord } from '../stored/records.js';
import {
  commitStateChange,
  mustLeavePartitionFirst,
  planSetAside,
  planTaskEnd,
  type PlannedChange,
  type StateChangePlan,
  type TaskStore,
} from '../stored/state-change.js';
import type { SkippedSteps } from '../types.js';

const listedStepsMax = 100;

/** Discards the task if `applies` accepts its state. */
export function discardTask(
  kv: TaskStore,
  layout: TaskKeys,
  id: string,
  applies: (location: TaskLocation) => boolean,
  isForced = false,
): Promise<boolean> {
  const plan = (found: LocatedTask): StateChangePlan | Promise<StateChangePlan> =>
    found.location !== undefined && applies(found.location) && planDiscard(kv, layout, found, found.location, isForced);
  return commitStateChange(kv, layout, id, plan, ({ record }) => record.header.outcome === 'discarded');
}

/**
 * Returns whether it has ended the task or freed the slot of an overdue handler.
 *
 * The task ends before its children are cancelled. In the other order, its last child would wake it, and it could
 * begin its next step. The key abandoned/<id> lets a worker or a later call finish what this call could not.
 */
export async function forceDiscard(kv: TaskStore, layout: TaskKeys, id: string): Promise<boolean> {
  const isDiscarded = await discardTask(kv, layout, id, () => true, true);
  // A task that has ended in another way can have left an overdue handler.
  const hasOverdue = !isDiscarded && (await kv.count({ prefix: layout.overdueHandlersPrefix(id) })) > 0;
  if (hasOverdue) await retryUntilResponse(kv, () => kv.txn({ success: buildFenceSteps(layout, id) }));
  // Workers react to the write of this key, so it does no harm if it stays.
  if (isDiscarded || hasOverdue) await kv.txn({ success: [{ delete: layout.fenceKey }] }).catch(() => undefined);
  try {
    const abandoned = await kv.get(layout.abandonedPrefix + id);
    if (abandoned !== undefined) await cancelAbandoned(kv, abandoned);
    return isDiscarded || hasOverdue;
  } catch (cause) {
    throw partlyDoneError(`task ${layout.prefix}${id} has ended`, cause);
  }
}

/** Cancels the descendants that forced discards have left, because their callers crashed or were denied access. */
export async function cancelAllAbandoned(kv: TaskStore, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  for await (const page of readPages(kv, { prefix: layout.abandonedPrefix, signal })) {
    for (const entry of page) await cancelAbandoned(kv, entry);
  }
}

async function cancelAbandoned(kv: TaskStore, entry: Entry): Promise<void> {
  const { keyText: key, createRevision } = entry;
  const denials = await cancelDescendants(kv, parseCancellation(entry).childGroups ?? []);
  if (denials.size > 0) await recordDeniedQueues(kv, key, denials);
  else await kv.txn({ compare: [{ key, createRevision }], success: [{ delete: key }] });
}

async function planDiscard(
  kv: TaskStore,
  layout: TaskKeys,
  found: LocatedTask,
  location: TaskLocation,
  isForced: boolean,
): Promise<PlannedChange> {
  const { record } = found;
  const { id } = location.queueEntry;
  // A running saga could write its journal faster than this call reads it, so it loses its claim first.
  const isRunningSaga = location.state === 'running' && (await kv.get(layout.journalEntryKey(id, 0))) !== undefined;
  if (isRunningSaga || mustLeavePartitionFirst(layout, record, location))
    return planSetAside(kv, layout, record, location);
  // A dead letter has been undone already.
  const saga = location.state === 'dead' ? undefined : await readJournal(kv, layout, id, found);
  const skipped = saga && listSkippedSteps(layout.prefix + id, record.header, saga.journal);
  const header = { ...record.header, skipped, undoCause: saga?.undoCause };
  const end = await planTaskEnd(kv, layout, { ...record, header }, location, 'discarded');
  if (saga === undefined && !isForced) return end;
  const childGroups = saga?.journal.childGroups ?? (await readChildGroups(kv, layout, id, found));
  const success = [...end.success, { delete: { prefix: layout.journalPrefix(id) } }];
  if (isForced) success.push(...buildFenceSteps(layout, id));
  if (isForced && childGroups.length > 0)
    success.push({ put: layout.abandonedPrefix + id, value: JSON.stringify({ childGroups }) });
  const isJournalUnchanged = { key: layout.journalEntryKey(id, saga?.journal.length ?? 0), exists: false };
  return { ...end, compare: [...end.compare, isJournalUnchanged], success };
}

function buildFenceSteps(layout: TaskKeys, id: string): Step[] {
  return [{ delete: { prefix: layout.overdueHandlersPrefix(id) } }, { put: layout.fenceKey, value: '' }];
}

function listSkippedSteps(
  taskId: string,
  { decision: kind = 'undo' }: TaskRecord,
  journal: Journal<unknown>,
): SkippedSteps | undefined {
  const isPending = ({ state, wait, functions, isFromHistory }: StepState<unknown>): boolean => {
    // The steps that a dead letter has kept have no undo.
    if (state === 'undone' || state === 'confirmed' || (kind === 'undo' && isFromHistory === true)) return false;
    return functions?.includes(kind) ?? (wait === undefined || (wait.kind === 'children' && kind === 'undo'));
  };
  const steps = journal
    .allSteps()
    .flatMap((step, index) =>
      journal.stepAt(index) !== undefined && isPending(step)
        ? [{ name: step.name, id: stepId(taskId, index, step) }]
        : [],
    );
  return steps.length === 0 ? undefined : { kind, count: steps.length, steps: steps.slice(0, listedStepsMax) };
}
