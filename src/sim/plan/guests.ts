// What clients do in some runs beside their operations, whatever else happens there: watches in a fifth of
// them, and locks that are held by leases in another fifth. A plan that was drawn to its end gets them on
// top, from streams of their own, and all other plans stay as they are.

import type { Prng } from '../../base/prng.js';
import type { LeaseholderPlan, Plan, PlannedOperation, WatcherPlan } from './plan.js';

const watchedShare = 0.2;
/** More than a node keeps for one watcher, and more than it sends at once. */
const largeValueBytes = 40_000;
/** Of values that large, bytes: the log and the store have room for them. */
const largeBytesMax = 2_000_000;

/** The plan, mostly as it is. */
export function withWatchers(random: Prng, plan: Plan): Plan {
  if (!random.chance(watchedShare) || plan.clients.length === 0) return plan;
  // After a failover many are told of the same history, if they have read as much of it.
  const atMs = random.integer(0, plan.safetyMs / 2);
  const isTogether = random.chance(0.5);
  const watchers = Array.from({ length: random.integer(1, 6) }, (): WatcherPlan => {
    const begins = isTogether ? atMs : random.integer(0, plan.safetyMs - 1);
    return drawWatcher(random, plan, begins);
  });
  // Where a run counts elections, nothing else may slow it down.
  const largeShare = plan.steady === undefined ? random.pick([0, 0.05, 0.3]) : 0;
  return { ...plan, watchers, operations: withLargeValues(random, plan.operations, largeShare) };
}

function drawWatcher(random: Prng, { clients, safetyMs }: Plan, atMs: number): WatcherPlan {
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

/** A slow watcher falls behind only when there is much to tell. */
function withLargeValues(
  random: Prng,
  operations: readonly PlannedOperation[],
  share: number,
): PlannedOperation[] {
  let leftBytes = largeBytesMax;
  return operations.map((operation) => {
    if (operation.kind !== 'put' || leftBytes <= 0 || !random.chance(share)) return operation;
    leftBytes -= largeValueBytes;
    return { ...operation, valueBytes: largeValueBytes };
  });
}

const leasedShare = 0.2;
/** Of those: pauses and cuts alone seldom strike between a look at a lease and the write that follows. */
const stallingShare = 0.2;

/** The plan, mostly as it is. */
export function withLeaseholders(random: Prng, plan: Plan): Plan {
  const { clients, machines, safetyMs } = plan;
  // Where versions meet, not all of them know of leases.
  const isMixed = machines.some(({ formatLevelMax }) => formatLevelMax !== undefined);
  // Where a run counts elections, nothing else may slow it down.
  if (!random.chance(leasedShare) || clients.length === 0 || isMixed || plan.steady !== undefined)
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
  if (first === undefined || !random.chance(stallingShare)) return { ...plan, leaseholders };
  return { ...plan, leaseholders: [{ ...first, endsBy: 'stalling' }, ...others] };
}
