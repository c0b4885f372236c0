// Reads, writes and removes stored schedules without the task's schema, for the library, the CLI and the HTTP API.

import type { Kvorum, Step } from '../../client/index.js';
import { checkInteger, checkName, checkOptions } from '../common/arguments.js';
import { retryUntilResponse } from '../common/commit.js';
import { timedKey, type Layout } from './layout.js';
import { encodeStored, parseSchedule, type ScheduleRecord, type StoredRecord } from './records.js';
import type { SchedulePage, SchedulePageOptions, ScheduleStatus } from './schedule-types.js';

/** The highest format of schedules that this release can fire or replace. */
export const scheduleFormat = 1;

export function checkScheduleName(name: unknown): string {
  return checkName(name, 'the name of a schedule', 256);
}

/** The steps that store a schedule with its timer. */
export function buildScheduleSteps(layout: Layout, name: string, schedule: StoredRecord<ScheduleRecord>): Step[] {
  return [
    {
      put: layout.schedules + name,
      value: encodeStored(schedule.header, schedule.payload),
    },
    {
      put: timedKey(layout.scheduleTimers, schedule.header.nextMs, name),
      value: '',
    },
  ];
}

export async function readSchedules(
  kv: Pick<Kvorum, 'range'>,
  layout: Layout,
  options: SchedulePageOptions,
): Promise<SchedulePage> {
  const given = checkOptions(options, 'schedules', ['after', 'limit']);
  const limit = checkInteger(given.limit ?? 100, 'limit', 1, 1_000);
  const after = given.after === undefined ? undefined : layout.schedules + checkName(given.after, 'after');
  const schedules: ScheduleStatus[] = [];
  for await (const entry of kv.range({
    prefix: layout.schedules,
    after,
    limit: limit + 1,
  })) {
    if (schedules.length === limit) return { schedules, next: schedules.at(-1)?.name };
    const { timing, code, nextMs, lastTaskId, skipped } = parseSchedule(entry).header;
    schedules.push({
      name: entry.keyText.slice(layout.schedules.length),
      ...timing,
      code,
      nextMs,
      lastTaskId,
      skipped,
    });
  }
  return { schedules, next: undefined };
}

/** Returns whether the schedule existed. */
export async function removeSchedule(
  kv: Pick<Kvorum, 'get' | 'txn' | 'clock'>,
  layout: Layout,
  name: string,
): Promise<boolean> {
  const key = layout.schedules + checkScheduleName(name);
  for (let mayHaveRemoved = false; ;) {
    const entry = await kv.get(key);
    if (entry === undefined) return mayHaveRemoved;
    const timer = timedKey(layout.scheduleTimers, parseSchedule(entry).header.nextMs, name);
    const transaction = {
      compare: [{ key, modRevision: entry.modRevision }],
      success: [{ delete: key }, { delete: timer }],
    };
    const { response, isRepeat } = await retryUntilResponse(kv, () => kv.txn(transaction));
    if (response.succeeded) return true;
    mayHaveRemoved ||= isRepeat;
  }
}
