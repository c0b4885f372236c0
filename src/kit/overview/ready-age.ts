// Measures how long the oldest ready task of a queue has been ready. A task stores no such time, and its creation time
// would make one that has just woken from a long wait look overdue. The store's history dates the revision that made
// it ready instead.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum } from '../../client/index.js';
import { hasNeverRun } from '../task/stored/first-run.js';
import { parseTimedKey, queuePartitionCount, revisionStampDigits, type TaskKeys } from '../task/stored/layout.js';
import { parseQueueEntry, parseTaskRecord } from '../task/stored/records.js';
import type { TaskCounts } from '../task/types.js';
import { readBacklogHeads } from './backlog-heads.js';
import type { ReadyWaiters } from './ready-waiters.js';

export interface MeasuredAge {
  readonly ageMs: number;
  /** The history does not reach back far enough, so the task may be older. */
  readonly isTruncated: boolean;
}

/** `revisionAt` is accurate to a second. */
const resolutionMs = 1_000;
/** Each halving doubles the precision of a large age: five give about 3%. */
const halvingsMax = 5;

/**
 * The longest wait for a worker. Only a worker makes a due task ready, or one whose worker has died, so those count
 * too. The time of a worker's death is unknown, so its task counts from its claim.
 */
export async function measureLongestWait(
  kv: Kvorum,
  layout: TaskKeys,
  counts: TaskCounts,
  readyWaiters: ReadyWaiters,
  nowMs: number,
): Promise<MeasuredAge> {
  const readFirst = (prefix: string): Promise<Entry[]> => kv.range({ prefix, limit: 1, keysOnly: true }).all();
  const ages = counts.ready > 0 ? [await measureOldestReadyAge(kv, layout, readyWaiters, nowMs)] : [];
  const [next] = counts.delayed > 0 ? await readFirst(layout.delayed) : [];
  if (next !== undefined)
    ages.push({ ageMs: Math.floor(nowMs - parseTimedKey(layout.delayed, next.keyText).timeMs), isTruncated: false });
  const [orphan] = counts.running > 0 && counts.workers === 0 ? await readFirst(layout.running) : [];
  if (orphan !== undefined) ages.push(await measureRevisionAge(kv, orphan.modRevision, nowMs));
  return {
    ageMs: Math.max(0, ...ages.map(({ ageMs }) => ageMs)),
    isTruncated: ages.some(({ isTruncated }) => isTruncated),
  };
}

async function measureOldestReadyAge(
  kv: Kvorum,
  layout: TaskKeys,
  { lastLeadingKeyByPartition }: ReadyWaiters,
  nowMs: number,
): Promise<MeasuredAge> {
  const readHead = (_: unknown, index: number): Promise<Entry[]> => {
    const prefix = layout.partitionPrefix(index);
    return kv.range({ prefix, after: lastLeadingKeyByPartition.get(prefix), limit: 1 }).all();
  };
  const heads = (await Promise.all(Array.from({ length: queuePartitionCount }, readHead))).flat();
  const backlogs = await readBacklogHeads(kv, layout);
  const { ageMs, isTruncated } = await measureOldestEntry(kv, layout, [...heads, ...backlogs.heads], nowMs);
  return { ageMs, isTruncated: isTruncated || backlogs.isTruncated };
}

/** How long the oldest of some ready or waiting tasks has been in its state. */
export async function measureOldestEntry(
  kv: Kvorum,
  layout: TaskKeys,
  heads: Entry[],
  nowMs: number,
): Promise<MeasuredAge> {
  const stampOf = ({ keyText }: Entry): string => keyText.slice(-revisionStampDigits);
  const [oldest] = heads.sort((a, b) => (stampOf(a) < stampOf(b) ? -1 : 1));
  if (oldest === undefined) return { ageMs: 0, isTruncated: false };
  const measured = await measureRevisionAge(kv, oldest.modRevision, nowMs);
  if (!measured.isTruncated) return measured;
  const sinceMs = await readFirstReadyTimeMs(kv, layout, oldest);
  return sinceMs === undefined ? measured : { ageMs: Math.max(measured.ageMs, nowMs - sinceMs), isTruncated: false };
}

/** Doubles an age until the revision is younger than that, and then bisects. The result is never too high. */
async function measureRevisionAge(kv: Kvorum, revision: number, nowMs: number): Promise<MeasuredAge> {
  let [lowMs, highMs, isTruncated] = [0, Infinity, false];
  const probe = async (ageMs: number): Promise<void> => {
    const revisionThen = await kv.revisionAt(Math.max(0, nowMs - ageMs)).catch((error: unknown) => {
      // If this clock is ahead, the time has not come yet in the cluster.
      if (KvorumError.is(error, 'INVALID_ARGUMENT')) return Infinity;
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
      return undefined;
    });
    if (revisionThen !== undefined && revisionThen >= revision && ageMs < nowMs) lowMs = ageMs;
    else [highMs, isTruncated] = [ageMs, revisionThen === undefined];
  };
  while (highMs === Infinity) await probe(Math.max(resolutionMs, 2 * lowMs));
  for (let halvings = 0; halvings < halvingsMax && highMs - lowMs > resolutionMs; halvings++)
    await probe((lowMs + highMs) / 2);
  return { ageMs: lowMs, isTruncated };
}

/** When a task became ready that has neither run nor been handed its ordering key. `undefined` for any other task. */
async function readFirstReadyTimeMs(kv: Kvorum, layout: TaskKeys, ready: Entry): Promise<number | undefined> {
  const queueEntry = parseQueueEntry(ready);
  const entry = await kv.get(layout.recordPrefix + queueEntry.id);
  if (entry === undefined || queueEntry.waitedAt !== undefined) return undefined;
  const { header } = parseTaskRecord(entry);
  return hasNeverRun(queueEntry, header) ? Math.max(header.createdMs, header.dueMs ?? 0) : undefined;
}
