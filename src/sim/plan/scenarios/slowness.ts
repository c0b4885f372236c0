// Simulator scenarios that are slow but not broken, with production timing: syncs that take seconds, round
// trips of half a second, CPU starvation, and a leader killed while the remaining disks stall. Each sets
// `Plan.steady` to require a stable leader and continuing writes, and must not require more than kvorum
// guarantees.

import type { Prng } from '../../../base/prng.js';
import { defaultRaftConfig } from '../../../raft/config.js';
import { leaderPlaceholder, type Fault } from '../faults.js';
import type { Knobs, Plan, PlannedOperation, AvailabilityGoal } from '../plan.js';
import { defaultReplicationSettings } from '../timings.js';
import { countQuorumTimeouts, type Pause } from './quorum-gaps.js';

/** The plan fields that these scenarios override. */
type SlowScenario = Pick<Plan, 'safetyMs' | 'faults' | 'knobs' | 'operations' | 'clients' | 'steady'> & Partial<Plan>;

const safetyPhaseMs = 60_000;
/** By this time even a cluster with very slow syncs has bootstrapped and elected a leader. */
const bootstrapDoneAtMs = 30_000;
const killAtMs = 38_000;

/** Every sync on every machine is slow. In half of the runs the leader is also killed. */
export function slowDisks(random: Prng, plan: Plan): SlowScenario {
  const syncMs = random.pick([200, 1_000, 2_400]);
  const disk = { ...plan.disk, syncUsMin: syncMs * 1_000, syncUsMean: syncMs * 20 };
  return { ...slowScenario(random, plan, 8 * syncMs + 4_000), disk };
}

/** A round trip of half a second, between members and to clients. */
export function highLatency(random: Prng, plan: Plan): SlowScenario {
  const conditions = { ...losslessConditions, latencyUsMin: 250_000, latencyUsMean: 2_000 };
  return { ...slowScenario(random, plan, 8_000), conditions };
}

/** All machines get CPU time only in short bursts, and usually see expired timers before pending messages. */
export function cpuStarvation(random: Prng, plan: Plan): SlowScenario {
  const fromMs = 8_000;
  const restMsMax = random.pick([200, 400, 700]);
  const pausesByNode = plan.machines.map((_, node) => {
    const pauses: (Fault & Pause)[] = [];
    let atMs = fromMs + random.integer(0, 500);
    while (atMs < safetyPhaseMs - 1_000) {
      const forMs = random.integer(restMsMax / 4, restMsMax);
      const resume = random.chance(0.8) ? 'timersFirst' : 'messagesFirst';
      pauses.push({ kind: 'pause', atMs, node, forMs, resume });
      atMs += forMs + random.integer(10, 100);
    }
    return pauses;
  });
  const electionsMax = countQuorumTimeouts(pausesByNode, defaultRaftConfig.electionTimeoutMsMin);
  return steadyLoadScenario(random, plan, pausesByNode.flat(), { fromMs, electionsMax, silenceMsMax: 6_000 });
}

/**
 * The leader is killed under write load, while the other two nodes' disks stall for seconds or their links
 * break. One of them must become leader soon after the faults end.
 */
export function leaderKilledWhileStalled(random: Prng, plan: Plan): SlowScenario {
  const atMs = 12_000;
  const machines = plan.machines.slice(0, 3);
  const names = machines.map(({ name }) => name);
  const ways = names.flatMap((from) => names.filter((to) => to !== from).map((to) => [from, to] as const));
  const stallMs = random.pick([0, 1_500, 4_000, 8_000]);
  const stalls = machines.map((_, node): Fault => {
    const lengthMs = Math.max(1, Math.ceil(stallMs * (0.5 + random.fraction() / 2)));
    return { kind: 'stuckDisk', atMs: atMs + random.integer(-500, 300), node, forMs: lengthMs };
  });
  const breaks = Array.from({ length: random.integer(0, 6) }, (): Fault => {
    const beginMs = atMs + random.integer(-200, 3_000);
    return random.chance(0.5)
      ? { kind: 'reset', atMs: beginMs, ways }
      : {
          kind: 'halfOpen',
          atMs: beginMs,
          untilMs: beginMs + random.integer(100, 1_500),
          ways: [random.pick(ways)],
        };
  });
  const kill = killFault(atMs, safetyPhaseMs - atMs - 2_000);
  const silenceMsMax = stallMs + 10_000;
  const steady = { fromMs: atMs - 3_000, electionsMax: 6, silenceMsMax };
  return { ...steadyLoadScenario(random, plan, [kill, ...stalls, ...breaks], steady), machines };
}

const losslessConditions = { loss: 0, duplication: 0, reordering: 0 };

/** `silenceMsMax` is the limit without the kill; it is doubled if the leader is killed. */
function slowScenario(random: Prng, plan: Plan, silenceMsMax: number): SlowScenario {
  const isKilled = random.chance(0.5);
  const faults = isKilled ? [killFault(killAtMs, 15_000)] : [];
  return steadyLoadScenario(random, plan, faults, {
    fromMs: bootstrapDoneAtMs,
    electionsMax: isKilled ? 1 : 0,
    silenceMsMax: isKilled ? 2 * silenceMsMax : silenceMsMax,
  });
}

function steadyLoadScenario(
  random: Prng,
  plan: Plan,
  faults: readonly Fault[],
  steady: AvailabilityGoal,
): SlowScenario {
  return { ...steadyLoad(random, plan, safetyPhaseMs), faults, steady };
}

/** Production timing, a fast network, fast disks, and two requests per second from each client. */
export function steadyLoad(random: Prng, plan: Plan, safetyMs: number): Omit<SlowScenario, 'faults'> {
  const clients = plan.clients.map((client) => ({ ...client, concurrency: 8, timeoutMs: 20_000 }));
  const operations = clients.flatMap((_, client) =>
    Array.from({ length: safetyMs / 500 }, (__, i): PlannedOperation => {
      const atMs = 500 * i + random.integer(0, 499);
      const kind = random.chance(0.7) ? 'put' : 'get';
      return { atMs, client, kind, key: `key/${random.integer(0, 5)}`, condition: 'any', valueBytes: 16 };
    }),
  );
  return {
    safetyMs,
    clients,
    operations,
    peerMode: 'tcp',
    conditions: { ...losslessConditions, latencyUsMin: 200, latencyUsMean: 500 },
    disk: { ...plan.disk, syncUsMin: 50, syncUsMean: 1_000 },
    knobs: withProductionTiming(plan.knobs),
    machines: plan.machines.map((machine) => ({ ...machine, eventCostUs: 0, clockReadCostUs: 0 })),
  };
}

/** Kills the leader's process. */
export function killFault(atMs: number, downMs: number): Fault {
  const fates = { unsynced: 'all', entries: 'all', machine: 'kill' } as const;
  return { kind: 'crash', atMs, node: leaderPlaceholder.position, downMs, afterEffects: 0, ...fates };
}

function withProductionTiming(knobs: Knobs): Knobs {
  const { heartbeatIntervalMs, electionTimeoutMsMin, electionTimeoutMsMax, diskHungMs, ...rest } = knobs;
  void [heartbeatIntervalMs, electionTimeoutMsMin, electionTimeoutMsMax, diskHungMs];
  // Use default batch sizes. One entry per round trip or sync would measure the settings, not the
  // environment.
  return { ...rest, ...defaultReplicationSettings };
}
