// Runs plans for one search. It decides whether a failure counts, shows progress and obeys the signal.

import { KvorumError } from '../../../base/errors.js';
import type { ExploreSettings } from '../options.js';
import type { RunPlan } from '../plan.js';
import { runScenario, type RunOutcome } from '../run/run.js';
import type { RunMode } from '../run/stage.js';
import type { Scenario } from '../types.js';

/** Captured at load time, so that a test's fake timers do not affect it. */
const realNowMs = performance.now.bind(performance);
const progressIntervalMs = 5_000;

export class Runner {
  /** What the search is doing, for the line of progress and the message of an abort. */
  activity = 'running the scenario without faults';
  dateConstructor: RunMode['dateConstructor'] = 'global';
  private readonly scenario: Scenario;
  private readonly settings: ExploreSettings;
  private progressAtMs = realNowMs() + progressIntervalMs;

  constructor(scenario: Scenario, settings: ExploreSettings) {
    this.scenario = scenario;
    this.settings = settings;
  }

  get hasFullStory(): boolean {
    return this.settings.hasFullStory;
  }

  runOnce(plan: RunPlan, mode: Partial<RunMode> = {}): Promise<RunOutcome> {
    this.onTick();
    return runScenario(
      this.scenario,
      plan,
      { isForStory: false, isPatient: false, waitsForRealWork: false, dateConstructor: this.dateConstructor, ...mode },
      () => this.onTick(),
    );
  }

  /**
   * A failure after `settle` may only mean that the recovery takes longer, as with a sweeper that waits for a minute. It
   * is dismissed if the run passes with a patient `settle`.
   */
  async run(plan: RunPlan, isForStory = false): Promise<RunOutcome> {
    const outcome = await this.runOnce(plan, { isForStory });
    if (outcome.end.type !== 'failed' || outcome.settledRequestCount === undefined) return outcome;
    const patient = await this.runOnce(plan, { isForStory, isPatient: true });
    // A fault that is aimed at the late recovery fires only in the patient run.
    const extraFaultCount = patient.firedFaults.length - outcome.firedFaults.length;
    return extraFaultCount > 0 || (extraFaultCount === 0 && patient.end.type === 'passed') ? patient : outcome;
  }

  private onTick(): void {
    const { signal, log } = this.settings;
    if (signal?.aborted === true) {
      throw new KvorumError('ABORTED', `explore was aborted while it was ${this.activity}`, { cause: signal.reason });
    }
    if (realNowMs() < this.progressAtMs) return;
    this.progressAtMs = realNowMs() + progressIntervalMs;
    log(`explore: ${this.activity}`);
  }
}
