// The leader lease scenario. A leader is replaced while a client keeps reading from it, in each of the ways
// in which it could overestimate its lease. That client can reach no other node, so it does not learn of the
// new leader first.

import type { Prng } from '../../../base/prng.js';
import { crown } from '../dramas.js';
import type { Fault, Way } from '../faults.js';
import type { ClientPlan, Plan, PlannedOperation } from '../plan.js';
import { ordinaryReplication } from '../timings.js';
import { bothWays, waysBetween } from '../topologies.js';

/** The roles and times of one round. */
interface Scene {
  readonly atMs: number;
  /** The end of the leader's isolation. */
  readonly untilMs: number;
  readonly leader: number;
  readonly others: readonly [number, number];
  readonly names: readonly string[];
  /** The clients that write. While they are cut off, all logs stay equal. */
  readonly writers: readonly string[];
  /** The routes from the leader to the followers; `back` has the reverse routes. */
  readonly out: readonly Way[];
  readonly back: readonly Way[];
}

const times = {
  heartbeatIntervalMs: 50,
  electionTimeoutMsMin: 400,
  electionTimeoutMsMax: 450,
  diskHungMs: 1_500,
};
/** Keeps the whole log, so that no member needs a snapshot. */
const longLog = { snapshotLogEntriesMax: 100_000, snapshotLogBytesMax: 268_435_456 };
const safetyMs = 20_000;
const firstSceneMs = 2_000;
/** Long enough for cut links to reconnect before the next round. */
const sceneMs = 3_500;
/**
 * The followers are paused long enough to forget the previous leader, and see the vote request first when
 * they resume.
 */
const crowningMs = 700;
const aloneMs = 1_500;

/** Applies the scenario to a plan with at least three machines, keeping its first three and its clients. */
export function leases(random: Prng, drawn: Plan): Plan {
  const { core, watchers, ...plan } = drawn;
  void [core, watchers];
  const machines = plan.machines.slice(0, 3);
  // Always the same node, because pausing the others would depose a different leader.
  const leader = random.integer(0, 2);
  const clients = plan.clients.map(({ name }): ClientPlan => {
    return { name, consistency: { kind: 'leaderLease' }, concurrency: 50, timeoutMs: 3_000 };
  });
  const [reader = '', ...writers] = clients.map(({ name }) => name);
  const faults: Fault[] = [];
  for (let beginMs = firstSceneMs; beginMs + sceneMs <= safetyMs; beginMs += sceneMs) {
    const names = machines.map(({ name }) => name);
    const scene = { ...sceneOf(random, beginMs + crowningMs + 300, leader, names), writers };
    const ofOthers = scene.out.map(([, other]) => other);
    faults.push(
      ...crown(3, leader, beginMs, crowningMs),
      // Entries queued for a paused follower would reach its log before the vote request.
      withoutWriters(scene, beginMs - 50, beginMs + crowningMs + 50),
      { kind: 'cut', atMs: scene.atMs - 20, untilMs: scene.untilMs, ways: waysBetween([reader], ofOthers) },
      ...random.pick(scenes)(random, scene),
    );
  }
  return {
    ...plan,
    safetyMs,
    families: ['leases'],
    machines: machines.map((machine) => ({ ...machine, eventCostUs: 0, clockReadCostUs: 0 })),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    clients,
    operations: readsAllTheTime(random, clients),
    knobs: { ...plan.knobs, ...ordinaryReplication, ...times, ...longLog, leaderLease: true },
    peerMode: 'tcp',
    conditions: { latencyUsMin: 50, latencyUsMean: 200, loss: 0, duplication: 0, reordering: 0 },
    disk: { ...plan.disk, syncUsMean: 150 },
  };
}

function sceneOf(
  random: Prng,
  fromMs: number,
  leader: number,
  names: readonly string[],
): Omit<Scene, 'writers'> {
  const atMs = fromMs + random.integer(0, times.heartbeatIntervalMs);
  const turn = random.integer(1, 2);
  const others = [(leader + turn) % 3, (leader + 3 - turn) % 3] as const;
  const out = others.map((other): Way => [names[leader] ?? '', names[other] ?? '']);
  const back = out.map(([from, to]): Way => [to, from]);
  return { atMs, untilMs: atMs + aloneMs, leader, others, names, out, back };
}

const scenes: readonly ((random: Prng, scene: Scene) => Fault[])[] = [
  suddenlyAlone,
  answeredLate,
  handsOver,
  helperRestarts,
  clockStands,
  slowToAnswer,
];

function suddenlyAlone(random: Prng, scene: Scene): Fault[] {
  return [alone(scene, scene.atMs, random.chance(0.5))];
}

/** The followers' acknowledgements arrive just before their election timeouts expire. */
function answeredLate(random: Prng, scene: Scene): Fault[] {
  const { atMs, untilMs, out, back } = scene;
  const arrivesMs = atMs + random.integer(200, 350);
  return [
    { kind: 'clog', atMs, untilMs: arrivesMs, ways: back },
    { kind: 'cut', atMs: atMs + times.heartbeatIntervalMs + 5, untilMs, ways: out },
    { kind: 'cut', atMs: arrivesMs + 1, untilMs, ways: back },
  ];
}

/** The leader shuts down gracefully, and never hears that its successor has taken over. */
function handsOver(random: Prng, scene: Scene): Fault[] {
  const { atMs, untilMs, leader, back } = scene;
  return [
    withoutWriters(scene, atMs - 50, untilMs),
    { kind: 'restart', atMs, node: leader, downMs: 10 },
    // By then the leader knows that all logs are equal.
    { kind: 'cut', atMs: atMs - random.integer(0, 20), untilMs, ways: back },
  ];
}

/**
 * The follower that last heard from the leader restarts, and gets a vote request from the other one, which
 * has timed out.
 */
function helperRestarts(random: Prng, scene: Scene): Fault[] {
  const { atMs, untilMs, leader, others, names } = scene;
  const [helper, candidate] = others;
  const crashMs = atMs + random.integer(500, 900);
  const fates = { machine: 'kill', unsynced: 'all', entries: 'all', afterEffects: 0 } as const;
  return [
    withoutWriters(scene, atMs - 50, untilMs),
    { kind: 'cut', atMs, untilMs, ways: bothWays(names[leader] ?? '', names[candidate] ?? '') },
    { kind: 'crash', atMs: crashMs, node: helper, downMs: 1, ...fates },
    { kind: 'cut', atMs: crashMs, untilMs, ways: bothWays(names[leader] ?? '', names[helper] ?? '') },
  ];
}

/** The leader's monotonic clock freezes, as during a system suspend. */
function clockStands(random: Prng, scene: Scene): Fault[] {
  const { atMs, leader } = scene;
  return [
    alone(scene, atMs, random.chance(0.5)),
    { kind: 'freezeClock', atMs: atMs + random.integer(-20, 20), node: leader, forMs: aloneMs - 100 },
  ];
}

/**
 * The followers commit an entry that a read needs, and the leader applies it only after it has been replaced.
 */
function slowToAnswer(random: Prng, scene: Scene): Fault[] {
  const { atMs, leader } = scene;
  const forMs = random.integer(600, 1_200);
  return [
    { kind: 'stuckDisk', atMs, node: leader, forMs },
    alone(scene, atMs + random.integer(20, 100), false),
  ];
}

function withoutWriters({ writers, names }: Scene, atMs: number, untilMs: number): Fault {
  return { kind: 'cut', atMs, untilMs, ways: waysBetween(writers, names) };
}

function alone({ untilMs, out, back }: Scene, atMs: number, refuses: boolean): Fault {
  return { kind: 'cut', atMs, untilMs, refuses, ways: [...out, ...back] };
}

/** The first client only reads; the others also write. */
function readsAllTheTime(random: Prng, clients: readonly ClientPlan[]): PlannedOperation[] {
  const operations = clients.flatMap((_, client) => {
    const everyMs = client === 0 ? 15 : 60;
    return Array.from({ length: Math.floor(safetyMs / everyMs) }, (__, i): PlannedOperation => {
      const kind = client === 0 || random.chance(0.3) ? 'get' : 'put';
      const atMs = i * everyMs + random.integer(0, everyMs - 1);
      return { atMs, client, kind, key: `key/${random.integer(0, 2)}`, condition: 'any', valueBytes: 16 };
    });
  });
  return operations.sort((a, b) => a.atMs - b.atMs);
}
