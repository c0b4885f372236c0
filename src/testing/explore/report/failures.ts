// Builds the errors with which `explore` rejects.

import { inspect } from 'node:util';
import { KvorumError } from '../../../base/errors.js';
import { countOf } from '../../../base/plural.js';
import { formatRepeatOptions } from '../../cluster/repeat-options.js';
import { startMsOf, type RunPlan } from '../plan.js';
import type { RealWork } from '../run/real-work.js';
import type { RunOutcome } from '../run/run.js';
import type { RunEnd } from '../run/stage.js';
import type { ExploreFault } from '../types.js';
import { errorSignature, fullMessage, isError, withMessage } from './errors.js';
import { explainFaults } from './effects.js';
import { tellStory } from './story.js';
import { adviseOnRealWork, describeLikelyCauses, describeRealWork } from './surroundings.js';

export interface ReportOptions {
  readonly isFull: boolean;
  /** The real work that may have caused the failure. */
  readonly suspects: readonly RealWork[];
}

/** A longer TTL or timer, such as that of a session, is hardly part of a recovery. */
const recoveryMsMax = 3_600_000;

/** Equal for two runs that fail in the same way. `undefined` for a run that has passed. */
export function failureSignature({ end }: RunOutcome): string | undefined {
  if (end.type === 'passed') return undefined;
  return end.type === 'hung' ? 'hung' : errorSignature(end.error);
}

/** The error for a run that fails because of its faults. `runNumber` is absent for a replay. */
export function bugError(outcome: RunOutcome, { isFull, suspects }: ReportOptions, runNumber?: number): Error {
  const { firedFaults, plan, end } = outcome;
  const subject = runNumber === undefined ? 'The replay' : `Run ${runNumber}`;
  return storyError(
    outcome,
    isFull,
    `${subject} ${end.type === 'hung' ? 'hangs' : 'fails'} with ${countOf(firedFaults.length, 'fault')}`,
    [
      ...explainFaults(outcome),
      ...warnOfSlowRecovery(outcome),
      ...(suspects.length > 0 ? [`${describeRealWork(suspects)}, so that may be the cause.`] : []),
      describeRepeat(plan),
    ],
  );
}

/** A correct service fails too if its recovery takes longer than `settle` and the caller wait. */
function warnOfSlowRecovery({ durations }: RunOutcome): string[] {
  const { excessiveTtlMs = Infinity, excessiveTimerMs = Infinity } = durations;
  const shortestMs = Math.min(excessiveTtlMs, excessiveTimerMs);
  if (shortestMs > recoveryMsMax) return [];
  const limit = `${shortestMs === excessiveTtlMs ? 'TTL' : 'timer'} of ${Math.round(shortestMs / 1_000)} s`;
  return [
    `A ${limit} is in use, but explore waits only two minutes. If the recovery depends on it, shorten it in this test.`,
  ];
}

export function faultFreeError(outcome: RunOutcome, { isFull, suspects }: ReportOptions): Error {
  const { end, plan } = outcome;
  const failure = `${end.type === 'hung' ? 'hangs' : 'fails'} without any fault${plan.nodes === 1 ? '' : ` on ${plan.nodes} nodes`}`;
  if (suspects.length > 0) {
    const headline = `${describeRealWork(suspects)}. That may be why it ${failure}`;
    return storyError(outcome, isFull, headline, [...adviseOnRealWork(suspects), describeRepeat(plan)]);
  }
  return storyError(outcome, isFull, `The scenario ${failure}`, [
    `If the service and the assertion are right, look at what surrounds them. ${describeLikelyCauses()}`,
    describeRepeat(plan),
  ]);
}

/** The error for a run that passes if virtual time stands still during its real work. */
export function realWorkError(realWork: readonly RealWork[], failed: RunOutcome): Error {
  const result = `The service may be right: a run that waited for that work passed. Without waiting, it ended with: ${describeEnd(failed.end)}`;
  return errorAfter(failed, [`${describeRealWork(realWork)}.`, ...adviseOnRealWork(realWork), result]);
}

export function nondeterminismError(difference: string, outcome: RunOutcome, realWork: readonly RealWork[]): Error {
  const finding = `differs between two runs with the same seed and faults: ${difference}.`;
  if (realWork.length === 0) return errorAfter(outcome, [`The scenario ${finding}`, describeLikelyCauses()]);
  return errorAfter(outcome, [`${describeRealWork(realWork)}. It ${finding}`, ...adviseOnRealWork(realWork)]);
}

/** The error for a run without faults that fails now, although it has passed before. */
export function leakError(failed: RunOutcome, runCount: number): Error {
  return errorAfter(failed, [
    'The scenario differs between two runs, because an earlier run has left state behind. ' +
      `Without faults, it passed at first, but after ${countOf(runCount, 'run')} it ends with: ${describeEnd(failed.end)}`,
    'Look for module state, such as a queue, a mutex or a cache, which an instance may have died in. ' +
      'Create it in the start function, so that each instance has its own.',
  ]);
}

function errorAfter({ end, plan }: RunOutcome, lines: readonly string[]): Error {
  const repeat = `Repeat the search with the options ${formatRepeatOptions(plan.seed, startMsOf(plan))}`;
  return new Error([...lines, repeat].join('\n'), end.type === 'failed' ? { cause: end.error } : {});
}

export function staleReplayError({ end }: RunOutcome, { kind, at, nth }: ExploreFault): KvorumError {
  const message =
    `the replay is out of date: its fault ${kind} no longer fires at request ${nth} of "${at}", so it proves nothing; ` +
    'remove the option replay to search again';
  return new KvorumError('INVALID_ARGUMENT', message, { cause: end.type === 'failed' ? end.error : undefined });
}

export function describeEnd(end: RunEnd): string {
  if (end.type === 'passed') return 'it passed';
  return end.type === 'hung' ? end.reason : fullMessage(end.error).trimEnd();
}

function storyError(outcome: RunOutcome, isFull: boolean, headline: string, closingLines: readonly string[]): Error {
  const { end } = outcome;
  const error = end.type === 'failed' ? end.error : undefined;
  const compared =
    isError(error) && 'actual' in error ? inspect([error.actual, Reflect.get(error, 'expected')], { depth: 4 }) : '';
  const story = tellStory(outcome, `${describeEnd(end)} ${compared}`, isFull);
  const paragraphs = [`${headline}: ${describeEnd(end)}`, story.join('\n'), closingLines.join('\n')];
  const message = paragraphs.filter((paragraph) => paragraph !== '').join('\n\n');
  return end.type === 'failed' ? withMessage(error, message) : new Error(message);
}

function describeRepeat(plan: RunPlan): string {
  return `Repeat it with the option replay: ${JSON.stringify(plan)}`;
}
