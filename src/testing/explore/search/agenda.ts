// Orders the runs of a search: single outages, then the faults of an ordinary day, then faults during recovery,
// then directed pairs, then a sample of others. It keeps plans only, and a bounded number of them.

import { Prng } from '../../../base/prng.js';
import {
  faultKinds,
  faultsPerRunMax,
  needsFollowers,
  outageMsMax,
  startAddress,
  withFault,
  type FaultForm,
  type RunPlan,
} from '../plan.js';
import { isAction } from '../requests/steps.js';
import type { RunOutcome } from '../run/run.js';
import type { FaultKind } from '../types.js';
import { DirectedPairs } from './directed-pairs.js';
import { listOrdinaryForms, listOutageForms, type FormContext } from './fault-forms.js';
import { chooseOccurrences, groupByKind, KindCatalog, type RequestKind, type Target } from './targets.js';

export interface Trial {
  readonly plan: RunPlan;
  /** What the plan's last fault is aimed at. */
  readonly kind: RequestKind;
  readonly faultKind: FaultKind;
  /** The error that a sticky caller is to examine. */
  readonly suspectedError?: string;
}

interface RankedTrial extends Trial {
  readonly rank: number;
}

/** How many pairs are derived from one run, and how many are kept. */
const pairsPerRunMax = 12;
const samplesMax = 2_000;

export class Agenda {
  readonly catalog = new KindCatalog();
  /** How many occurrences of the writes were not chosen for single faults. */
  skippedOccurrenceCount = 0;
  /** The trials that every default search runs, in the order of their stages. */
  private readonly stages = {
    firstOccurrences: [] as Trial[],
    laterOccurrences: [] as Trial[],
    longOutages: [] as Trial[],
    ordinaryFirst: [] as Trial[],
    ordinaryLater: [] as Trial[],
    recovery: [] as Trial[],
    directedPairs: [] as Trial[],
    stickyCallers: [] as Trial[],
  };
  /** The best rank comes last. */
  private samples: RankedTrial[] = [];
  private isSampleSorted = true;
  private readonly plannedKinds = new Set<RequestKind>();
  private readonly examinedSuspicions = new Set<string>();
  private readonly refusals = new Set<string>();
  private readonly directedPairs: DirectedPairs;
  private readonly random: Prng;
  private readonly excludedKinds: readonly FaultKind[];
  private readonly hasWeakReads: boolean;
  private readonly usualOutageMs: number;

  constructor(baseline: RunOutcome, excludedKinds: readonly FaultKind[]) {
    const plan = { ...baseline.plan, outageMs: baseline.durations.outageMs };
    this.usualOutageMs = plan.outageMs;
    this.random = new Prng(plan.seed);
    this.excludedKinds = excludedKinds;
    this.hasWeakReads = baseline.log.requests.some(
      ({ request }) =>
        request !== undefined &&
        'consistency' in request &&
        request.consistency.kind !== 'linearizable' &&
        request.revision === 0,
    );
    const targets = this.catalog.listTargets(baseline);
    this.directedPairs = new DirectedPairs(targets);
    for (const [kind, occurrences] of groupByKind(targets)) {
      this.plannedKinds.add(kind);
      this.planSingleFaults(plan, occurrences);
    }
    if (!excludedKinds.includes('clockSkew')) this.planClockSkews(plan, baseline);
    this.stages.firstOccurrences.sort((a, b) => simplicity(b) - simplicity(a));
    this.stages.laterOccurrences.sort((a, b) => simplicity(b) - simplicity(a));
  }

  get requiredTrials(): Trial[] {
    return Object.values(this.stages).flat();
  }

  get requiredCount(): number {
    return Object.values(this.stages).reduce((count, trials) => count + trials.length, 0);
  }

  get sampleCount(): number {
    return this.samples.length;
  }

  next(): Trial | undefined {
    const stage = Object.values(this.stages).find((trials) => trials.length > 0);
    if (stage !== undefined) return stage.shift();
    this.sortSamples();
    return this.samples.pop();
  }

  /** Plans further faults at the requests that followed the faults of a run that has passed. */
  learnFrom(trial: Trial, outcome: RunOutcome): void {
    const { plan, firedFaults } = outcome;
    if (firedFaults.length < plan.faults.length) return;
    this.planStickyCaller(trial, outcome);
    if (plan.stickyCaller === true || plan.faults.length === faultsPerRunMax) return;
    const targets = this.catalog.listTargets(outcome);
    const later = targets.filter(({ recorded }) => recorded.firedFaultCount === firedFaults.length);
    for (const [kind, [first]] of groupByKind(later)) {
      if (this.plannedKinds.has(kind) || first === undefined) continue;
      this.plannedKinds.add(kind);
      this.stages.recovery.push(...this.listTrials(plan, first, true));
    }
    if (plan.faults.length > 1 || trial.plan.outageMs > this.usualOutageMs) return;
    for (const { target, form } of this.directedPairs.list(trial.kind, outcome, targets)) {
      if (!this.excludedKinds.includes(form.kind)) this.stages.directedPairs.push(toTrial(plan, target, form));
    }
    this.samplePairs(trial, plan, later);
  }

  /** Each kind of fault at each kind of request is examined once, and an error that a restart did not cure never again. */
  private planStickyCaller({ kind, faultKind }: Trial, { plan, suspicion, refusal }: RunOutcome): void {
    const { stages, refusals, examinedSuspicions } = this;
    if (refusal !== undefined) {
      refusals.add(refusal);
      stages.stickyCallers = stages.stickyCallers.filter(({ suspectedError }) => suspectedError !== refusal);
    }
    if (suspicion === undefined || plan.stickyCaller === true || this.excludedKinds.includes('stickyCaller')) return;
    const situation = `${kind.id} ${faultKind} ${suspicion.isLate}`;
    if (refusals.has(suspicion.error) || examinedSuspicions.has(situation)) return;
    if (plan.faults.length > 1 && !suspicion.isLate) return;
    examinedSuspicions.add(situation);
    const suspectedError = suspicion.error;
    stages.stickyCallers.push({
      plan: { ...plan, stickyCaller: true },
      kind,
      faultKind: 'stickyCaller',
      suspectedError,
    });
  }

  private planClockSkews(plan: RunPlan, { services }: RunOutcome): void {
    for (const [index, { name, instanceCount }] of services.entries()) {
      const at = startAddress(name);
      const kind = { id: -1 - index, label: at, isRecovery: false };
      for (let nth = 1; nth <= instanceCount; nth++) {
        for (const form of [{ kind: 'clockSkew' }, { kind: 'clockSkew', variant: 'ahead' }] as const) {
          this.stages.ordinaryFirst.push({ plan: withFault(plan, { ...form, at, nth }), kind, faultKind: form.kind });
        }
      }
    }
  }

  private planSingleFaults(plan: RunPlan, occurrences: readonly Target[]): void {
    const chosen = chooseOccurrences(occurrences);
    for (const [index, target] of chosen.entries()) {
      const { firstOccurrences, laterOccurrences, ordinaryFirst, ordinaryLater } = this.stages;
      const isFirst = index === 0;
      (isFirst ? firstOccurrences : laterOccurrences).push(...this.listTrials(plan, target, isFirst, listOutageForms));
      (isFirst ? ordinaryFirst : ordinaryLater).push(...this.listTrials(plan, target, isFirst, listOrdinaryForms));
    }
    const [first] = chosen;
    if (first === undefined || !isAction(first.recorded.role)) return;
    // A deadline that the service stores in a value is invisible, so one freeze outlasts any that it may have.
    const isLongFreezeDue =
      first.recorded.role === 'write' &&
      first.hasOwnKey &&
      first.recorded.service !== undefined &&
      plan.outageMs < outageMsMax;
    if (isLongFreezeDue && !this.excludedKinds.includes('freeze')) {
      this.stages.longOutages.push(toTrial({ ...plan, outageMs: outageMsMax }, first, { kind: 'freeze' }));
    }
    for (const target of occurrences.filter((occurrence) => !chosen.includes(occurrence))) {
      this.skippedOccurrenceCount++;
      for (const trial of this.listTrials(plan, target, false)) this.addSample(trial, 1);
    }
  }

  private listTrials(plan: RunPlan, target: Target, isFirst: boolean, listForms = listAllForms): Trial[] {
    return listForms(target, { isFirst, hasWeakReads: this.hasWeakReads })
      .filter(({ kind }) => !this.excludedKinds.includes(kind))
      .map((form) => toTrial(plan, target, form));
  }

  /** A second fault matters most in the retry of the work that the first one has interrupted. */
  private samplePairs(trial: Trial, plan: RunPlan, later: readonly Target[]): void {
    const candidates = [...groupByKind(later).values()].flatMap(([target], position) => {
      if (target === undefined) return [];
      const closeness = (target.kind === trial.kind ? 2 : 1) / (1 + position / 4);
      const weight = closeness * (target.hasOwnKey && isAction(target.recorded.role) ? 1 : 0.3);
      return this.listTrials(plan, target, false).map((pair) => {
        const isCostly = pair.plan.faults.some(needsFollowers);
        return this.rank(pair, isCostly ? weight / 5 : weight);
      });
    });
    candidates.sort((a, b) => b.rank - a.rank);
    for (const candidate of candidates.slice(0, pairsPerRunMax)) this.keep(candidate);
  }

  /** The highest ranks are a weighted random sample (Efraimidis and Spirakis). */
  private rank(trial: Trial, weight: number): RankedTrial {
    return { ...trial, rank: this.random.fraction() ** (1 / weight) };
  }

  private addSample(trial: Trial, weight: number): void {
    this.keep(this.rank(trial, weight));
  }

  private keep(trial: RankedTrial): void {
    this.samples.push(trial);
    this.isSampleSorted = false;
    if (this.samples.length >= 2 * samplesMax) this.sortSamples();
  }

  private sortSamples(): void {
    if (this.isSampleSorted) return;
    this.samples = this.samples.sort((a, b) => a.rank - b.rank).slice(-samplesMax);
    this.isSampleSorted = true;
  }
}

function listAllForms(target: Target, context: FormContext): FaultForm[] {
  return [...listOutageForms(target, context), ...listOrdinaryForms(target, context)];
}

/** The usual forms of the first kinds of fault find the most bugs, and their stories are the easiest to read. */
function simplicity({ faultKind, plan }: Trial): number {
  return -2 * faultKinds.indexOf(faultKind) - (plan.faults[0]?.variant === undefined ? 0 : 1);
}

function toTrial(plan: RunPlan, { kind, recorded }: Target, form: FaultForm): Trial {
  return { plan: withFault(plan, { ...form, at: recorded.address, nth: recorded.nth }), kind, faultKind: form.kind };
}
