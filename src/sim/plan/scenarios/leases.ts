// The simulator's leader lease scenario. A leader is replaced while a client keeps reading from it. Each
// round tries one of the ways in which the leader could overestimate its lease. The reading client can reach
// no other node, so it does not learn of the new leader first.

import type { Prng } from '../../../base/prng.js';
import { forceLeaderFaults } from '../compound-faults.js';
import type { Fault, Route } from '../faults.js';
import type { ClientPlan, Plan, PlannedOperation } from '../plan.js';
import { defaultReplicationSettings } from '../timings.js';
import { bothDirections, routesBetween } from '../topologies.js';

/** The roles and times of one round. */
interface IsolationRound {
  readonly atMs: number;
  /** The end of the leader's isolation. */
  readonly untilMs: number;
  readonly leader: number;
  readonly followers: readonly [number, number];
  readonly nodeNames: readonly string[];
  /** The clients that write. While they are cut off, all logs stay equal. */
  readonly writerClients: readonly string[];
  /** The routes from the leader to the followers; `inboundRoutes` has the reverse routes. */
  readonly outboundRoutes: readonly Route[];
  readonly inboundRoutes: readonly Route[];
}

const leaseTiming = {
  heartbeatIntervalMs: 50,
  electionTimeoutMsMin: 400,
  electionTimeoutMsMax: 450,
  diskHungMs: 1_500,
};
/** Keeps the whole log, so that no member needs a snapshot. */
const longLogSettings = { snapshotLogEntriesMax: 100_000, snapshotLogBytesMax: 268_435_456 };
const safetyPhaseMs = 20_000;
const firstRoundMs = 2_000;
/** Long enough for cut links to reconnect before the next round. */
const roundMs = 3_500;
/**
 * How long the followers are paused to make the chosen node the leader. It is long enough for them to forget
 * the previous leader, and they see the vote request first when they resume.
 */
const followerPauseMs = 700;
const isolationMs = 1_500;

/** Applies the scenario to a plan with at least three machines, keeping its first three and its clients. */
export function leaderLeaseScenario(random: Prng, drawn: Plan): Plan {
  const { core, watchers, ...plan } = drawn;
  void [core, watchers];
  const machines = plan.machines.slice(0, 3);
  // Every round uses the same leader. Otherwise pausing the other nodes would depose the current leader.
  const leader = random.integer(0, 2);
  const clients = plan.clients.map(({ name }): ClientPlan => {
    return { name, consistency: { kind: 'leaderLease' }, concurrency: 50, timeoutMs: 3_000 };
  });
  const [reader = '', ...writerClients] = clients.map(({ name }) => name);
  const faults: Fault[] = [];
  for (let beginMs = firstRoundMs; beginMs + roundMs <= safetyPhaseMs; beginMs += roundMs) {
    const names = machines.map(({ name }) => name);
    const round = { ...generateRound(random, beginMs + followerPauseMs + 300, leader, names), writerClients };
    const ofOthers = round.outboundRoutes.map(([, other]) => other);
    faults.push(
      ...forceLeaderFaults(3, leader, beginMs, followerPauseMs),
      // Entries queued for a paused follower would reach its log before the vote request.
      cutOffWriters(round, beginMs - 50, beginMs + followerPauseMs + 50),
      { kind: 'cut', atMs: round.atMs - 20, untilMs: round.untilMs, ways: routesBetween([reader], ofOthers) },
      ...random.pick(roundGenerators)(random, round),
    );
  }
  return {
    ...plan,
    safetyMs: safetyPhaseMs,
    families: ['leases'],
    machines: machines.map((machine) => ({ ...machine, eventCostUs: 0, clockReadCostUs: 0 })),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    clients,
    operations: continuousReads(random, clients),
    knobs: { ...plan.knobs, ...defaultReplicationSettings, ...leaseTiming, ...longLogSettings, leaderLease: true },
    peerMode: 'tcp',
    conditions: { latencyUsMin: 50, latencyUsMean: 200, loss: 0, duplication: 0, reordering: 0 },
    disk: { ...plan.disk, syncUsMean: 150 },
  };
}

function generateRound(
  random: Prng,
  fromMs: number,
  leader: number,
  nodeNames: readonly string[],
): Omit<IsolationRound, 'writerClients'> {
  const atMs = fromMs + random.integer(0, leaseTiming.heartbeatIntervalMs);
  const offset = random.integer(1, 2);
  const followers = [(leader + offset) % 3, (leader + 3 - offset) % 3] as const;
  const outboundRoutes = followers.map((other): Route => [nodeNames[leader] ?? '', nodeNames[other] ?? '']);
  const inboundRoutes = outboundRoutes.map(([from, to]): Route => [to, from]);
  return { atMs, untilMs: atMs + isolationMs, leader, followers, nodeNames, outboundRoutes, inboundRoutes };
}

const roundGenerators: readonly ((random: Prng, round: IsolationRound) => Fault[])[] = [
  suddenIsolation,
  lateAcknowledgements,
  leadershipTransfer,
  followerRestarts,
  clockFreezes,
  slowApply,
];

function suddenIsolation(random: Prng, round: IsolationRound): Fault[] {
  return [isolateLeader(round, round.atMs, random.chance(0.5))];
}

/** The followers' acknowledgements arrive just before their election timeouts expire. */
function lateAcknowledgements(random: Prng, round: IsolationRound): Fault[] {
  const { atMs, untilMs, outboundRoutes, inboundRoutes } = round;
  const arrivesMs = atMs + random.integer(200, 350);
  return [
    { kind: 'clog', atMs, untilMs: arrivesMs, ways: inboundRoutes },
    { kind: 'cut', atMs: atMs + leaseTiming.heartbeatIntervalMs + 5, untilMs, ways: outboundRoutes },
    { kind: 'cut', atMs: arrivesMs + 1, untilMs, ways: inboundRoutes },
  ];
}

/** The leader shuts down gracefully, and never hears that its successor has taken over. */
function leadershipTransfer(random: Prng, round: IsolationRound): Fault[] {
  const { atMs, untilMs, leader, inboundRoutes } = round;
  return [
    cutOffWriters(round, atMs - 50, untilMs),
    { kind: 'restart', atMs, node: leader, downMs: 10 },
    // By then the leader knows that all logs are equal.
    { kind: 'cut', atMs: atMs - random.integer(0, 20), untilMs, ways: inboundRoutes },
  ];
}

/**
 * The follower that last heard from the leader restarts, and gets a vote request from the other one, which
 * has timed out.
 */
function followerRestarts(random: Prng, round: IsolationRound): Fault[] {
  const { atMs, untilMs, leader, followers, nodeNames } = round;
  const [helper, candidate] = followers;
  const crashMs = atMs + random.integer(500, 900);
  const fates = { machine: 'kill', unsynced: 'all', entries: 'all', afterEffects: 0 } as const;
  return [
    cutOffWriters(round, atMs - 50, untilMs),
    { kind: 'cut', atMs, untilMs, ways: bothDirections(nodeNames[leader] ?? '', nodeNames[candidate] ?? '') },
    { kind: 'crash', atMs: crashMs, node: helper, downMs: 1, ...fates },
    { kind: 'cut', atMs: crashMs, untilMs, ways: bothDirections(nodeNames[leader] ?? '', nodeNames[helper] ?? '') },
  ];
}

/** The leader's monotonic clock freezes, as during a system suspend. */
function clockFreezes(random: Prng, round: IsolationRound): Fault[] {
  const { atMs, leader } = round;
  return [
    isolateLeader(round, atMs, random.chance(0.5)),
    { kind: 'freezeClock', atMs: atMs + random.integer(-20, 20), node: leader, forMs: isolationMs - 100 },
  ];
}

/**
 * The followers commit an entry that a read needs, and the leader applies it only after it has been replaced.
 */
function slowApply(random: Prng, round: IsolationRound): Fault[] {
  const { atMs, leader } = round;
  const forMs = random.integer(600, 1_200);
  return [
    { kind: 'stuckDisk', atMs, node: leader, forMs },
    isolateLeader(round, atMs + random.integer(20, 100), false),
  ];
}

function cutOffWriters({ writerClients, nodeNames }: IsolationRound, atMs: number, untilMs: number): Fault {
  return { kind: 'cut', atMs, untilMs, ways: routesBetween(writerClients, nodeNames) };
}

function isolateLeader(
  { untilMs, outboundRoutes, inboundRoutes }: IsolationRound,
  atMs: number,
  refuses: boolean,
): Fault {
  return { kind: 'cut', atMs, untilMs, refuses, ways: [...outboundRoutes, ...inboundRoutes] };
}

/** The first client only reads; the others also write. */
function continuousReads(random: Prng, clients: readonly ClientPlan[]): PlannedOperation[] {
  const operations = clients.flatMap((_, client) => {
    const everyMs = client === 0 ? 15 : 60;
    return Array.from({ length: Math.floor(safetyPhaseMs / everyMs) }, (__, i): PlannedOperation => {
      const kind = client === 0 || random.chance(0.3) ? 'get' : 'put';
      const atMs = i * everyMs + random.integer(0, everyMs - 1);
      return { atMs, client, kind, key: `key/${random.integer(0, 2)}`, condition: 'any', valueBytes: 16 };
    });
  });
  return operations.sort((a, b) => a.atMs - b.atMs);
}
