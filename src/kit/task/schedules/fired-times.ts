// Remembers which times of a schedule have fired or were skipped, as a bounded list of intervals. When the leader's
// clock goes back, a schedule may go back with it, but only to times outside these intervals. The records of its
// tasks cannot tell that, because they are deleted after `keepMs`.

import { nextTimeMs } from './cron.js';
import type { FiredTimes, ScheduleRecord } from '../stored/records.js';
import { parseScheduledMs } from '../stored/scheduled-ids.js';
import type { ScheduleTiming } from '../schedule-types.js';

/** Each catch-up after missed times begins an interval. Above this number the oldest two are joined. */
const intervalsMax = 16;

/** The intervals of a stored schedule. Workers of 0.3.0 add none, so every time up to their last task counts. */
export function readFiredTimes({ fired = [], lastTaskId }: Pick<ScheduleRecord, 'fired' | 'lastTaskId'>): FiredTimes {
  const lastMs = parseScheduledMs(lastTaskId ?? '');
  if (lastMs === undefined || findInterval(fired, lastMs) !== undefined) return fired;
  const earlier = fired.filter(([, toMs]) => toMs < lastMs);
  return [...earlier.slice(0, -1), [earlier.at(-1)?.[0] ?? 0, lastMs], ...fired.slice(earlier.length)];
}

export function addFiredTime(fired: FiredTimes, timing: ScheduleTiming, timeMs: number): FiredTimes {
  if (findInterval(fired, timeMs) !== undefined) return fired;
  const earlier = fired.filter(([, toMs]) => toMs < timeMs);
  const later = fired.slice(earlier.length);
  const last = earlier.at(-1);
  const isAdjacent = last !== undefined && nextTimeMs(timing, last[1]) >= timeMs;
  const all: FiredTimes = isAdjacent
    ? [...earlier.slice(0, -1), [last[0], timeMs], ...later]
    : [...earlier, [timeMs, timeMs], ...later];
  const [first, second, ...rest] = all;
  return first && second && all.length > intervalsMax ? [[first[0], second[1]], ...rest] : all;
}

/** The first time of a schedule after `afterMs` that has not fired. */
export function nextUnfiredMs(fired: FiredTimes, timing: ScheduleTiming, afterMs: number): number {
  const timeMs = nextTimeMs(timing, afterMs);
  const interval = findInterval(fired, timeMs);
  return interval === undefined ? timeMs : nextUnfiredMs(fired, timing, interval[1]);
}

function findInterval(fired: FiredTimes, timeMs: number): FiredTimes[number] | undefined {
  return fired.find(([fromMs, toMs]) => fromMs <= timeMs && timeMs <= toMs);
}
