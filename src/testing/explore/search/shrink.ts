// Shrinks a failing plan to the fewest and mildest faults that fail the same assertion.

import { needsFollowers, type FaultForm, type RunPlan } from '../plan.js';
import { failureSignature } from '../report/failures.js';
import type { RunOutcome } from '../run/run.js';
import type { ExploreFault, FaultKind } from '../types.js';
import type { Runner } from './runner.js';

export interface ShrinkLimits {
  readonly usualOutageMs: number;
  readonly excludedKinds: readonly FaultKind[];
}

/** Without an earlier fault, a request may occur less often. This many earlier occurrences are tried. */
const earlierOccurrencesMax = 2;

export async function shrink(runner: Runner, failed: RunOutcome, limits: ShrinkLimits): Promise<RunOutcome> {
  const signature = failureSignature(failed);
  let smallest = failed;
  for (let hasShrunk = true; hasShrunk;) {
    hasShrunk = false;
    for (const candidate of listSmallerPlans(firedPlanOf(smallest), limits)) {
      const outcome = await runner.run(candidate);
      if (failureSignature(outcome) !== signature) continue;
      smallest = outcome;
      hasShrunk = true;
      break;
    }
  }
  return smallest;
}

/** The run's plan as a replay, without the faults that did not fire. */
export function firedPlanOf({ plan: { chains: _chains, ...plan }, firedFaults }: RunOutcome): RunPlan {
  return { ...plan, faults: firedFaults };
}

function* listSmallerPlans(plan: RunPlan, { usualOutageMs, excludedKinds }: ShrinkLimits): Generator<RunPlan> {
  const { faults } = plan;
  const { stickyCaller, ...withoutStickyCaller } = plan;
  if (stickyCaller === true) yield withoutStickyCaller;
  for (const dropped of faults) {
    const rest = faults.filter((fault) => fault !== dropped);
    yield { ...plan, faults: rest };
    const last = rest.at(-1);
    if (last === undefined || dropped === faults.at(-1)) continue;
    for (let nth = last.nth - 1; nth >= Math.max(1, last.nth - earlierOccurrencesMax); nth--) {
      yield { ...plan, faults: [...rest.slice(0, -1), { ...last, nth }] };
    }
  }
  for (const [index, fault] of faults.entries()) {
    for (const form of listMilderForms(fault).filter(({ kind }) => !excludedKinds.includes(kind))) {
      yield { ...plan, faults: faults.with(index, { ...form, at: fault.at, nth: fault.nth }) };
    }
  }
  if (plan.outageMs > usualOutageMs) yield { ...plan, outageMs: usualOutageMs };
  if (plan.nodes > 1 && !faults.some(needsFollowers)) yield { ...plan, nodes: 1 };
}

/** A fault with several effects would otherwise be explained by the wrong one. */
function listMilderForms({ kind, variant }: ExploreFault): FaultForm[] {
  if (kind === 'compaction') {
    if (variant === 'watchers') return [{ kind: 'cutOff', variant }];
    return [{ kind: variant === 'ownWatch' ? 'noResponse' : 'crashBefore' }];
  }
  if (variant === 'long' && kind !== 'partnerDelay') return [{ kind }];
  if (kind === 'noResponse' && variant === undefined) return [{ kind, variant: 'brief' }, { kind: 'cutOff' }];
  if (kind === 'noResponse') return [{ kind: 'cutOff', variant: 'brief' }];
  return kind === 'cutOff' && variant === undefined ? [{ kind, variant: 'brief' }] : [];
}
