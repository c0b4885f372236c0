// Warns of a task's time that is probably a mistake: a delay or Unix seconds in place of Unix milliseconds, or the real
// date in a test cluster that has another one.

import type { Kvorum } from '../../../client/index.js';
import { platform } from '../../../client/internal.js';

const yearMs = 365 * 86_400_000;
const distanceMsMin = 20 * yearMs;

const warnedClocks = new WeakSet<Kvorum['clock']>();

/** Warns once for each client. `time` is valid, and `what` names it. */
export function warnOfDistantTime(clock: Kvorum['clock'], what: string, time: Date | number): void {
  const problem = warnedClocks.has(clock) ? undefined : describeProblem(time, clock.wallMs());
  if (problem === undefined) return;
  warnedClocks.add(clock);
  platform.warn(`${what} is ${new Date(time).toISOString()}, ${problem}`);
}

function describeProblem(time: Date | number, nowMs: number): string | undefined {
  const timeMs = Number(time);
  // The time 0 is a common way to say "at once".
  if (timeMs <= 0) return undefined;
  const addDelay = 'give a time in Unix milliseconds, such as kv.clock.wallMs() + delayMs';
  if (nowMs - timeMs > distanceMsMin) return `which was decades ago, so the task is due at once; ${addDelay}`;
  // On the clock of a test cluster, a delay looks like a time. But a time that was computed from that clock is rarely round.
  const isRound = typeof time === 'number' && timeMs % 1_000 === 0 && nowMs % 1_000 !== 0;
  if (isRound && nowMs < yearMs && timeMs < yearMs)
    return `which looks like a delay, and would be due at once outside a test cluster; ${addDelay}`;
  const isTestClock = Math.abs(nowMs - platform.wallMs()) > yearMs;
  if (!isTestClock || timeMs - nowMs <= distanceMsMin) return undefined;
  return `but the test cluster's date is ${new Date(nowMs).toISOString()}; use kv.clock.wallMs() in place of Date.now(), or testCluster({ startDate: Date.now() })`;
}
