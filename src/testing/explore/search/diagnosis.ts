// Decides whose fault a failure is, before it is reported as a bug of the service.

import {
  bugError,
  describeEnd,
  failureSignature,
  faultFreeError,
  leakError,
  nondeterminismError,
  realWorkError,
} from '../report/failures.js';
import type { RunOutcome } from '../run/run.js';
import type { Runner } from './runner.js';
import { firedPlanOf, shrink, type ShrinkLimits } from './shrink.js';
import { restartIfStoredDateIsNeeded } from './stored-date.js';

/** Shrinks the failure of a trial, and repeats it for its story. */
export async function explainFailure(
  runner: Runner,
  baseline: RunOutcome,
  failed: RunOutcome,
  runNumber: number,
  limits: ShrinkLimits,
): Promise<Error> {
  runner.activity = `shrinking the failure of run ${runNumber}`;
  const control = await runner.runOnce(baseline.plan, baseline.mode);
  if (control.end.type !== 'passed') return diagnoseLeak(runner, control, runNumber);
  const smallest = await shrink(runner, failed, limits);
  const outcome = await runner.runOnce(firedPlanOf(smallest), { ...smallest.mode, isForStory: true });
  if (failureSignature(outcome) !== failureSignature(failed)) {
    return diagnoseDifference(
      runner,
      `run ${runNumber} failed with "${describeEnd(failed.end)}", but its repetition did not`,
      failed,
    );
  }
  return diagnoseFailure(runner, outcome, runNumber);
}

/** `failed` has a story. `runNumber` is absent for a replay, and for a run without faults. */
export async function diagnoseFailure(runner: Runner, failed: RunOutcome, runNumber?: number): Promise<Error> {
  const { end, realWork, firedFaults } = await repeatWithRealWork(runner, failed);
  const hasSameFaults = firedFaults.length === failed.firedFaults.length;
  if (realWork.length > 0 && end.type === 'passed' && hasSameFaults) return realWorkError(realWork, failed);
  await restartIfStoredDateIsNeeded(runner, failed);
  // Waiting cannot make a timer or a socket part of virtual time, so those remain suspects.
  const report = {
    isFull: runner.hasFullStory,
    suspects: realWork.filter(({ kind }) => kind !== 'threadPool' && kind !== 'files'),
  };
  return failed.firedFaults.length === 0 ? faultFreeError(failed, report) : bugError(failed, report, runNumber);
}

/** `outcome` is one of two runs that should have been equal: the one that has failed, if any. */
export async function diagnoseDifference(runner: Runner, difference: string, outcome: RunOutcome): Promise<Error> {
  const { realWork } = await repeatWithRealWork(runner, outcome);
  return nondeterminismError(difference, outcome, realWork);
}

/** `failed` has no fault, and such runs have passed before. */
async function diagnoseLeak(runner: Runner, failed: RunOutcome, runCount: number): Promise<Error> {
  const { end, realWork } = await repeatWithRealWork(runner, failed);
  return realWork.length > 0 && end.type === 'passed' ? realWorkError(realWork, failed) : leakError(failed, runCount);
}

function repeatWithRealWork(runner: Runner, { plan, mode }: RunOutcome): Promise<RunOutcome> {
  return runner.runOnce(plan, { ...mode, isForStory: false, waitsForRealWork: true });
}
