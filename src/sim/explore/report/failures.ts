// Builds the errors with which `explore` rejects.

import { inspect } from 'node:util';
import { KvorumError } from '../../../base/errors.js';
import type { RunPlan } from '../plan.js';
import type { RunOutcome } from '../run/run.js';
import type { RunEnd } from '../run/stage.js';
import type { ExploreFault } from '../types.js';
import { errorSignature, fullMessage, isError, withMessage } from './errors.js';
import { explainFaults } from './fault-words.js';
import { tellStory } from './story.js';

const likelyCauses =
  'Likely causes are module state that one run leaves to the next, and real I/O, which virtual time does not wait for: ' +
  'sockets, files, import(), or a timer function that was stored before the search began. ' +
  'Create all state inside the scenario, and use fakes for partners.';

/** A longer TTL or timer, such as that of a session, is hardly part of a recovery. */
const recoveryMsMax = 3_600_000;

/** Equal for two runs that fail in the same way. `undefined` for a run that has passed. */
export function failureSignature({ end }: RunOutcome): string | undefined {
  if (end.type === 'passed') return undefined;
  return end.type === 'hung' ? 'hung' : errorSignature(end.error);
}

export function countOf(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

/** The error for a run that fails because of its faults. `runNumber` is absent for a replay. */
export function bugError(outcome: RunOutcome, runNumber?: number): Error {
  const { firedFaults, plan, end } = outcome;
  const subject = runNumber === undefined ? 'The replay' : `Run ${runNumber}`;
  return storyError(
    outcome,
    `${subject} ${end.type === 'hung' ? 'hangs' : 'fails'} with ${countOf(firedFaults.length, 'fault')}`,
    [
      ...explainFaults(firedFaults, plan),
      ...warnOfSlowRecovery(outcome),
      `Repeat it with the option ${formatReplay(plan)}`,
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

export function faultFreeError(outcome: RunOutcome): Error {
  const { end, plan } = outcome;
  const cluster = plan.nodes === 1 ? '' : ` on ${plan.nodes} nodes`;
  return storyError(outcome, `The scenario ${end.type === 'hung' ? 'hangs' : 'fails'} without any fault${cluster}`, [
    `If the service and the assertion are right, look at what surrounds them. ${likelyCauses}`,
  ]);
}

/** `failed` is the one of the two runs that has failed, if any. */
export function nondeterminismError(difference: string, failed?: RunOutcome): Error {
  const message = `The scenario differs between two runs with the same seed and faults: ${difference}.\n${likelyCauses}`;
  return failed?.end.type === 'failed' ? new Error(message, { cause: failed.end.error }) : new Error(message);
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

function storyError(outcome: RunOutcome, headline: string, closingLines: readonly string[]): Error {
  const { end } = outcome;
  const error = end.type === 'failed' ? end.error : undefined;
  const compared =
    isError(error) && 'actual' in error ? inspect([error.actual, Reflect.get(error, 'expected')], { depth: 4 }) : '';
  const story = tellStory(outcome, `${describeEnd(end)} ${compared}`);
  const paragraphs = [`${headline}: ${describeEnd(end)}`, story.join('\n'), closingLines.join('\n')];
  const message = paragraphs.filter((paragraph) => paragraph !== '').join('\n\n');
  return end.type === 'failed' ? withMessage(error, message) : new Error(message);
}

function formatReplay(plan: RunPlan): string {
  return `replay: ${JSON.stringify(plan)}`;
}
