// Enables leader leases, stale reads or spread reads in some simulation plans (plan.ts). Each is added to a
// finished plan from a separate random stream, so other plans are unaffected.

import type { Prng } from '../../base/prng.js';
import { leaderLeaseScenario } from './scenarios/leases.js';
import type { ClientPlan, Plan } from './plan.js';

const leaderLeaseProbability = 0.15;
const weakReadsProbability = 0.15;
const busyLeaderProbability = 0.15;
/** The share of leader lease runs that use the dedicated scenario. */
const leaseScenarioProbability = 0.15;

/**
 * Changes the read consistency of some plans. With `hasChosenShape` the plan's scenario is never replaced.
 */
export function withReadConsistency(random: Prng, plan: Plan, hasChosenShape = false): Plan {
  const sample = random.fraction();
  // Leases delay elections, so they are not used in runs that limit unavailability.
  if (sample < leaderLeaseProbability && plan.steady === undefined) {
    const isLarge = plan.machines.length >= 3 && plan.spares === undefined;
    if (isLarge && !hasChosenShape && random.chance(leaseScenarioProbability)) return leaderLeaseScenario(random, plan);
    const clients = plan.clients.map((client): ClientPlan => {
      return random.chance(0.8) ? { ...client, consistency: { kind: 'leaderLease' } } : client;
    });
    return { ...plan, knobs: { ...plan.knobs, leaderLease: true }, clients };
  }
  if (sample < 1 - weakReadsProbability - busyLeaderProbability) return plan;
  if (sample < 1 - weakReadsProbability) return withBusyLeader(random, plan);
  return {
    ...plan,
    clients: plan.clients.map((client) => (random.chance(0.7) ? withWeakReads(random, client) : client)),
  };
}

function withWeakReads(random: Prng, client: ClientPlan): ClientPlan {
  const maxStalenessMs = random.pick([undefined, 0, 100, 1_000]);
  return {
    ...client,
    readFrom: random.chance(0.8) ? 'nearest' : 'leader',
    consistency: maxStalenessMs === undefined ? { kind: 'serializable' } : { kind: 'bounded', maxStalenessMs },
  };
}

/** The load ends among the faults, or lasts into the healed phase. */
function withBusyLeader(random: Prng, plan: Plan): Plan {
  const saturatedUntilMs = random.pick([5_000, plan.safetyMs, 2 * plan.safetyMs]);
  return { ...plan, knobs: { ...plan.knobs, saturatedUntilMs } };
}
