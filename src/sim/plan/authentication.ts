// Adds authentication to some simulation plans (plan.ts): user names for clients, often with a session
// hijacker, and certificates for members. These features are added to a finished plan from separate random
// streams, so other plans are unaffected.

import type { Prng } from '../../base/prng.js';
import type { Fault } from './faults.js';
import type { ClientPlan, Plan } from './plan.js';

const usersProbability = 0.12;
/** Few names, so that some clients share a user. */
const userNames = ['ada', 'bob', 'eve'] as const;
/** By this time the cluster has bootstrapped and clients have written. */
const bootstrapDoneAtMs = 3_000;
const mtlsProbability = 0.15;
/**
 * The share of runs with an attacker that use certificates. The attacker then presents a certificate for
 * another identity.
 */
const mtlsWithAttackerProbability = 0.5;

/** Adds users, and usually a session hijacker, to some plans. */
export function withUsers(random: Prng, plan: Plan): Plan {
  if (!random.chance(usersProbability)) return plan;
  const clients = plan.clients.map((client): ClientPlan => ({ ...client, user: random.pick(userNames) }));
  const named = { ...plan, clients };
  // No hijacker in mixed-version runs, where older sessions have no owner, or in runs that limit elections.
  const isMixed = plan.machines.some(({ formatLevelMax }) => formatLevelMax !== undefined);
  if (isMixed || plan.steady !== undefined || clients.length === 0 || random.chance(0.2)) return named;
  const meanGapMs = plan.safetyMs / random.pick([10, 50]);
  const faults: Fault[] = [];
  for (let atMs = bootstrapDoneAtMs; atMs < plan.safetyMs - 1; atMs += random.integer(1, 2 * meanGapMs)) {
    faults.push({ kind: 'theft', atMs, client: random.integer(0, clients.length - 1) });
  }
  const all = [...plan.faults, ...faults].sort((a, b) => a.atMs - b.atMs);
  return { ...named, families: [...plan.families, 'thief'], faults: all };
}

/** Enables member certificates in some plans. */
export function withCertificates(random: Prng, plan: Plan): Plan {
  const hasAttacker = plan.families.includes('stranger');
  if (!random.chance(hasAttacker ? mtlsWithAttackerProbability : mtlsProbability)) return plan;
  return { ...plan, knobs: { ...plan.knobs, certificates: true } };
}
