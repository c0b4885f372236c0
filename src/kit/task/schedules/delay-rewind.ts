// Corrects the due time of a scheduled run whose sleep or backoff began while the leader's clock was ahead. Its
// schedule would skip every time until then. How much of the delay has passed is unknown, so the delay begins anew.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Step } from '../../../client/index.js';
import { clockErrorMsMax } from '../../common/cluster-clock.js';
import { forEachInBatches, isOpen, readChildRecords, type ChildRecord } from '../stored/child-records.js';
import { TaskKeys, timedKey } from '../stored/layout.js';
import { buildMoveToDelayed } from '../stored/moves.js';
import {
  encodeStoredRecord,
  parseJournalEntry,
  parseQueueEntry,
  parseTaskRecord,
  type TaskRecord,
} from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';
import type { TaskWait } from '../types.js';

/** Corrects the delay of a run, and those of the descendants that it waits for. */
export async function rewindDelaysOfRun(queue: QueueContext, id: string): Promise<void> {
  const pending = [
    async (): Promise<void> => {
      const entry = await queue.kv.get(queue.layout.recordPrefix + id);
      await visit(queue.layout, { id, header: entry && parseTaskRecord(entry).header });
    },
  ];
  const visit = async (layout: TaskKeys, task: ChildRecord): Promise<void> => {
    if (task.header === undefined || !isOpen(task)) return;
    await rewindDelay(queue, layout, task.id, task.header);
    const children = task.header.waitingFor?.children;
    if (children === undefined) return;
    const childLayout = new TaskKeys(children.prefix);
    pending.push(async () =>
      forEachInBatches(await readChildRecords(queue.kv, children), (child) => visit(childLayout, child)),
    );
  };
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    await next().catch((error: unknown) => {
      // A task that this worker may not reach, or cannot parse, must not hold up the others.
      if (!KvorumError.is(error, 'DENIED') && !KvorumError.is(error, 'INVALID_VALUE')) throw error;
    });
  }
}

/** Restarts a delay that began in the future. `header` may be out of date: it only shows whether to look. */
export async function rewindDelay(
  { kv, clusterClock }: QueueContext,
  layout: TaskKeys,
  id: string,
  header: TaskRecord,
): Promise<void> {
  if (findFutureDelay(header, clusterClock.wallMs()) === undefined) return;
  // It may be this process whose view of the leader's clock is out of date.
  await clusterClock.sync(0);
  const nowMs = clusterClock.wallMs();
  const stored = await kv.get(layout.recordPrefix + id);
  const record = stored && parseTaskRecord(stored);
  const delay = record && findFutureDelay(record.header, nowMs);
  const delayed = delay && (await kv.get(timedKey(layout.delayed, delay.untilMs, id)));
  if (stored === undefined || record === undefined || delay === undefined || delayed === undefined) return;
  const restarted = { sinceMs: nowMs, untilMs: nowMs + delay.untilMs - delay.sinceMs };
  const waitingFor = record.header.waitingFor && { ...record.header.waitingFor, ...restarted };
  const moved = { header: { ...record.header, relativeDelay: restarted, waitingFor }, payload: record.payload };
  const success: Step[] = [
    { delete: delayed.keyText },
    ...buildMoveToDelayed(layout, parseQueueEntry(delayed), moved, restarted.untilMs),
  ];
  if (waitingFor !== undefined) {
    // The replay takes the end of a sleep from the journal, whose last entry it is.
    const [last] = await kv.range({ prefix: layout.journalPrefix(id), reverse: true, limit: 1 }).all();
    if (last === undefined || parseJournalEntry(last).header.wait?.untilMs !== delay.untilMs) return;
    success.push(buildWaitUpdate(last, waitingFor));
  }
  // The journal changes only under a claim, and a task cannot be claimed without leaving its key in at/.
  const compare = [stored, delayed].map(({ keyText, modRevision }) => ({ key: keyText, modRevision }));
  await kv.txn({ compare, success });
}

/** `relativeDelay` outlives its delay, so it counts only while it agrees with `dueMs`. */
function findFutureDelay({ relativeDelay, dueMs }: TaskRecord, nowMs: number): TaskRecord['relativeDelay'] {
  if (relativeDelay === undefined || relativeDelay.untilMs !== dueMs) return undefined;
  return relativeDelay.sinceMs > nowMs + clockErrorMsMax ? relativeDelay : undefined;
}

function buildWaitUpdate(entry: Entry, wait: TaskWait): Step {
  const { header, payload } = parseJournalEntry(entry);
  return { put: entry.keyText, value: encodeStoredRecord({ ...header, atMs: wait.sinceMs, wait }, payload) };
}
