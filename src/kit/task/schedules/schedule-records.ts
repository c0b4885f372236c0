// Reads, writes and removes stored schedules without the task's schema, for the library, the CLI and the HTTP API.

import type { Kvorum, Step } from '../../../client/index.js';
import { omitUndefined } from '../../../client/internal.js';
import { checkInteger, checkName, checkOptions } from '../../common/arguments.js';
import { retryUntilResponse } from '../../common/commit.js';
import { timedKey, type TaskKeys } from '../stored/layout.js';
import { encodeStoredRecord, parseSchedule, type ScheduleRecord, type StoredRecord } from '../stored/records.js';
import type { SchedulePage, SchedulePageOptions, ScheduleStatus } from '../schedule-types.js';

/** The highest format of schedules that this release can fire or replace. */
export const scheduleFormatVersion = 2;

/** A worker of 0.9.0 fires only format 1, which has none of these fields. */
export function formatOf({ catchUp, group, priority }: Partial<ScheduleRecord>): number {
  return (catchUp ?? group ?? priority) === undefined ? 1 : 2;
}

export function checkScheduleName(name: unknown): string {
  return checkName(name, 'the name of a schedule', 256);
}

/** The steps that store a schedule with its timer. */
export function buildScheduleSteps(layout: TaskKeys, name: string, schedule: StoredRecord<ScheduleRecord>): Step[] {
  return [
    {
      put: layout.schedulesPrefix + name,
      value: encodeStoredRecord(schedule.header, schedule.payload),
    },
    {
      put: timedKey(layout.scheduleTimersPrefix, schedule.header.nextMs, name),
      value: '',
    },
  ];
}

export async function readSchedules(
  kv: Pick<Kvorum, 'range'>,
  layout: TaskKeys,
  options: SchedulePageOptions,
): Promise<SchedulePage> {
  const given = checkOptions(options, 'schedules', ['after', 'limit']);
  const limit = checkInteger(given.limit ?? 100, 'limit', 1, 1_000);
  const after = given.after === undefined ? undefined : layout.schedulesPrefix + checkName(given.after, 'after');
  const schedules: ScheduleStatus[] = [];
  for await (const entry of kv.range({
    prefix: layout.schedulesPrefix,
    after,
    limit: limit + 1,
  })) {
    if (schedules.length === limit) return { schedules, next: schedules.at(-1)?.name };
    const { timing, code, nextMs, lastTaskId, skipped, catchUp, group, priority } = parseSchedule(entry).header;
    schedules.push({
      name: entry.keyText.slice(layout.schedulesPrefix.length),
      ...timing,
      code,
      nextMs,
      lastTaskId,
      skipped,
      ...omitUndefined({ catchUp, group, priority }),
    });
  }
  return { schedules, next: undefined };
}

/** Returns whether the schedule existed. */
export async function removeSchedule(
  kv: Pick<Kvorum, 'get' | 'txn' | 'clock'>,
  layout: TaskKeys,
  name: string,
): Promise<boolean> {
  const key = layout.schedulesPrefix + checkScheduleName(name);
  for (let mayHaveRemoved = false; ;) {
    const entry = await kv.get(key);
    if (entry === undefined) return mayHaveRemoved;
    const timer = timedKey(layout.scheduleTimersPrefix, parseSchedule(entry).header.nextMs, name);
    const transaction = {
      compare: [{ key, modRevision: entry.modRevision }],
      success: [{ delete: key }, { delete: timer }],
    };
    const { response, wasRetried } = await retryUntilResponse(kv, () => kv.txn(transaction));
    if (response.succeeded) return true;
    mayHaveRemoved ||= wasRetried;
  }
}
