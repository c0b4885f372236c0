// Computes the times of a schedule from a cron expression and a time zone, or from an interval. It reads no clock.

import { Cron } from 'croner';
import { describeArgument, invalidArgumentError } from '../../../client/internal.js';
import { checkInteger } from '../../common/arguments.js';
import type { ScheduleTiming } from '../schedule-types.js';

const dayMs = 86_400_000;
const cronCharactersMax = 500;

/** Validates the timing, and returns it in the form that is stored. Throws INVALID_ARGUMENT. */
export function parseTiming({ cron, timeZone, everyMs }: ScheduleTiming): ScheduleTiming {
  if ((cron === undefined) === (everyMs === undefined))
    throw invalidArgumentError('a schedule needs either cron or everyMs');
  if (everyMs === undefined)
    return {
      cron: checkCron(cron),
      timeZone: checkTimeZone(timeZone ?? 'UTC'),
    };
  if (timeZone !== undefined) throw invalidArgumentError('timeZone applies only to cron, not to everyMs');
  return { everyMs: checkInteger(everyMs, 'everyMs', 1_000, 366 * dayMs) };
}

function checkCron(value: unknown): string {
  const fields = typeof value === 'string' && value.length <= cronCharactersMax ? value.trim().split(/\s+/) : [];
  // Croner takes text with a colon for a date.
  if (fields.length !== 5 || fields.some((field) => field.includes(':'))) {
    const advice =
      fields.length === 6 ? '; there is no field for seconds, so leave it out, or use everyMs instead' : '';
    throw invalidArgumentError(
      `cron must have five fields (minute, hour, day, month, weekday) and at most ${cronCharactersMax} characters, such as '0 9 * * MON-FRI', not ${describeArgument(value)}${advice}`,
    );
  }
  const cron = fields.join(' ');
  try {
    findMatchAfter(cron, 0);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message.replace(/^CronPattern: /, '') : String(cause);
    throw invalidArgumentError(`cron ${describeArgument(cron)} is invalid: ${reason}`, cause);
  }
  return cron;
}

function checkTimeZone(value: unknown): string {
  const message = `timeZone must be an IANA name such as 'Europe/Oslo', or an offset such as '+01:00', not ${describeArgument(value)}`;
  if (typeof value !== 'string') throw invalidArgumentError(message);
  try {
    createLocalClock(value);
  } catch (cause) {
    throw invalidArgumentError(message, cause);
  }
  return value;
}

/**
 * The first time of a schedule after `afterMs`. When daylight saving begins or ends, a local time that is skipped
 * fires after the gap, and one that is repeated fires once. A schedule for every hour keeps its pace instead.
 */
export function nextTimeMs({ cron = '', timeZone = 'UTC', everyMs }: ScheduleTiming, afterMs: number): number {
  if (everyMs !== undefined) return (Math.floor(afterMs / everyMs) + 1) * everyMs;
  if (timeZone === 'UTC') return findMatchAfter(cron, afterMs);
  if (cron.split(' ')[1] === '*') return findMatchAfter(cron, afterMs, timeZone);
  // Croner skips or repeats such times for steps and ranges, and skips a gap that ends at midnight. It therefore
  // only searches the calendar here.
  const toLocalMs = createLocalClock(timeZone);
  for (let localMs = toLocalMs(afterMs); ;) {
    localMs = findMatchAfter(cron, localMs);
    const timeMs = localToEpochMs(localMs, toLocalMs);
    if (timeMs > afterMs) return timeMs;
  }
}

/** Counts the times after `afterMs`, up to and including `untilMs`. */
export function countTimes(timing: ScheduleTiming, afterMs: number, untilMs: number): number {
  const { timeZone = 'UTC', everyMs } = timing;
  if (untilMs <= afterMs) return 0;
  if (everyMs !== undefined) return Math.floor(untilMs / everyMs) - Math.floor(afterMs / everyMs);
  const toLocalMs = createLocalClock(timeZone);
  const countBetween = (fromMs: number, toMs: number): number => {
    let count = 0;
    for (let timeMs = nextTimeMs(timing, fromMs); timeMs <= toMs; timeMs = nextTimeMs(timing, timeMs)) count++;
    return count;
  };
  let [total, countedUntilMs] = [0, afterMs];
  let wholeDayCount: number | undefined;
  // All matching days on which the clocks do not change have the same times, so only the first is searched.
  for (let timeMs = nextTimeMs(timing, afterMs); timeMs <= untilMs; timeMs = nextTimeMs(timing, countedUntilMs)) {
    const beforeDayMs = timeMs - (toLocalMs(timeMs) % dayMs) - 1;
    const dayEndMs = beforeDayMs + dayMs;
    const isRegular = toLocalMs(dayEndMs) - toLocalMs(beforeDayMs) === dayMs;
    const isWhole = isRegular && beforeDayMs >= countedUntilMs && dayEndMs <= untilMs;
    const toMs = Math.min(dayEndMs, untilMs);
    total += isWhole ? (wholeDayCount ??= countBetween(beforeDayMs, toMs)) : countBetween(countedUntilMs, toMs);
    countedUntilMs = toMs;
  }
  return total;
}

function findMatchAfter(cron: string, afterMs: number, timezone?: string): number {
  const next = new Cron(cron, timezone === undefined ? { utcOffset: 0 } : { timezone }).nextRun(new Date(afterMs));
  if (next === null) throw new Error('no date matches it');
  return next.getTime();
}

/** Converts Unix milliseconds to what the zone's clocks show then, counted as if that were UTC. */
type LocalClock = (timeMs: number) => number;

function createLocalClock(timeZone: string): LocalClock {
  const format = new Intl.DateTimeFormat('en-US', {
    timeZone,
    timeZoneName: 'longOffset',
  });
  return (timeMs) => {
    const [, sign = '+', hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(timeMs)) ?? [];
    return timeMs + (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  };
}

/** The first time at which the local clock shows `localMs` or has passed it. */
function localToEpochMs(localMs: number, toLocalMs: LocalClock): number {
  const withOffsetAt = (timeMs: number): number => localMs - (toLocalMs(timeMs) - timeMs);
  const candidates = [withOffsetAt(localMs - dayMs), withOffsetAt(localMs + dayMs)];
  let timeMs = Math.min(...candidates);
  while (toLocalMs(timeMs) < localMs) timeMs += 60_000;
  return timeMs;
}
