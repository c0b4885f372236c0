// Divides what has happened in a run among its trials. In a pool that is a guess, and a wrong one only plans a fault that misses.

import type { Chain } from '../plan.js';
import type { Hit } from '../run/aims.js';
import type { RecordedRequest } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';
import type { Target } from './targets.js';
import type { Aftermath, Trial } from './trials.js';

type Effect = Pick<RecordedRequest, 'hostName' | 'attempt' | 'firedFaultCount'>;

export function hasFired({ chain, plan }: Trial, { hits }: RunOutcome): boolean {
  return (
    hits.filter((hit) => hit.chain === chain || hit.chain === undefined).length === chain.length + plan.faults.length
  );
}

/** The latest fault before the effect: in the same work of the same instance, or else in the same call, or else anywhere. */
export function findCause({ hits }: RunOutcome, { hostName, attempt, firedFaultCount }: Effect): Hit | undefined {
  const earlier = hits.slice(0, firedFaultCount);
  const isOnHost = ({ recorded }: Hit): boolean => recorded?.hostName === hostName;
  const isInCall = ({ recorded }: Hit): boolean => recorded?.attempt?.call === attempt?.call;
  return (
    earlier.findLast((hit) => isOnHost(hit) && isInCall(hit) && hit.recorded?.attempt === attempt) ??
    earlier.findLast(attempt === undefined ? isOnHost : isInCall) ??
    earlier.at(-1)
  );
}

/** `trials` have fired. */
export function listAftermaths(trials: readonly Trial[], outcome: RunOutcome, targets: readonly Target[]): Aftermath[] {
  const laterByChain = Map.groupBy(targets, ({ recorded }): Chain | undefined => findCause(outcome, recorded)?.chain);
  return trials.flatMap((trial) => {
    const position = outcome.hits.findLastIndex(({ chain }) => chain === trial.chain);
    const hit = outcome.hits[position]?.recorded;
    const later = (laterByChain.get(trial.chain) ?? []).filter(({ recorded }) => recorded.firedFaultCount > position);
    return hit === undefined ? [] : [{ trial, hit, later }];
  });
}
