// The periodic check of a task that waits for children. A child can end without reporting to its parent: its worker
// may lack the right, or a tool of 0.2.0 may have ended it. The worker that runs the timers makes the check without
// a claim, so it takes no slot, uses up no `starts`, and does not call the handler.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum, Step } from '../../../client/index.js';
import { isTransient } from '../../common/commit.js';
import { tryParseRecord } from '../../common/json-record.js';
import { forEachInBatches, isOpen, readChildRecords } from '../stored/child-records.js';
import { buildOutcome, buildStoreOutcomeStep, type ParentWakeRecord } from '../stored/child-report.js';
import { TaskKeys, timedKey } from '../stored/layout.js';
import { Mailbox } from '../stored/mailbox.js';
import { buildMoveToDelayed } from '../stored/moves.js';
import { encodeQueueEntry, noPayload, parseTaskRecord, type TaskQueueEntry } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';
import type { ChildTasks } from '../types.js';

/** This is below the shortest `keepMs`, so that the check still finds the record of a child that has ended. */
const recheckIntervalMsMax = 300_000;
const recheckIntervalMsMin = 1_000;

/** When to check a parent that has waited since `sinceMs`. The intervals double, with no count to store. */
export function nextCheckMs(sinceMs: number, nowMs: number): number {
  return nowMs + Math.min(recheckIntervalMsMin + Math.max(0, nowMs - sinceMs), recheckIntervalMsMax);
}

/** Checks the parents among these due entries of at/. Returns the entries that must become ready. */
export async function postponeWaitingParents(queue: QueueContext, due: readonly Entry[]): Promise<Entry[]> {
  const postponed = new Set<Entry>();
  await forEachInBatches(due, async (entry) => {
    const queueEntry = tryParseRecord<TaskQueueEntry>(entry.value, { id: 'string' });
    try {
      if (queueEntry?.awaitsChildren === true && (await postponeParent(queue, entry, queueEntry))) postponed.add(entry);
    } catch (error) {
      // Any other error must not hold up the timers. The worker that claims the task meets it and reports it.
      if (isTransient(error) || KvorumError.is(error, 'CLOSED')) throw error;
    }
  });
  return due.filter((entry) => !postponed.has(entry));
}

/** Calls `store` with the step that stores the outcome of each child that has ended, or is gone, without reporting. */
export async function storeUnreportedOutcomes(
  kv: Pick<Kvorum, 'get' | 'range'>,
  mailbox: Mailbox,
  children: ChildTasks,
  store: (step: Step) => Promise<unknown>,
): Promise<void> {
  const records = await readChildRecords(kv, children);
  const stored = await kv.range({ prefix: mailbox.outcomesPrefix, keysOnly: true }).all();
  const keys = new Set(stored.map(({ keyText }) => keyText));
  const unreported = records.filter((child) => !isOpen(child) && !keys.has(mailbox.outcomeKey(child.id)));
  await forEachInBatches(unreported, async ({ id }) => {
    const entry = await kv.get(new TaskKeys(children.prefix).recordPrefix + id);
    const record = entry && parseTaskRecord(entry);
    const state = record === undefined ? 'missing' : record.header.outcome;
    if (state === undefined) return;
    const payload = (state === 'succeeded' ? record?.payload : undefined) ?? noPayload;
    await store(buildStoreOutcomeStep(mailbox, id, { header: buildOutcome(state, record?.header), payload }, []));
  });
}

/** Delays a parent until its next check. Returns false if it has no open children, or has moved meanwhile. */
async function postponeParent(
  { kv, layout, clusterClock }: QueueContext,
  { keyText, modRevision }: Entry,
  queueEntry: TaskQueueEntry,
): Promise<boolean> {
  const stored = await kv.get(layout.recordPrefix + queueEntry.id);
  const record = stored && parseTaskRecord(stored);
  const { children, sinceMs = 0 } = record?.header.waitingFor ?? {};
  if (record === undefined || children === undefined) return false;
  const mailbox = new Mailbox(layout, queueEntry.id, record.header.createdMs);
  // The record of a delayed task changes only together with its key in at/.
  const isUnmoved = { key: keyText, modRevision };
  await storeUnreportedOutcomes(kv, mailbox, children, (step) => kv.txn({ compare: [isUnmoved], success: [step] }));
  const dueMs = nextCheckMs(sinceMs, clusterClock.wallMs());
  const wake: ParentWakeRecord = {
    idPrefix: children.idPrefix,
    key: timedKey(layout.delayed, dueMs, queueEntry.id),
    ticket: encodeQueueEntry(queueEntry),
  };
  const { succeeded } = await kv.txn({
    compare: [isUnmoved, { key: mailbox.openChildrenKey, value: { '!=': '0' } }],
    success: [
      { delete: keyText },
      ...buildMoveToDelayed(layout, queueEntry, record, dueMs),
      { put: mailbox.parentWakeKey, value: JSON.stringify(wake) },
    ],
  });
  return succeeded;
}
