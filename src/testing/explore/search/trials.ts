// A trial is one fault that the search plans, alone or after those that lead to its request. The most productive come first.

import { needsFollowers, type Aim, type Chain, type FaultForm, type RunPlan } from '../plan.js';
import { placeOf, relationOf } from '../run/aims.js';
import type { RecordedRequest } from '../run/events.js';
import type { FaultKind } from '../types.js';
import type { Footprint } from './footprints.js';
import type { RequestKind, Target } from './targets.js';

export interface Trial {
  /** Its faults are in `chain`, except for a wrong clock. */
  readonly plan: RunPlan;
  readonly chain: Chain;
  /** What the last fault is aimed at. */
  readonly kind: RequestKind;
  readonly faultKind: FaultKind;
  /** Where the first fault lies in the run without faults. Without it, the trial runs alone. */
  readonly footprint: Footprint | undefined;
  /** The lowest runs first. */
  readonly rank: number;
  /** Names what an earlier run has shown, if the trial follows up on that. */
  readonly situation?: string;
  /** The error that a sticky caller is to examine. */
  readonly suspectedError?: string;
  /** In how many pools its faults have not all fired. */
  missCount: number;
}

/** What has followed from the faults of one trial in a run. */
export interface Aftermath {
  readonly trial: Trial;
  /** The request that its last fault has hit. */
  readonly hit: RecordedRequest;
  readonly later: readonly Target[];
}

/** By the bugs that each form has found in sample services, for the cost of its runs. */
const formsByYield = [
  'crashAfter',
  'partnerError',
  'partnerNoResponse',
  'cutOff brief',
  'slow',
  'partnerDelay',
  'webhookRepeat',
  'webhookDelay',
  'crashBefore',
  'partnerError long',
  'noResponse brief',
  'webhookRepeat long',
  'webhookDelay long',
  'freeze',
  'freeze after',
  'deploy',
  'partnerDelay long',
  'lag',
  'lag otherFollower',
  'compaction watchers',
  'compaction',
];

/** Trials up to this rank find most bugs, so they run strictly in the order of their ranks. */
export const productiveRankMax = formsByYield.indexOf('freeze');

/** What is added to the position of a trial's form in `formsByYield`. */
export const rankOffsets = {
  sticky: 3,
  clockSkew: 8,
  directedPair: 8,
  laterOccurrence: 5.5,
  bookkeeping: 12,
  recovery: 10,
  longOutage: 12,
} as const;

export function rankOf({ kind, variant }: FaultForm, { hasOwnKey }: Target): number {
  const position = formsByYield.indexOf(variant === undefined ? kind : `${kind} ${variant}`);
  return (position < 0 ? formsByYield.length : position) + (hasOwnKey ? 0 : rankOffsets.bookkeeping);
}

export function toFirstTrial(
  plan: RunPlan,
  target: Target,
  form: FaultForm,
  footprint: Footprint,
  rank: number,
): Trial {
  const { address, nthInWork, attempt } = target.recorded;
  const aim = { form, address, place: placeOf(target.recorded), count: nthInWork, attemptIndex: attempt?.index ?? 0 };
  return { ...withAim(plan, [], aim), kind: target.kind, footprint, rank };
}

export function toLaterTrial({ trial, hit, later }: Aftermath, target: Target, form: FaultForm, rank: number): Trial {
  const { address } = target.recorded;
  const place = relationOf(target.recorded, hit);
  const alike = later.filter(({ recorded }) => recorded.address === address && relationOf(recorded, hit) === place);
  const aim = { form, address, place, count: alike.indexOf(target) + 1, attemptIndex: 0 };
  return { ...withAim(trial.plan, trial.chain, aim), kind: target.kind, footprint: trial.footprint, rank };
}

function withAim(plan: RunPlan, chain: Chain, aim: Aim): Pick<Trial, 'plan' | 'chain' | 'faultKind' | 'missCount'> {
  return {
    plan: needsFollowers(aim.form) ? { ...plan, nodes: 3 } : plan,
    chain: [...chain, aim],
    faultKind: aim.form.kind,
    missCount: 0,
  };
}

/** The plan of a run with these trials, which must fit into one pool. */
export function toPlan(trials: readonly [Trial, ...Trial[]]): RunPlan {
  const outageMs = Math.max(...trials.map(({ plan }) => plan.outageMs));
  return { ...trials[0].plan, outageMs, chains: trials.map(({ chain }) => chain) };
}
