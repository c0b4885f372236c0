// Adds extra workloads to simulation plans (plan.ts): watchers, lease-based locks, counts, and the options of
// the etcd API. Each is added independently to a fifth of the plans. All are added to a finished plan from
// separate random streams, so other plans are unaffected.

import type { Prng } from '../../base/prng.js';
import type { Fault } from './faults.js';
import type { LeaseholderPlan, Plan, PlannedOperation, WatcherPlan } from './plan.js';

const watchersProbability = 0.2;
/** Larger than what a node buffers for one watcher or sends at once. */
const largeValueBytes = 40_000;
/** The total size of large values, chosen to fit in the log and the store. */
const largeValuesTotalBytesMax = 2_000_000;

/** Adds watchers to some plans. */
export function withWatchers(random: Prng, plan: Plan): Plan {
  if (!random.chance(watchersProbability) || plan.clients.length === 0) return plan;
  // In half of the runs all watchers start together, because watchers at the same position can share one
  // history read after a failover.
  const atMs = random.integer(0, plan.safetyMs / 2);
  const isTogether = random.chance(0.5);
  const watchers = Array.from({ length: random.integer(1, 6) }, (): WatcherPlan => {
    const begins = isTogether ? atMs : random.integer(0, plan.safetyMs - 1);
    return generateWatcher(random, plan, begins);
  });
  // A run that limits elections must not be slowed by extra load.
  const largeShare = plan.steady === undefined ? random.pick([0, 0.05, 0.3]) : 0;
  return { ...plan, watchers, operations: withLargeValues(random, plan.operations, largeShare) };
}

function generateWatcher(random: Prng, { clients, safetyMs }: Plan, atMs: number): WatcherPlan {
  return {
    client: random.integer(0, clients.length - 1),
    atMs,
    prefix: random.pick(['', '', 'key/', 'key/1']),
    from: random.pick(['now', 'place', 'place', 'current']),
    afterRevision: random.chance(0.7) ? 0 : random.integer(1, 200),
    previous: random.chance(0.5),
    windowBytes: random.pick([1, 5_000, 262_144]),
    readsEveryMs: random.chance(0.5) ? 0 : random.pick([50, 1_000, 7_000]),
    restartsEveryMs: random.chance(0.6) ? 0 : Math.ceil(safetyMs / random.pick([3, 10, 40])),
  };
}

/** Enlarges some values, because a slow watcher falls behind only under enough data. */
function withLargeValues(random: Prng, operations: readonly PlannedOperation[], share: number): PlannedOperation[] {
  let leftBytes = largeValuesTotalBytesMax;
  return operations.map((operation) => {
    if (operation.kind !== 'put' || leftBytes <= 0 || !random.chance(share)) return operation;
    leftBytes -= largeValueBytes;
    return { ...operation, valueBytes: largeValueBytes };
  });
}

const etcdOptionsProbability = 0.2;

/** Makes the first client of some plans, which is the one that compacts, use the options of the etcd API. */
export function withEtcdOptions(random: Prng, plan: Plan): Plan {
  const [first, ...others] = plan.clients;
  // A mixed-version run relies on `delete` being the operation that needs the newer level.
  const isMixed = plan.machines.some(({ formatLevelMax }) => formatLevelMax !== undefined);
  if (!random.chance(etcdOptionsProbability) || first === undefined || isMixed) return plan;
  return { ...plan, clients: [{ ...first, usesEtcdOptions: true }, ...others] };
}

const countChecksProbability = 0.2;

/** Makes the clients of some plans check counts. */
export function withCountChecks(random: Prng, plan: Plan): Plan {
  // A run that limits elections must not be slowed by extra load.
  if (!random.chance(countChecksProbability) || plan.steady !== undefined) return plan;
  return { ...plan, clients: plan.clients.map((client) => ({ ...client, checksCounts: true })) };
}

const leaseholdersProbability = 0.2;
/**
 * The share of lease runs with a stalling holder. Random faults rarely hit between a lease check and the next
 * write.
 */
const stallingHolderProbability = 0.2;
const slowApplyProbability = 0.3;

/** Adds leaseholders to some plans. */
export function withLeaseholders(random: Prng, plan: Plan): Plan {
  const { clients, machines, safetyMs } = plan;
  // In a mixed-version run, not every version supports leases.
  const isMixed = machines.some(({ formatLevelMax }) => formatLevelMax !== undefined);
  // A run that limits elections must not be slowed by extra load.
  if (!random.chance(leaseholdersProbability) || clients.length === 0 || isMixed || plan.steady !== undefined)
    return plan;
  const ttlMs = random.pick([1_000, 2_000, 5_000]);
  const leaseholders = Array.from({ length: random.integer(2, 4) }, (): LeaseholderPlan => {
    return {
      client: random.integer(0, clients.length - 1),
      atMs: random.integer(0, safetyMs / 4),
      ttlMs,
      holdsMs: random.integer(0, 3 * ttlMs),
      endsBy: random.pick(['revoking', 'revoking', 'forgetting']),
    };
  });
  const [first, ...others] = leaseholders;
  const stalls = first !== undefined && random.chance(stallingHolderProbability);
  const leased: Plan = { ...plan, leaseholders: stalls ? [{ ...first, endsBy: 'stalling' }, ...others] : leaseholders };
  return random.chance(slowApplyProbability) ? withSlowApplies(random, leased, ttlMs) : leased;
}

/** For a few TTLs, every node takes long for each range that a holder deletes, so the renewals wait behind those deletes. */
function withSlowApplies(random: Prng, plan: Plan, ttlMs: number): Plan {
  const atMs = random.integer(0, Math.floor(plan.safetyMs / 2));
  const slowness = {
    atMs,
    untilMs: Math.min(plan.safetyMs, atMs + 3 * ttlMs),
    rangeReadMs: random.pick([50, 150, 400]),
  };
  const faults = plan.machines.map((_, node): Fault => ({ kind: 'slowApply', node, ...slowness }));
  return {
    ...plan,
    // The key index would spare the nodes those reads.
    knobs: { ...plan.knobs, cacheBytesMax: 1 },
    leaseholders: (plan.leaseholders ?? []).map((holder) => ({ ...holder, deletesRanges: true })),
    faults: [...plan.faults, ...faults].sort((a, b) => a.atMs - b.atMs),
  };
}
