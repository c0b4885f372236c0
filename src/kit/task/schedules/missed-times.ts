// Counts and lists the times of a schedule that have passed, in steps that do not grow with each missed minute.

import { countTimes } from './cron.js';
import { nextUnfiredMs } from './fired-times.js';
import type { FiredTimes } from '../stored/records.js';
import type { ScheduleTiming } from '../schedule-types.js';

/** Counts the times after `afterMs`, up to and including `untilMs`, that have not fired. */
export function countUnfired(fired: FiredTimes, timing: ScheduleTiming, afterMs: number, untilMs: number): number {
  return fired.reduce(
    (count, [fromMs, toMs]) => count - countTimes(timing, Math.max(afterMs, fromMs - 1), Math.min(untilMs, toMs)),
    countTimes(timing, afterMs, untilMs),
  );
}

/** The earliest of the last `count` unfired times up to `untilMs`. That many must lie after `afterMs`. */
export function findLatestUnfired(
  fired: FiredTimes,
  timing: ScheduleTiming,
  { afterMs, untilMs, count }: Readonly<Record<'afterMs' | 'untilMs' | 'count', number>>,
): number {
  let [fromMs, foundCount] = [untilMs, 0];
  for (let spanMs = 1_000; foundCount < count && fromMs > afterMs; spanMs *= 2) {
    const earlierMs = Math.max(afterMs, untilMs - spanMs);
    [fromMs, foundCount] = [earlierMs, foundCount + countUnfired(fired, timing, earlierMs, fromMs)];
  }
  for (; foundCount >= count; foundCount--) fromMs = nextUnfiredMs(fired, timing, fromMs);
  return fromMs;
}
