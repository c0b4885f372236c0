// Computes the overview's statistics for one task queue.

import type { Kvorum } from '../../client/index.js';
import { TaskAdmin } from '../task/admin/admin.js';
import { TaskKeys, timedKey } from '../task/stored/layout.js';
import { parseSchedule } from '../task/stored/records.js';
import { measureLongestWait } from './ready-age.js';
import { findReadyWaiters, noReadyWaiters } from './ready-waiters.js';
import type { KitSummary, TruncatedFigure } from './types.js';
import { measureKeyWaits } from './waiting-age.js';

/** A schedule or task that is this late is not merely waiting for a worker's next check. */
const overdueAfterMs = 60_000;
/** A schedule is stored with its input, which can be large. */
const scheduleBytesMax = 1_048_576;
/** Finding out whether a task is blocked takes several reads, so fewer tasks are examined than are scanned. */
const scannedKeysPerExaminedTask = 10;

/** `scannedMax` limits the keys that are read from each index. */
export async function summarizeQueue(
  kv: Kvorum,
  prefix: string,
  nowMs: number,
  scannedMax: number,
): Promise<KitSummary> {
  const admin = new TaskAdmin(kv, prefix);
  const layout = new TaskKeys(prefix);
  const examinedMax = Math.ceil(scannedMax / scannedKeysPerExaminedTask);
  const [{ counts, stuck }, blocked, { isPaused, running: runningMax }, overdue, overdueTasks] = await Promise.all([
    admin.countsBounded(scannedMax),
    admin.countBlocked(examinedMax),
    admin.limits(),
    countOverdueSchedules(kv, layout, nowMs - overdueAfterMs, examinedMax),
    kv.count({ start: layout.delayed, end: timedKey(layout.delayed, nowMs - overdueAfterMs) }),
  ]);
  const readyWaiters = runningMax === undefined ? noReadyWaiters : await findReadyWaiters(kv, layout, scannedMax);
  const [oldest, keyWaits] = await Promise.all([
    measureLongestWait(kv, layout, counts, readyWaiters, nowMs),
    measureKeyWaits(kv, layout, readyWaiters, nowMs, scannedMax),
  ]);
  const scans: [TruncatedFigure, { readonly isTruncated: boolean }][] = [
    ['stuck', stuck],
    ['blocked', blocked],
    ['oldestReadyAgeMs', oldest],
    ['overdueSchedules', overdue],
    ['waiting', readyWaiters],
    ['oldestWaitingAgeMs', keyWaits.all],
    ['busyKeyAgeMs', keyWaits.busy],
  ];
  return {
    kind: 'queue',
    prefix,
    // These numbers are read at different revisions.
    ready: Math.max(0, counts.ready - stuck.ready - readyWaiters.count),
    running: Math.max(0, counts.running - stuck.running),
    delayed: Math.max(0, counts.delayed - stuck.delayed),
    overdueTasks: Math.min(overdueTasks, Math.max(0, counts.delayed - stuck.delayed)),
    stuck: counts.stuck,
    dead: counts.dead,
    blocked: blocked.count,
    oldestReadyAgeMs: oldest.ageMs,
    waiting: counts.waiting + readyWaiters.count,
    oldestWaitingAgeMs: keyWaits.all.ageMs,
    busyKeyAgeMs: keyWaits.busy.ageMs,
    overdueSchedules: overdue.count,
    workers: counts.workers,
    isPaused,
    truncated: scans.flatMap(([figure, { isTruncated }]) => (isTruncated ? [figure] : [])),
  };
}

/**
 * Counts the schedules that were due before `dueBeforeMs`. The timers show all of them while no worker runs. A worker
 * that cannot fire a schedule postpones its timer, so only the schedule itself shows that.
 */
async function countOverdueSchedules(
  kv: Kvorum,
  layout: TaskKeys,
  dueBeforeMs: number,
  examinedMax: number,
): Promise<{ count: number; isTruncated: boolean }> {
  let [count, examined, bytes] = [0, 0, 0];
  for await (const entry of kv.range({ prefix: layout.schedulesPrefix, limit: examinedMax + 1 })) {
    if (++examined > examinedMax || bytes > scheduleBytesMax) {
      const start = layout.scheduleTimersPrefix;
      const timers = await kv.count({ start, end: timedKey(start, dueBeforeMs) });
      return { count: Math.max(count, timers), isTruncated: true };
    }
    bytes += entry.value.length;
    if (parseSchedule(entry).header.nextMs < dueBeforeMs) count++;
  }
  return { count, isTruncated: false };
}
