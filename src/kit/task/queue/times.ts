// Validates the times and durations of tasks, and refuses one that was given in place of the other.

import type { Kvorum } from '../../../client/index.js';
import { describeArgument, invalidArgumentError } from '../../../client/internal.js';
import { checkInteger } from '../../common/arguments.js';
import { timeMsMax } from '../stored/layout.js';

type Clock = Pick<Kvorum['clock'], 'wallMs'>;

export const yearMs = 365 * 86_400_000;
/** Read as Unix milliseconds, a delay and a time in Unix seconds both lie further back than this. */
const ageMsMax = 20 * yearMs;
const waitMsMax = 36_500 * 86_400_000;

/** Returns whole Unix milliseconds. The time 0 is a common way to say "at once". */
export function checkTime(clock: Clock, time: unknown, what: string): number {
  const timeMs = time instanceof Date ? time.getTime() : time;
  if (typeof timeMs !== 'number' || !(timeMs >= 0 && timeMs <= timeMsMax)) {
    throw invalidArgumentError(
      `${what} must be a date or Unix milliseconds, 0 .. ${timeMsMax}, not ${describeArgument(timeMs)}`,
    );
  }
  if (timeMs === 0 || clock.wallMs() - timeMs <= ageMsMax) return Math.ceil(timeMs);
  throw invalidArgumentError(
    `${what} is ${timeMs}, which in Unix milliseconds is ${new Date(timeMs).toISOString()}, more than 20 years ago; add a delay to the current time, as in kv.clock.wallMs() + delayMs, multiply Unix seconds by 1000, or give 0 for "at once"`,
  );
}

/** Returns the whole milliseconds of a wait. */
export function checkDuration(clock: Clock, duration: unknown, what: string): number {
  const durationMs = checkInteger(typeof duration === 'number' ? Math.ceil(duration) : duration, what, 0, waitMsMax);
  if (durationMs < ageMsMax || Math.abs(durationMs - clock.wallMs()) > 2 * yearMs) return durationMs;
  throw invalidArgumentError(
    `${what} is ${durationMs} ms, about ${Math.round(durationMs / yearMs)} years, and looks like the time ${new Date(durationMs).toISOString()}; subtract kv.clock.wallMs() from a time`,
  );
}
