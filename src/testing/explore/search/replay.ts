// Repeats the one run that an earlier failure has printed.

import { countOf } from '../../../base/plural.js';
import type { RunPlan } from '../plan.js';
import { staleReplayError } from '../report/failures.js';
import type { ExploreResult } from '../types.js';
import { diagnoseFailure } from './diagnosis.js';
import type { Runner } from './runner.js';
import { restartIfStoredDateIsNeeded } from './stored-date.js';

export async function replay(runner: Runner, plan: RunPlan): Promise<ExploreResult> {
  runner.activity = 'replaying a run';
  const outcome = await runner.run(plan, true);
  const { firedFaults, end } = outcome;
  const unfired = plan.faults.find((fault) => !firedFaults.includes(fault));
  if (unfired !== undefined) {
    if (end.type !== 'passed') await restartIfStoredDateIsNeeded(runner, outcome);
    throw staleReplayError(outcome, unfired);
  }
  if (end.type !== 'passed') throw await diagnoseFailure(runner, outcome);
  const untried = 'any other run. Remove the option replay to search again.';
  return {
    runs: 1,
    combinations: firedFaults.length > 1 ? 1 : 0,
    outageMs: plan.outageMs,
    tried: firedFaults.map(({ at, kind }) => ({ request: at, faults: [kind], isRecovery: false })),
    untried: [untried],
    summary: `explore: the replay passed with ${countOf(firedFaults.length, 'fault')}.\n  Not tried: ${untried}`,
  };
}
