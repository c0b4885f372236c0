// The search: it runs the agenda's trials, several to a run, until one fails alone or the budget is used up.

import { countOf } from '../../../base/plural.js';
import { invalidArgumentError } from '../../../client/arguments.js';
import type { ExploreSettings } from '../options.js';
import type { RunPlan } from '../plan.js';
import { reactionMs } from '../run/durations.js';
import type { RunOutcome } from '../run/run.js';
import type { ExploreResult } from '../types.js';
import { hasFired } from './aftermaths.js';
import { Agenda } from './agenda.js';
import { runBaseline } from './baseline.js';
import { Coverage } from './coverage.js';
import { explainFailure } from './diagnosis.js';
import { fillPool, missesMax, poolSizeMax, type Pool } from './pools.js';
import type { Runner } from './runner.js';
import { toPlan, type Trial } from './trials.js';

/** How many runs a default search gives to pairs and further occurrences after its required trials. */
const sampleRunCounts = { pooled: 3, alone: 50 } as const;
/** From how many of the best samples a pool is filled. */
const sampleChoiceCount = 100;
const poolSizeMin = 3;

export async function search(runner: Runner, settings: ExploreSettings): Promise<ExploreResult> {
  const baseline = await runBaseline(runner, settings.seed, settings.startDate);
  return new Search(runner, settings, baseline).run();
}

class Search {
  private readonly runner: Runner;
  private readonly settings: ExploreSettings;
  private readonly baseline: RunOutcome;
  private readonly agenda: Agenda;
  private readonly coverage: Coverage;
  private poolSize: number;

  constructor(runner: Runner, settings: ExploreSettings, baseline: RunOutcome) {
    this.runner = runner;
    this.settings = settings;
    this.baseline = baseline;
    this.agenda = new Agenda(baseline, settings);
    this.coverage = new Coverage(baseline);
    this.poolSize = settings.isThorough ? 1 : poolSizeMax;
  }

  async run(): Promise<ExploreResult> {
    const { agenda, coverage } = this;
    const { runsMax, isThorough, excludedKinds } = this.settings;
    if (agenda.listRequired().length === 0) {
      throw invalidArgumentError(
        'the scenario has no request that a fault could hit; exclude fewer kinds, or start your code with world.service, let it use the client ' +
          'that it is given, and await its calls or world.settle()',
      );
    }
    let sampleRunsLeft = runsMax ?? sampleRunCounts[isThorough ? 'alone' : 'pooled'];
    while (coverage.runCount < (runsMax ?? Infinity)) {
      const required = agenda.listRequired();
      const choice = required.length > 0 || sampleRunsLeft-- <= 0 ? required : agenda.samples.take(sampleChoiceCount);
      if (!isFilled(choice)) break;
      const pool = fillPool(choice, this.poolSize);
      if (choice !== required) agenda.samples.add(choice.filter((trial) => !pool.includes(trial)));
      coverage.runCount++;
      this.runner.activity = `at run ${coverage.runCount}, with ${countOf(required.length, 'planned fault')} left`;
      if (await this.examine(pool, true)) this.poolSize = Math.max(poolSizeMin, this.poolSize - 1);
    }
    return coverage.toResult(agenda, excludedKinds);
  }

  /**
   * Halves a pool that fails, and throws once a trial fails alone. Returns true if the pool has failed nevertheless, because
   * stacked outages can exceed what any service bears, such as the attempts of a task.
   */
  private async examine(pool: Pool, isWhole: boolean): Promise<boolean> {
    const outcome = await this.runPool(pool, isWhole);
    if (isWhole && outcome.firedFaults.length > 1) this.coverage.combinationCount++;
    if (outcome.end.type === 'passed') {
      this.record(pool, outcome);
      return false;
    }
    if (pool.length === 1) {
      const { excludedKinds } = this.settings;
      const limits = { usualOutageMs: this.baseline.durations.outageMs, excludedKinds };
      throw await explainFailure(this.runner, this.baseline, outcome, this.coverage.runCount, limits);
    }
    const involved = pool.filter((trial) => outcome.hits.some(({ chain }) => chain === trial.chain));
    const suspects = involved.length > 0 ? involved : pool;
    const middle = Math.ceil(suspects.length / 2);
    for (const half of [suspects.slice(0, middle), suspects.slice(middle)]) {
      if (isFilled(half)) await this.examine(half, false);
    }
    return true;
  }

  /** The recovery may use a TTL or a timeout that the run without faults did not show. */
  private async runPool(pool: Pool, isWhole: boolean): Promise<RunOutcome> {
    const { runner } = this;
    // The failure of the whole pool has outlasted a patient run, so its parts need none until one trial is left.
    const run = (plan: RunPlan): Promise<RunOutcome> =>
      isWhole || pool.length === 1 ? runner.run(plan) : runner.runOnce(plan);
    const plan = toPlan(pool);
    const outcome = await run(plan);
    const { outageMs } = outcome.durations;
    const isLongEnough = outageMs <= plan.outageMs + reactionMs / 2;
    return outcome.end.type === 'passed' && !isLongEnough ? run({ ...plan, outageMs }) : outcome;
  }

  private record(pool: Pool, outcome: RunOutcome): void {
    const { agenda, coverage } = this;
    // After a refusal, the caller of that run is no longer sticky.
    const isExamined = ({ suspectedError }: Trial): boolean =>
      pool.length === 1 || outcome.refusal === undefined || outcome.refusal === suspectedError;
    const fired = pool.filter((trial) => hasFired(trial, outcome) && isExamined(trial));
    coverage.addRun(outcome);
    agenda.remove(fired);
    coverage.addFired(fired);
    for (const trial of pool) {
      if (fired.includes(trial)) continue;
      // Its first fault has fired in an undisturbed run, so no other trial has kept the next from firing.
      const isOwnMiss = outcome.hits[0]?.chain === trial.chain && outcome.refusal === undefined && trial.missCount > 0;
      // A later fault that misses was usually blamed on the wrong earlier one, which only the start of a pool can show.
      const hasBegun = outcome.hits.some(({ chain }) => chain === trial.chain) && outcome.refusal === undefined;
      trial.missCount = Math.max(trial.missCount + 1, hasBegun ? missesMax : 0);
      if (pool.length === 1 || isOwnMiss) coverage.addDropped(agenda.abandon(trial));
    }
    agenda.learnFrom(fired, outcome);
  }
}

function isFilled(trials: readonly Trial[]): trials is Pool {
  return trials.length > 0;
}
