// The simulator scenario for failovers between regions: uneven round trips, limited bandwidth, production timing, and
// a leader that is killed again and again under write load. `Plan.steady` limits the write pause of each failover to a
// number of round trips, which a split vote that waits for an election timeout exceeds.

import type { Prng } from '../../../base/prng.js';
import { defaultRaftConfig } from '../../../raft/config.js';
import type { Fault, Route } from '../faults.js';
import type { Plan, PlannedOperation } from '../plan.js';
import { killFault, steadyLoad } from './slowness.js';

const firstKillAtMs = 6_000;
const killIntervalMs = 5_000;
const killCount = 4;
/** The killed member is back and has caught up before the next kill. */
const downMs = 1_500;
const safetyMs = firstKillAtMs + killCount * killIntervalMs;

const writeIntervalMs = 50;
const writesInFlightMax = 8;
const valueBytes = 1_000;

/** A failover takes five round trips if the first candidate wins. The rest allows for one split vote. */
const failoverRoundTripsMax = 10;
const failoverSyncsMax = 10;

/** A latency factor then is the one-way delay in milliseconds. */
const baselineLatency = { latencyUsMin: 1_000, latencyUsMean: 20 };
const lossless = { loss: 0, duplication: 0, reordering: 0 };

export function failoversBetweenRegions(random: Prng, plan: Plan): Partial<Plan> & Pick<Plan, 'faults'> {
  const machines = plan.machines.slice(0, 5);
  const base = steadyLoad(random, { ...plan, machines, clients: plan.clients.slice(0, 1) }, safetyMs);
  const clients = base.clients.map((client) => ({ ...client, concurrency: writesInFlightMax }));
  const memberNames = machines.map(({ name }) => name);
  const delays = planDelays(random, [...memberNames, ...clients.map(({ name }) => name)]);
  const bytesPerSecond = random.pick([100_000, 1_000_000, 10_000_000]);
  const ways = memberNames.flatMap((from) => memberNames.filter((to) => to !== from).map((to): Route => [from, to]));
  const throttle: Fault = { kind: 'throttle', atMs: 0, untilMs: safetyMs, ways, bytesPerSecond, bufferBytesMax: 1e7 };
  const kills = Array.from({ length: killCount }, (_, i) =>
    killFault(firstKillAtMs + i * killIntervalMs + random.integer(0, 500), downMs),
  );
  const syncMs = random.pick([1, 1, 20]);
  const leaderLease = random.chance(0.15);
  const { linkDownElectionMsMax, heartbeatIntervalMs, electionTimeoutMsMax } = defaultRaftConfig;
  const silenceMsMax =
    failoverRoundTripsMax * 2 * Math.max(...delays.map(({ latencyFactor }) => latencyFactor)) +
    failoverSyncsMax * syncMs +
    // A member whose disk is busy at its deadline campaigns a heartbeat later.
    (leaderLease ? electionTimeoutMsMax : linkDownElectionMsMax + heartbeatIntervalMs) +
    writeIntervalMs +
    (1_000 * writesInFlightMax * valueBytes) / bytesPerSecond;
  return {
    ...base,
    clients,
    operations: planWrites(random),
    conditions: { ...lossless, ...baselineLatency },
    disk: { ...plan.disk, syncUsMin: 800 * syncMs, syncUsMean: 200 * syncMs },
    // The log is long enough that a member which returns needs no snapshot.
    knobs: { ...base.knobs, leaderLease, snapshotLogEntriesMax: 100_000, snapshotLogBytesMax: 268_435_456 },
    faults: [...delays, throttle, ...kills],
    steady: { fromMs: firstKillAtMs - 1_000, electionsMax: killCount, silenceMsMax: Math.ceil(silenceMsMax) },
  };
}

/**
 * Puts the hosts into three to five regions. Each pair of regions has its own distance, so a detour can be shorter
 * than the direct route, as on real networks.
 */
function planDelays(random: Prng, hosts: readonly string[]): Extract<Fault, { readonly kind: 'conditions' }>[] {
  const regionCount = random.integer(3, 5);
  const oneWayMsMax = random.pick([15, 40, 60]);
  const regions = Array.from({ length: regionCount }, (_, i) => hosts.filter((__, at) => at % regionCount === i));
  const inhabited = regions.filter((region) => region.length > 0);
  return inhabited.flatMap((region, i) =>
    inhabited.slice(i + 1).map((other) => ({
      kind: 'conditions' as const,
      atMs: 0,
      untilMs: safetyMs,
      ways: region.flatMap((from) =>
        other.flatMap((to): Route[] => [
          [from, to],
          [to, from],
        ]),
      ),
      ...lossless,
      latencyFactor: random.integer(Math.ceil(oneWayMsMax / 8), oneWayMsMax),
    })),
  );
}

function planWrites(random: Prng): PlannedOperation[] {
  return Array.from({ length: safetyMs / writeIntervalMs }, (_, i) => {
    const key = `key/${random.integer(0, 5)}`;
    return { atMs: i * writeIntervalMs, client: 0, kind: 'put', key, condition: 'any', valueBytes };
  });
}
