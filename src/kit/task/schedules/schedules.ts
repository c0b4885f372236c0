// Defines and fires schedules. One transaction compares a schedule, advances it and starts an ordinary task, so
// each time fires once, and no run depends on the previous one to start the next (bullmq#1345).

import { KvorumError } from '../../../base/errors.js';
import type { Entry } from '../../../client/index.js';
import { checkInteger, checkOptions } from '../../common/arguments.js';
import { clockErrorMsMax } from '../../common/cluster-clock.js';
import { isTransient, retryUntilResponse } from '../../common/commit.js';
import { fingerprint } from '../../common/ids.js';
import { readPages } from '../../common/pages.js';
import { splitVersion } from '../../common/values.js';
import { parseTiming } from './cron.js';
import { rewindDelay, rewindDelaysOfRun } from './delay-rewind.js';
import { addFiredTime, nextUnfiredMs, readFiredTimes } from './fired-times.js';
import { countUnfired, findLatestUnfired } from './missed-times.js';
import { parseTimedKey, timedKey } from '../stored/layout.js';
import { buildGroupIndexWrites, buildMoveToReady, type TaskTransition } from '../stored/moves.js';
import {
  encodeStoredRecord,
  parseTaskRecord,
  parseSchedule,
  type ScheduleRecord,
  type StoredRecord,
} from '../stored/records.js';
import { buildScheduleSteps, checkScheduleName, formatOf, scheduleFormatVersion } from './schedule-records.js';
import { buildScheduledId } from '../stored/scheduled-ids.js';
import type { ScheduleOptions } from '../schedule-types.js';
import { parsePlacement, type QueueContext } from '../queue/settings.js';
import { checkNoFutureRevisionStamps } from '../queue/stamps.js';

type Schedule = StoredRecord<ScheduleRecord>;

/** How long a schedule that this worker cannot fire waits for the next try. */
const retryDelayMs = 60_000;
const catchUpMax = 1_000;
/** The bounds of the interval at which a missed time checks whether the previous run has finished. */
const catchUpWaitMsMin = 100;
const catchUpWaitMsMax = 10_000;

/** Creates or replaces a schedule. Returns whether that changed anything. */
export async function defineSchedule(queue: QueueContext, name: string, options: ScheduleOptions): Promise<boolean> {
  const { kv, layout, codeVersion, clusterClock } = queue;
  const key = layout.schedulesPrefix + checkScheduleName(name);
  const given = checkOptions(options, 'schedule', [
    'cron',
    'timeZone',
    'everyMs',
    'input',
    'catchUp',
    'group',
    'priority',
  ]);
  const timing = parseTiming(given);
  const payload = queue.inputFormat.encode('schedule', key, given.input);
  const catchUp = given.catchUp === undefined ? undefined : checkInteger(given.catchUp, 'catchUp', 1, catchUpMax);
  const settings = { catchUp, ...parsePlacement(given) };
  const definition = {
    ...settings,
    format: formatOf(settings),
    timing,
    hash: fingerprint(given.input),
    code: codeVersion,
  };
  await Promise.all([checkNoFutureRevisionStamps(queue), clusterClock.sync()]);
  for (let mayHaveChanged = false; ;) {
    const entry = await kv.get(key);
    if (entry !== undefined && (await rewindSchedule(queue, entry))) continue;
    const stored = entry && parseSchedule(entry);
    const old = stored?.header;
    if (old !== undefined && (old.code > codeVersion || old.format > scheduleFormatVersion)) return false;
    const keepsTiming = old !== undefined && fingerprint(old.timing) === fingerprint(timing);
    const keepsInput = old?.hash === definition.hash && hasSameVersion(stored?.payload, payload);
    const keepsSettings = Object.entries(settings).every(([field, value]) => Reflect.get(old ?? {}, field) === value);
    if (keepsTiming && keepsInput && keepsSettings && old.code === codeVersion) return mayHaveChanged;
    const fired = readFiredTimes(old ?? {});
    const nowMs = clusterClock.wallMs();
    // A time that is due still fires, whatever a deployment changes.
    const keepsNextTime = old !== undefined && (keepsTiming || old.nextMs <= nowMs);
    const nextMs = keepsNextTime ? old.nextMs : nextUnfiredMs(fired, timing, nowMs);
    const header = {
      ...definition,
      nextMs,
      lastTaskId: old?.lastTaskId,
      skipped: old?.skipped ?? 0,
      fired,
    };
    const isTimerMoved = old !== undefined && old.nextMs !== nextMs;
    const transaction = {
      compare: [{ key, modRevision: entry?.modRevision ?? 0 }],
      success: [
        ...(isTimerMoved ? [{ delete: timedKey(layout.scheduleTimersPrefix, old.nextMs, name) }] : []),
        ...buildScheduleSteps(layout, name, { header, payload }),
      ],
    };
    const { response, wasRetried } = await retryUntilResponse(kv, () => kv.txn(transaction));
    if (response.succeeded) return true;
    mayHaveChanged ||= wasRetried;
  }
}

/** Moves back every schedule that a wrong clock has advanced too far, and the delays of its last run. */
export async function rewindSchedules(queue: QueueContext, signal: AbortSignal): Promise<void> {
  await queue.clusterClock.sync();
  for await (const page of readPages(queue.kv, { prefix: queue.layout.schedulesPrefix, signal })) {
    for (const listed of page) {
      let entry: Entry | undefined = listed;
      while (entry !== undefined && (await rewindSchedule(queue, entry))) entry = await queue.kv.get(listed.keyText);
      const lastTaskId = entry && readLastTaskId(entry);
      if (lastTaskId !== undefined) await rewindDelaysOfRun(queue, lastTaskId);
    }
  }
}

function readLastTaskId(entry: Entry): string | undefined {
  try {
    return parseSchedule(entry).header.lastTaskId;
  } catch {
    // A schedule that cannot be read is reported when it is due.
    return undefined;
  }
}

/** Moves a schedule back if an unfired time lies before its next one. Returns true if it must be read again. */
async function rewindSchedule({ kv, layout, clusterClock }: QueueContext, entry: Entry): Promise<boolean> {
  if (planRewind(entry, clusterClock.wallMs()) === undefined) return false;
  // It may be this process whose view of the leader's clock is out of date.
  await clusterClock.sync(0);
  const rewound = planRewind(entry, clusterClock.wallMs());
  if (rewound === undefined) return false;
  const name = entry.keyText.slice(layout.schedulesPrefix.length);
  const timer = timedKey(layout.scheduleTimersPrefix, parseSchedule(entry).header.nextMs, name);
  const isUnchanged = { key: entry.keyText, modRevision: entry.modRevision };
  const transaction = {
    compare: [isUnchanged],
    success: [{ delete: timer }, ...buildScheduleSteps(layout, name, rewound)],
  };
  await retryUntilResponse(kv, () => kv.txn(transaction));
  return true;
}

function planRewind(entry: Entry, nowMs: number): Schedule | undefined {
  try {
    const { header, payload } = parseSchedule(entry);
    if (header.format > scheduleFormatVersion) return undefined;
    const fired = readFiredTimes(header);
    if (nextUnfiredMs(fired, header.timing, nowMs + clockErrorMsMax) >= header.nextMs) return undefined;
    return { header: { ...header, fired, nextMs: nextUnfiredMs(fired, header.timing, nowMs) }, payload };
  } catch {
    // A schedule that cannot be read is reported when it is due.
    return undefined;
  }
}

function hasSameVersion(stored: Uint8Array | undefined, given: Uint8Array): boolean {
  return stored !== undefined && splitVersion(stored).version === splitVersion(given).version;
}

/** Removes these due timers, and fires their schedules. One that fails is reported and delays no other. */
export async function fireSchedules(
  queue: QueueContext,
  timers: readonly Entry[],
  nowMs: number,
  reportError: (error: unknown) => void,
): Promise<void> {
  const { kv, layout } = queue;
  const fireOrPostpone = async ({ keyText: timer }: Entry): Promise<void> => {
    const name = parseTimedKey(layout.scheduleTimersPrefix, timer).id;
    try {
      await fireSchedule(queue, name, timer, nowMs);
    } catch (cause) {
      if (isTransient(cause) || KvorumError.is(cause, 'CLOSED')) throw cause;
      const reason = cause instanceof Error ? cause.message : String(cause);
      reportError(
        new Error(`schedule ${layout.prefix}${name} cannot fire, and is retried in a minute: ${reason}`, { cause }),
      );
      const later = timedKey(layout.scheduleTimersPrefix, nowMs + retryDelayMs, name);
      await kv.txn({
        compare: [{ key: timer, exists: true }],
        success: [{ delete: timer }, { put: later, value: '' }],
      });
    }
  };
  await Promise.all(timers.map(fireOrPostpone));
}

/** A timer is only a hint: the schedule's own `nextMs` decides. */
async function fireSchedule(queue: QueueContext, name: string, timer: string, nowMs: number): Promise<void> {
  const { kv, layout } = queue;
  const key = layout.schedulesPrefix + name;
  for (;;) {
    const entry = await kv.get(key);
    const schedule = entry && parseSchedule(entry);
    const isDue = schedule !== undefined && schedule.header.nextMs <= nowMs;
    const run = isDue ? await planScheduledRun(queue, name, schedule, nowMs) : { compare: [], success: [] };
    // While it catches up, its next time can be the very one to which its timer was put off.
    const isRewritten = run.success.some((step) => 'put' in step && step.put === timer);
    const { succeeded } = await kv.txn({
      compare: [{ key, modRevision: entry?.modRevision ?? 0 }, ...run.compare],
      success: [...(isRewritten ? [] : [{ delete: timer }]), ...run.success],
    });
    if (succeeded) return;
  }
}

/**
 * Plans the run of one due time. Without `catchUp` that is the first, and the others are skipped, as all are while the
 * previous run is unfinished. With it, the latest of the due times wait for their turns instead.
 */
async function planScheduledRun(
  queue: QueueContext,
  name: string,
  { header, payload }: Schedule,
  nowMs: number,
): Promise<TaskTransition> {
  const { kv, layout } = queue;
  if (header.format > scheduleFormatVersion) throw new Error(`it has format ${header.format}; upgrade the workers`);
  const { timing, lastTaskId, catchUp, group, priority } = header;
  const { timeMs, skippedCount } = chooseDueTime(header, nowMs);
  const id = buildScheduledId(name, timeMs);
  const recordKey = layout.recordPrefix + id;
  const [existing, previous] = await Promise.all([
    kv.get(recordKey),
    lastTaskId === undefined ? undefined : kv.get(layout.recordPrefix + lastTaskId),
  ]);
  const fired = addFiredTime(readFiredTimes(header), timing, timeMs);
  const nextMs = nextUnfiredMs(fired, timing, catchUp === undefined ? nowMs : timeMs);
  const advance = (changes: Partial<ScheduleRecord>): TaskTransition['success'] =>
    buildScheduleSteps(layout, name, {
      header: { ...header, nextMs, fired, skipped: header.skipped + skippedCount, ...changes },
      payload,
    });
  // This time has fired before if the schedule was defined again after the leader's clock went back.
  if (existing !== undefined) return { compare: [], success: advance({ lastTaskId: id }) };
  const previousRun = previous && parseTaskRecord(previous).header;
  if (lastTaskId !== undefined && previousRun !== undefined && previousRun.outcome === undefined) {
    // A worker that had not yet noticed a corrected clock may have delayed the run after `rewindSchedules`.
    await rewindDelay(queue, layout, lastTaskId, previousRun);
    if (catchUp === undefined) return { compare: [], success: advance({ skipped: header.skipped + skippedCount + 1 }) };
    const waitMs = Math.min(Math.max((nowMs - previousRun.createdMs) / 4, catchUpWaitMsMin), catchUpWaitMsMax);
    return { compare: [], success: [{ put: timedKey(layout.scheduleTimersPrefix, nowMs + waitMs, name), value: '' }] };
  }
  const record = { hash: header.hash, group, priority, createdMs: nowMs };
  return {
    compare: [{ key: recordKey, exists: false }],
    success: [
      ...advance({ lastTaskId: id }),
      { put: recordKey, value: encodeStoredRecord(record, payload) },
      buildMoveToReady(layout, { id, group, priority }, nowMs),
      ...buildGroupIndexWrites(layout, id, record),
    ],
  };
}

/** Returns the time to run, and how many other due times will not. */
function chooseDueTime(header: ScheduleRecord, nowMs: number): { timeMs: number; skippedCount: number } {
  const { timing, nextMs, catchUp } = header;
  const fired = readFiredTimes(header);
  const skippedCount = Math.max(0, 1 + countUnfired(fired, timing, nextMs, nowMs) - (catchUp ?? 1));
  if (catchUp === undefined || skippedCount === 0) return { timeMs: nextMs, skippedCount };
  return {
    timeMs: findLatestUnfired(fired, timing, { afterMs: nextMs, untilMs: nowMs, count: catchUp }),
    skippedCount,
  };
}
