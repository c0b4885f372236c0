// The search: it runs the agenda's trials until one fails or the budget is used up.

import { invalidArgumentError } from '../../../client/arguments.js';
import type { ExploreSettings } from '../options.js';
import { describeEnd, failureSignature } from '../report/failures.js';
import type { RunOutcome } from '../run/run.js';
import type { ExploreResult } from '../types.js';
import { Agenda, type Trial } from './agenda.js';
import { runBaseline } from './baseline.js';
import { Coverage } from './coverage.js';
import { diagnoseDifference, diagnoseFailure, diagnoseLeak } from './diagnosis.js';
import type { Runner } from './runner.js';
import { firedPlanOf, shrink, type ShrinkLimits } from './shrink.js';

/** How many pairs and further occurrences a default search samples after its required trials. */
const defaultSampleCount = 50;

export async function search(
  runner: Runner,
  { seed, startDate, runsMax, excludedKinds }: ExploreSettings,
): Promise<ExploreResult> {
  const baseline = await runBaseline(runner, seed, startDate);
  const agenda = new Agenda(baseline, excludedKinds);
  if (agenda.requiredCount === 0) {
    throw invalidArgumentError(
      'the scenario has no request that a fault could hit; exclude fewer kinds, or start your code with world.service, let it use the client ' +
        'that it is given, and await its calls or world.settle()',
    );
  }
  const coverage = new Coverage(baseline);
  let samplesLeft = runsMax ?? defaultSampleCount;
  while (coverage.runCount < (runsMax ?? Infinity)) {
    const plannedCount = Math.min(coverage.runCount + agenda.requiredCount + samplesLeft, runsMax ?? Infinity);
    if (agenda.requiredCount === 0) samplesLeft--;
    const trial = samplesLeft < 0 ? undefined : agenda.next();
    if (trial === undefined) break;
    runner.activity = `at run ${coverage.runCount + 1} of about ${plannedCount}`;
    const outcome = await runTrial(runner, trial);
    coverage.add(trial, outcome);
    if (outcome.end.type !== 'passed') {
      const limits = { usualOutageMs: baseline.durations.outageMs, excludedKinds };
      throw await explainFailure(runner, baseline, outcome, coverage.runCount, limits);
    }
    agenda.learnFrom(trial, outcome);
  }
  return coverage.toResult(agenda, excludedKinds);
}

/** The recovery may use a TTL or a timeout that the run without faults did not show. */
async function runTrial(runner: Runner, { plan }: Trial): Promise<RunOutcome> {
  const outcome = await runner.run(plan);
  const { outageMs } = outcome.durations;
  return outcome.end.type === 'passed' && outageMs > plan.outageMs ? runner.run({ ...plan, outageMs }) : outcome;
}

async function explainFailure(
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
