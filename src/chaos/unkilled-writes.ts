// Says how many kinds of write a thorough run left without a kill, and how long a run would cover them. No side effects.

import { formatCount } from './format.js';
import type { KillMoment } from './faults/aimed-kills.js';
import { runMinutesMax } from './plan.js';
import type { KillCoverage } from './write-kinds.js';

export type KillCoverageByMoment = Readonly<Record<KillMoment, KillCoverage>>;

const examplesMax = 3;
const roundingSeconds = 30;

/** Returns a warning, or `undefined` if each kind has had a kill at both moments. */
export function describeUnkilledWrites(coverage: KillCoverageByMoment, durationMs: number): string | undefined {
  const { afterWrite, beforeWrite } = coverage;
  const keys = [...new Set([...afterWrite.unkilledKeys, ...beforeWrite.unkilledKeys])];
  if (keys.length === 0) return undefined;
  const counts =
    `Of ${formatCount(afterWrite.kindCount, 'kind')} of write, ${afterWrite.unkilledKeys.length} got no kill after the write, ` +
    `and ${beforeWrite.unkilledKeys.length} none before the next one, such as ${keys.slice(0, examplesMax).join(', ')}.`;
  const factor = Math.max(lengthFactor(afterWrite), lengthFactor(beforeWrite));
  if (factor === 1)
    return `${counts} No service made these writes while a kill waited for them, so let your test repeat them.`;
  const seconds = Math.ceil(((durationMs / 1_000) * factor) / roundingSeconds) * roundingSeconds;
  const length = seconds > runMinutesMax * 60 ? 'even the longest run would not' : `--seconds ${seconds} would`;
  return `${counts} At this run's pace, ${length} cover them.`;
}

/** More time does not help the kinds that kills have waited for in vain. */
function lengthFactor({ kindCount, unkilledKeys, elusiveCount }: KillCoverage): number {
  const killedCount = Math.max(1, kindCount - unkilledKeys.length);
  return 1 + (unkilledKeys.length - elusiveCount) / killedCount;
}
