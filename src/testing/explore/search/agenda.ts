// Plans the trials of a search: single faults, and then what their runs suggest, which are faults during recovery, directed
// pairs, sticky callers and a sample of other pairs. It keeps trials only, and a bounded number of them.

import type { ExploreSettings } from '../options.js';
import {
  faultsPerRunMax,
  needsFollowers,
  outageMsMax,
  startAddress,
  type Chain,
  type FaultForm,
  type RunPlan,
} from '../plan.js';
import { isAction } from '../requests/steps.js';
import { placeOf } from '../run/aims.js';
import type { RunOutcome } from '../run/run.js';
import type { FaultKind } from '../types.js';
import { findCause, listAftermaths } from './aftermaths.js';
import { describeApproaches, listDirectedPairs } from './directed-pairs.js';
import { describeTickEffect, isDistinct, listForms } from './fault-forms.js';
import { Footprints } from './footprints.js';
import { Samples } from './samples.js';
import { chooseOccurrences, groupByKind, KindCatalog, type Target } from './targets.js';
import { rankOf, rankOffsets, toFirstTrial, toLaterTrial, type Aftermath, type Trial } from './trials.js';

/** How many pairs are derived from one run. */
const pairsPerRunMax = 12;
const situationsMax = 5_000;
/** How often a situation is planned, if its faults then fail to fire. */
const plansPerSituationMax = 2;

export class Agenda {
  readonly catalog = new KindCatalog();
  readonly samples: Samples;
  /** How many occurrences of the writes were not chosen for single faults. */
  skippedOccurrenceCount = 0;
  /** Whether a write of a lock or of the kit has got fewer faults than in a thorough search. */
  hasReducedForms = false;
  /** The trials that every default search runs. */
  private required: Trial[] = [];
  private readonly plannedSituations = new Set<string>();
  private readonly failedPlanCountBySituation = new Map<string, number>();
  private readonly tickEffects = new Set<string>();
  private readonly refusals = new Set<string>();
  private readonly excludedKinds: readonly FaultKind[];
  private readonly isThorough: boolean;
  private readonly hasWeakReads: boolean;
  private readonly usualOutageMs: number;

  constructor(baseline: RunOutcome, { excludedKinds, isThorough }: ExploreSettings) {
    this.isThorough = isThorough;
    const plan = { ...baseline.plan, outageMs: baseline.durations.outageMs };
    this.usualOutageMs = plan.outageMs;
    this.samples = new Samples(plan.seed);
    this.excludedKinds = excludedKinds;
    this.hasWeakReads = baseline.log.requests.some(
      ({ request }) =>
        request !== undefined &&
        'consistency' in request &&
        request.consistency.kind !== 'linearizable' &&
        request.revision === 0,
    );
    const targets = this.catalog.listTargets(baseline);
    const footprints = new Footprints(baseline.log.requests, targets);
    for (const approach of describeApproaches(targets).values()) this.isNew(approach);
    for (const [kind, occurrences] of groupByKind(targets)) {
      this.isNew(`kind ${kind.id}`);
      this.planSingleFaults(plan, occurrences, footprints);
    }
    if (!excludedKinds.includes('clockSkew')) this.planClockSkews(plan, baseline);
  }

  /** The best rank comes first. */
  listRequired(): readonly Trial[] {
    return this.required.sort((a, b) => a.rank - b.rank);
  }

  remove(trials: readonly Trial[]): void {
    this.required = this.required.filter((trial) => !trials.includes(trial));
  }

  get isFull(): boolean {
    return this.plannedSituations.size >= situationsMax;
  }

  /**
   * The trial has not fired even alone, so its situation was blamed on the wrong fault. A later run may plan it again.
   * Returns the required trials that are dropped.
   */
  abandon(abandoned: Trial): Trial[] {
    const { situation } = abandoned;
    const dropped = this.required.filter(
      (trial) => trial === abandoned || (situation !== undefined && trial.situation === situation),
    );
    this.remove(dropped);
    if (situation === undefined) return dropped;
    const count = (this.failedPlanCountBySituation.get(situation) ?? 0) + 1;
    this.failedPlanCountBySituation.set(situation, count);
    if (count < plansPerSituationMax) this.plannedSituations.delete(situation);
    return dropped;
  }

  /** Plans further faults at the requests that have followed those of `trials`, in a run that has passed. */
  learnFrom(trials: readonly Trial[], outcome: RunOutcome): void {
    this.planStickyCallers(trials, outcome);
    if (outcome.plan.stickyCaller === true) return;
    const targets = this.catalog.listTargets(outcome);
    const extensible = trials.filter(({ chain }) => chain.every(({ form }) => isCombinable(form)));
    const aftermaths = listAftermaths(extensible, outcome, targets).map((aftermath) => {
      const { trial } = aftermath;
      return { ...aftermath, trial: { ...trial, plan: { ...trial.plan, outageMs: outcome.plan.outageMs } } };
    });
    for (const aftermath of aftermaths)
      if (aftermath.trial.chain.length < faultsPerRunMax) this.planRecovery(aftermath);
    const isLong = trials.every(({ plan }) => plan.outageMs === outageMsMax && plan.outageMs > this.usualOutageMs);
    const singles = aftermaths.filter(({ trial }) => trial.chain.length === 1 && !isLong);
    if (singles.length === 0) return;
    const approaches = describeApproaches(targets);
    for (const aftermath of singles) this.planDirectedPairs(aftermath, targets, approaches);
    this.samplePairs(this.samples.pick(singles));
  }

  private planRecovery(aftermath: Aftermath): void {
    for (const [kind, [first]] of groupByKind(aftermath.later)) {
      const situation = `kind ${kind.id}`;
      if (first === undefined || !this.isNew(situation)) continue;
      for (const form of this.listForms(first, 0).filter(isCombinable)) {
        const rank = rankOf(form, first) + rankOffsets.recovery;
        this.requireOnce({ ...toLaterTrial(aftermath, first, form, rank), situation });
      }
    }
  }

  private planDirectedPairs(aftermath: Aftermath, targets: readonly Target[], approaches: Map<Target, string>): void {
    const afterNewApproaches = aftermath.later.flatMap((target) => {
      const { recorded } = target;
      // In other work, a new approach is mostly due to the order in which the faults of a pool have fired.
      const isConsequence = this.isThorough || recorded.followsResync || placeOf(recorded) === placeOf(aftermath.hit);
      const situation = isConsequence ? approaches.get(target) : undefined;
      return situation === undefined ? [] : [{ target, form: { kind: 'crashAfter' } as const, situation }];
    });
    for (const { target, form, situation } of [...afterNewApproaches, ...listDirectedPairs(aftermath, targets)]) {
      if (this.excludedKinds.includes(form.kind) || !this.isNew(situation)) continue;
      const rank = rankOf(form, target) / 2 + rankOffsets.directedPair;
      this.requireOnce({ ...toLaterTrial(aftermath, target, form, rank), situation });
    }
  }

  /** Two situations may ask for the same fault after the same others. The better rank stays. */
  private requireOnce(trial: Trial): void {
    const equal = this.required.find(
      ({ chain, plan }) =>
        plan.stickyCaller !== true && plan.outageMs === trial.plan.outageMs && isSameChain(chain, trial.chain),
    );
    if (equal !== undefined && equal.rank <= trial.rank) return;
    if (equal !== undefined) this.remove([equal]);
    this.required.push(trial);
  }

  /** Each kind of fault at each kind of request is examined once, and an error that a restart did not cure never again. */
  private planStickyCallers(trials: readonly Trial[], outcome: RunOutcome): void {
    const { plan, suspicions, refusal } = outcome;
    if (refusal !== undefined) {
      this.refusals.add(refusal);
      this.required = this.required.filter(({ suspectedError }) => suspectedError !== refusal);
    }
    if (plan.stickyCaller === true || this.excludedKinds.includes('stickyCaller')) return;
    const examined = new Set<Trial>();
    for (const suspicion of suspicions.toSorted((a, b) => Number(b.isLate) - Number(a.isLate))) {
      const cause = findCause(outcome, suspicion);
      const trial = trials.find(({ chain }) => chain === cause?.chain);
      if (trial === undefined || examined.has(trial) || this.refusals.has(suspicion.error)) continue;
      examined.add(trial);
      if (trial.chain.length > 1 && !suspicion.isLate) continue;
      if (!this.isNew(`sticky ${trial.kind.id} ${trial.faultKind} ${suspicion.isLate}`)) continue;
      this.required.push({
        plan: { ...trial.plan, outageMs: plan.outageMs, stickyCaller: true },
        chain: [...trial.chain],
        kind: trial.kind,
        faultKind: 'stickyCaller',
        footprint: trial.footprint,
        rank: trial.rank + rankOffsets.sticky,
        suspectedError: suspicion.error,
        missCount: 0,
      });
    }
  }

  private planClockSkews(plan: RunPlan, { services }: RunOutcome): void {
    for (const [index, { name, instanceCount }] of services.entries()) {
      const at = startAddress(name);
      const kind = { id: -1 - index, label: at, isRecovery: false };
      for (let nth = 1; nth <= instanceCount; nth++) {
        for (const form of [{ kind: 'clockSkew' }, { kind: 'clockSkew', variant: 'ahead' }] as const) {
          const skewed = { ...plan, faults: [{ ...form, at, nth }] };
          const rank = rankOffsets.clockSkew;
          this.required.push({
            plan: skewed,
            chain: [],
            kind,
            faultKind: form.kind,
            footprint: undefined,
            rank,
            missCount: 0,
          });
        }
      }
    }
  }

  private planSingleFaults(plan: RunPlan, occurrences: readonly Target[], footprints: Footprints): void {
    const toTrial = (target: Target, form: FaultForm, rank: number, base = plan): Trial =>
      toFirstTrial(base, target, form, footprints.find(target, form), rank);
    const chosen = chooseOccurrences(occurrences);
    for (const [index, target] of chosen.entries()) {
      for (const form of this.listForms(target, index)) {
        const effect = this.isThorough ? undefined : describeTickEffect(form, target);
        // A request of the user's keeps its own trial, because the directed pairs depend on it.
        if (effect !== undefined && this.tickEffects.has(effect) && !target.hasOwnKey) {
          this.hasReducedForms = true;
          continue;
        }
        if (effect !== undefined) this.tickEffects.add(effect);
        this.required.push(
          toTrial(target, form, rankOf(form, target) + (index === 0 ? 0 : rankOffsets.laterOccurrence)),
        );
      }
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
      const rank = rankOf({ kind: 'freeze' }, first) + rankOffsets.longOutage;
      this.required.push(toTrial(first, { kind: 'freeze' }, rank, { ...plan, outageMs: outageMsMax }));
    }
    for (const target of occurrences.filter((occurrence) => !chosen.includes(occurrence))) {
      this.skippedOccurrenceCount++;
      this.samples.add(this.listForms(target, 1).map((form) => toTrial(target, form, this.samples.drawRank(1))));
    }
  }

  private listForms(target: Target, occurrence: number): FaultForm[] {
    const context = { occurrence, hasWeakReads: this.hasWeakReads };
    const forms = listForms(target, context).filter(({ kind }) => !this.excludedKinds.includes(kind));
    const distinct = this.isThorough ? forms : forms.filter((form) => isDistinct(form, target, context));
    this.hasReducedForms ||= distinct.length < forms.length;
    return distinct;
  }

  /** A second fault matters most in the retry of the work that the first one has interrupted. */
  private samplePairs(aftermath: Aftermath): void {
    const { trial, later } = aftermath;
    const candidates = [...groupByKind(later).values()].flatMap(([target], position) => {
      if (target === undefined) return [];
      const closeness = (target.kind === trial.kind ? 2 : 1) / (1 + position / 4);
      const weight = closeness * (target.hasOwnKey && isAction(target.recorded.role) ? 1 : 0.3);
      return this.listForms(target, 1)
        .filter(isCombinable)
        .map((form) => {
          const isCostly = trial.plan.nodes > 1 || needsFollowers(form);
          return { target, form, rank: this.samples.drawRank(isCostly ? weight / 5 : weight) };
        });
    });
    const best = candidates.sort((a, b) => a.rank - b.rank).slice(0, pairsPerRunMax);
    this.samples.add(best.map(({ target, form, rank }) => toLaterTrial(aftermath, target, form, rank)));
  }

  private isNew(situation: string): boolean {
    if (this.plannedSituations.has(situation) || this.isFull) return false;
    this.plannedSituations.add(situation);
    return true;
  }
}

function isSameChain(a: Chain, b: Chain): boolean {
  return a.length === b.length && a[0] === b[0] && JSON.stringify(a) === JSON.stringify(b);
}

/** A partner's outage takes four of the five attempts that a task has by default, so any other fault would end it. */
function isCombinable({ kind, variant }: FaultForm): boolean {
  return kind !== 'partnerError' || variant !== 'long';
}
