// Scripted scenarios of the simulator, used for a share of the seeds. Each sets up a coincidence that
// independent random faults almost never produce. A scenario changes the settings, requests and faults of a
// generated plan (the input of a run); the result is an ordinary plan that can be shrunk and replayed. A
// scenario must stay within the guarantees in ../README.md.

import type { Prng } from '../../base/prng.js';
import { leaderPlaceholder, type Fault, type Route } from './faults.js';
import { forceLeaderFaults } from './compound-faults.js';
import { writersBesideSlowStores } from './scenarios/backlogs.js';
import { membershipChurn } from './scenarios/churn.js';
import { lostCommittedEntries, divergedStateMachines } from './scenarios/divergence.js';
import type { Knobs, Plan, PlannedOperation } from './plan.js';
import { bulkWritersBesideLocks } from './scenarios/sharing.js';
import { highLatency, slowDisks, cpuStarvation, leaderKilledWhileStalled } from './scenarios/slowness.js';
import { failoversBetweenRegions } from './scenarios/regions.js';
import { faultsUnderVerdicts } from './scenarios/verdicts.js';
import { bothDirections, isolateNode, routesBetween } from './topologies.js';
import { fastTiming, aggressiveTiming } from './timings.js';
import { futureFormatLevel } from '../world/machine/versions.js';
import { planOperations } from './workload.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingDirEntries } from '../world/disk/directories.js';

/** Returns the plan fields that a scenario overrides. */
type Scenario = (random: Prng, plan: Plan) => Partial<Plan> & { readonly faults: readonly Fault[] };

const survivingWriteModes: readonly SurvivingWrites[] = ['none', 'prefix', 'subset', 'all'];
const survivingEntryModes: readonly SurvivingDirEntries[] = ['none', 'none', 'prefix', 'subset', 'all'];

/** Compacts the log early, so that a member that is away for a second needs a snapshot of several chunks. */
const earlyLogCompactionSettings: Partial<Knobs> = { snapshotLogEntriesMax: 10, snapshotChunkBytes: 4_096 };

/** Each scenario with the percentage of seeds that use it. */
const scenarios: Readonly<Record<string, readonly [percent: number, shape: Scenario]>> = {
  installs: [6, crashDuringInstall],
  sharing: [1, bulkWritersBesideLocks],
  regions: [1, failoversBetweenRegions],
  overtaken: [4, logOvertakesSnapshot],
  longTail: [4, longUncommittedTail],
  forgotten: [6, lostLogOrStore],
  silence: [2, idleClients],
  lateCopies: [3, delayedDuplicates],
  cuts: [2, powerLossDuringCompaction],
  hungReads: [1, readsDuringDiskHang],
  versions: [4, rollingUpgrade],
  slowDisks: [1, slowDisks],
  farAway: [1, highLatency],
  starved: [1, cpuStarvation],
  widowed: [1, leaderKilledWhileStalled],
  lostHistory: [2, lostCommittedEntries],
  otherStates: [1, divergedStateMachines],
  churn: [7, membershipChurn],
  backlogs: [1, writersBesideSlowStores],
  verdicts: [2, faultsUnderVerdicts],
};

export const scenarioNames: readonly string[] = Object.keys(scenarios);

/** Scenarios need at least this many nodes. */
export const scenarioNodesMin = 3;

/**
 * Applies a scenario to the plan and records its name in `families`. `only` selects one of `scenarioNames`;
 * otherwise the choice is random. Returns `undefined` if the plan gets no scenario.
 */
export function applyScenario(random: Prng, drawn: Plan, only?: string): Plan | undefined {
  let sample = random.integer(0, 99);
  if (drawn.machines.length < scenarioNodesMin) return undefined;
  for (const [name, [percent, scenario]] of Object.entries(scenarios)) {
    sample -= percent;
    if (only === undefined ? sample >= 0 : name !== only) continue;
    const safetyMs = 20_000;
    // Scenarios rely on election timing, so use `fastTiming` where the plan sets none. An election timeout
    // close to the heartbeat interval would only add elections.
    const knobs = { ...fastTiming, ...drawn.knobs };
    const plan = {
      ...drawn,
      safetyMs,
      knobs,
      operations: planOperations(random, drawn.clients, safetyMs, []),
    };
    const shaped = { ...plan, ...scenario(random, plan), families: [name] };
    const faults = [...shaped.faults].sort((a, b) => a.atMs - b.atMs);
    const operations = [...shaped.operations].sort((a, b) => a.atMs - b.atMs);
    return { ...shaped, operations, faults };
  }
  return undefined;
}

/** One member after another needs a snapshot, and crashes during or soon after the install. */
function crashDuringInstall(random: Prng, plan: Plan): ReturnType<Scenario> {
  const { safetyMs, machines } = plan;
  const faults: Fault[] = [];
  for (let atMs = 2_500; atMs < safetyMs - 5_000; atMs += 3_500) {
    const node = random.integer(0, machines.length - 1);
    const away = { kind: 'cut', atMs, untilMs: atMs + random.integer(1_000, 2_000) } as const;
    faults.push({ ...away, ways: isolateNode(machineName(plan, node), machineNames(plan)) });
    if (random.chance(0.7)) {
      faults.push(createCrashFault(random, { atMs, node, during: 'install', afterEffects: random.integer(1, 20) }));
    }
    if (random.chance(0.5))
      faults.push(createCrashFault(random, { atMs: away.untilMs + random.integer(100, 2_000), node }));
    const anywhere = random.integer(0, machines.length - 1);
    const crashMs = atMs + random.integer(0, 3_000);
    if (random.chance(0.6)) {
      faults.push(createCrashFault(random, { atMs: crashMs, node: anywhere, afterEffects: random.integer(1, 60) }));
    }
  }
  const isLarge = random.chance(0.5);
  const operations = plan.operations.map((operation) =>
    isLarge && operation.kind === 'put' ? { ...operation, valueBytes: random.integer(16, 20_000) } : operation,
  );
  return { faults, operations, knobs: { ...plan.knobs, ...earlyLogCompactionSettings, segmentBytes: 65_536 } };
}

/**
 * Log entries overtake a snapshot. One of three nodes keeps a shorter log. As leader it sends a snapshot to a
 * member that was briefly away, and the leader is killed when the snapshot arrives. The next leader still has
 * the entries, and sends them while the snapshot's store is being opened.
 */
function logOvertakesSnapshot(random: Prng, plan: Plan): ReturnType<Scenario> {
  const names = machineNames(plan).slice(0, 3);
  const short = random.integer(0, 2);
  const faults: Fault[] = [];
  for (let atMs = 2_500; atMs < plan.safetyMs - 3_000; atMs += 3_800) {
    const node = (short + random.integer(1, 2)) % 3;
    const untilMs = atMs + random.integer(300, 900);
    const delivered = { atMs, node: short, machine: 'kill', downMs: 1_200, during: 'delivery' } as const;
    faults.push(
      ...forceLeaderFaults(3, short, atMs - 1_000, 600),
      createCrashFault(random, { ...delivered, afterEffects: random.integer(0, 1) }),
      { kind: 'cut', atMs, untilMs, ways: isolateNode(names[node] ?? '', names), refuses: true },
      { kind: 'slowDisk', atMs, untilMs: atMs + 3_600, node, factor: 30 },
    );
  }
  const inSteps = {
    appendEntriesMax: random.pick([5, 5, 512]),
    inFlightMessagesMax: random.pick([1, 1, 256]),
  };
  const times = { heartbeatIntervalMs: 20, electionTimeoutMsMin: 60, electionTimeoutMsMax: 120 };
  return {
    faults,
    // The next leader must be elected and heard from before the store opens.
    ...fastNetworkAndDisks(plan, { latencyUsMin: random.pick([100, 200]), latencyUsMean: 500 }),
    store: { readUsMean: 20_000, batchUsMin: 100, batchUsMean: 2_000 },
    operations: largestWorkload(random, plan),
    machines: plan.machines
      .slice(0, 3)
      .map((machine, i) => (i === short ? { ...machine, snapshotLogEntriesMax: 10 } : machine)),
    knobs: { ...plan.knobs, ...longLogSettings, ...inSteps, ...times },
  };
}

/** The log is never compacted, and a snapshot fits in one chunk. */
const longLogSettings = {
  snapshotLogEntriesMax: 100_000,
  snapshotLogBytesMax: 268_435_456,
  snapshotChunkBytes: 204_800,
};

/** A lossless network and fast disks. */
function fastNetworkAndDisks(
  { disk }: Plan,
  latency: Pick<Plan['conditions'], 'latencyUsMin' | 'latencyUsMean'>,
): Pick<Plan, 'peerMode' | 'conditions' | 'disk'> {
  return {
    peerMode: 'tcp',
    conditions: { ...latency, loss: 0, duplication: 0, reordering: 0 },
    disk: { ...disk, syncUsMean: 150 },
  };
}

/**
 * An isolated leader accepts more writes than the others commit without it, so its log extends past their
 * snapshot.
 */
function longUncommittedTail(random: Prng, plan: Plan): ReturnType<Scenario> {
  const { safetyMs, clients } = plan;
  const ways = isolateNode(leaderPlaceholder.name, machineNames(plan));
  const rounds = [
    { atMs: 8_000, untilMs: 10_500 },
    { atMs: safetyMs - 3_000, untilMs: safetyMs },
  ];
  const calm = plan.operations.filter(({ atMs }) => rounds.every((round) => atMs < round.atMs || atMs > round.untilMs));
  const bursts = rounds.flatMap(({ atMs }) =>
    clients.flatMap((_, client) =>
      Array.from({ length: 16 + (client === 0 ? 8 : 0) }, (_, i): PlannedOperation => {
        const key = `key/${random.integer(0, 3)}`;
        // The last writes go to the next leader.
        const timeMs = atMs + (i < 16 ? random.integer(1, 200) : 1_200 + 120 * (i - 16));
        return { atMs: timeMs, client, kind: 'put', key, condition: 'any', valueBytes: 16 };
      }),
    ),
  );
  return {
    faults: rounds.map((round) => ({ kind: 'cut', ...round, ways })),
    clients: clients.map((client) => ({ ...client, concurrency: 16 })),
    operations: [...calm, ...bursts],
    knobs: { ...plan.knobs, ...earlyLogCompactionSettings, groupIntervalMs: 1 },
  };
}

/**
 * A member loses its log or store. After the restart, either the first peer it hears from lacks entries that
 * the member had acknowledged, or the member's earlier messages arrive late.
 */
function lostLogOrStore(random: Prng, plan: Plan): ReturnType<Scenario> {
  const names = machineNames(plan);
  const node = random.integer(0, names.length - 1);
  const victim = machineName(plan, node);
  const others = names.filter((name) => name !== victim);
  const stale = random.pick(others);
  const rest = others.filter((name) => name !== stale);
  const damage = random.pick(['storeOpen', 'storeOpen', 'bitFlip', 'misdirected'] as const);
  const faults: Fault[] = [7_000, 14_000].flatMap((atMs): Fault[] => {
    const position = random.fraction();
    const lost: Fault = { kind: 'damage', atMs, node, downMs: random.integer(50, 200), damage, position };
    const ways = others.map((name): Route => [victim, name]);
    // Another follower's disk hangs, so commits depend on the victim's acknowledgements.
    const hung: Fault = { kind: 'stuckDisk', atMs: atMs - 300, node: names.indexOf(stale), forMs: 1_500 };
    if (random.chance(0.4)) return [lost, delayLastMessages(plan, atMs, ways), hung];
    if (random.chance(0.4)) {
      return [lost, { kind: 'clog', atMs: atMs - 300, untilMs: atMs + random.integer(200, 900), ways }];
    }
    const untilMs = atMs + 2_000;
    return [
      lost,
      { kind: 'cut', atMs: atMs - 4_000, untilMs, ways: routesBetween([stale], rest) },
      { kind: 'cut', atMs: atMs - 4_000, untilMs: atMs, ways: bothDirections(stale, victim) },
      {
        kind: 'pause',
        atMs: atMs - 3_000,
        node: leaderPlaceholder.position,
        forMs: 1_500,
        resume: 'timersFirst',
      },
      { kind: 'cut', atMs, untilMs, ways: routesBetween([victim], rest), refuses: true },
    ];
  });
  const knobs = random.chance(0.6) ? { ...plan.knobs, ...earlyLogCompactionSettings } : plan.knobs;
  return { faults, knobs };
}

/** Delays the last messages before a crash until after the restarted process has been heard from. */
function delayLastMessages({ conditions }: Plan, crashMs: number, ways: readonly Route[]): Fault {
  const { latencyUsMin, latencyUsMean } = conditions;
  const latencyFactor = Math.ceil(600_000 / (latencyUsMin + latencyUsMean));
  const times = { atMs: crashMs - 150, untilMs: crashMs };
  return { kind: 'conditions', ...times, ways, loss: 0, duplication: 0, reordering: 0, latencyFactor };
}

/**
 * All clients pause until their sessions expire, most of them at the same time. A member that crashed while
 * receiving a snapshot returns afterwards.
 */
function idleClients(random: Prng, plan: Plan): ReturnType<Scenario> {
  const safetyMs = 100_000;
  const fromMs = 15_000;
  const resumeMs = fromMs + 66_000;
  const earlyOperations = planOperations(random, plan.clients, safetyMs, []);
  const operations = earlyOperations.filter(({ atMs }) => atMs < fromMs || atMs > resumeMs);
  const node = random.integer(0, plan.machines.length - 1);
  const away: Fault = {
    kind: 'cut',
    atMs: fromMs - 4_000,
    untilMs: fromMs - 1_000,
    ways: isolateNode(machineName(plan, node), machineNames(plan)),
  };
  const half = createCrashFault(random, {
    atMs: away.atMs,
    node,
    during: 'install',
    afterEffects: random.integer(0, 8),
    downMs: 70_000,
  });
  const other = random.integer(0, plan.machines.length - 1);
  const restart = createCrashFault(random, { atMs: fromMs + random.integer(-3_000, 30_000), node: other });
  const pauses = plan.clients.map((_, client): Fault => ({
    kind: 'pauseClient',
    atMs: fromMs,
    client,
    forMs: resumeMs - fromMs,
  }));
  const knobs = { ...plan.knobs, ...earlyLogCompactionSettings };
  return { safetyMs, operations, faults: [away, half, restart, ...pauses], knobs };
}

const latencyChoices = [
  { latencyUsMin: 200, latencyUsMean: 500 },
  { latencyUsMin: 1_000, latencyUsMean: 3_000 },
] as const;

/**
 * Client requests to the leader are delayed while it is deposed, and another leader serves the retries.
 * Leadership then moves on, so the original requests may reach a leader long after they were completed and
 * acknowledged.
 */
function delayedDuplicates(random: Prng, plan: Plan): ReturnType<Scenario> {
  const machines = plan.machines.slice(0, 3);
  const names = machines.map(({ name }) => name);
  const { clients } = plan;
  const rounds = [4_000, 9_000, 14_000];
  const faults = rounds.flatMap((atMs): Fault[] => [
    {
      kind: 'clog',
      atMs,
      untilMs: atMs + 2_800,
      ways: clients.map(({ name }): Route => [name, leaderPlaceholder.name]),
    },
    { kind: 'cut', atMs: atMs + 100, untilMs: atMs + 1_100, ways: isolateNode(leaderPlaceholder.name, names) },
    ...Array.from({ length: random.integer(1, 2) }, (_, i): Fault => {
      return { kind: 'restart', atMs: atMs + 1_500 + 600 * i, node: leaderPlaceholder.position, downMs: 50 };
    }),
  ]);
  const operations = rounds.flatMap((roundMs) =>
    clients.flatMap((_, client) =>
      // The first request is delayed and retried. Later requests acknowledge the response to the retry.
      [20, 1_000, 1_200, 2_300, 2_500, 4_000].map((afterMs): PlannedOperation => {
        const key = `key/${random.integer(0, 3)}`;
        const atMs = roundMs + afterMs + random.integer(0, 60);
        return { atMs, client, kind: 'put', key, condition: 'any', valueBytes: 16 };
      }),
    ),
  );
  return {
    faults,
    ...fastNetworkAndDisks(plan, random.pick(latencyChoices)),
    machines,
    clients: clients.map((client) => ({ ...client, timeoutMs: 5_000 })),
    operations,
    knobs: { ...plan.knobs, ...aggressiveTiming },
  };
}

/**
 * WAL segments are small and soon deleted, and power fails between the file and directory operations
 * involved.
 */
function powerLossDuringCompaction(random: Prng, plan: Plan): ReturnType<Scenario> {
  const { machines, safetyMs, knobs } = plan;
  const faults: Fault[] = [];
  for (let atMs = 2_500; atMs < safetyMs - 1_000; atMs += random.integer(500, 1_500)) {
    const node = random.integer(0, machines.length - 1);
    const fates = { unsynced: 'none', entries: 'all', machine: 'power' } as const;
    const afterEffects = random.integer(1, 60);
    faults.push(createCrashFault(random, { atMs, node, ...fates, afterEffects }));
  }
  const operations = largestWorkload(random, plan).map((operation) =>
    operation.kind === 'put' ? { ...operation, valueBytes: random.integer(4_000, 40_000) } : operation,
  );
  const short = { segmentBytes: 65_536, snapshotLogEntriesMax: 10 };
  return { faults, operations, knobs: { ...knobs, ...short } };
}

/** The leader's disk hangs during a write, while a stream of reads keeps the leader busy. */
function readsDuringDiskHang(random: Prng, plan: Plan): ReturnType<Scenario> {
  const rounds = [4_000, 9_000, 14_000];
  const hangs = rounds.map((atMs): Fault => {
    return { kind: 'stuckDisk', atMs, node: leaderPlaceholder.position, forMs: random.integer(800, 2_000) };
  });
  const around = rounds.flatMap((roundMs) =>
    plan.clients.flatMap((_, client) =>
      Array.from({ length: 80 }, (__, i): PlannedOperation => {
        const atMs = roundMs - 100 + 20 * i + random.integer(0, 19);
        const kind = random.chance(0.05) ? 'put' : 'get';
        const key = `key/${random.integer(0, 3)}`;
        return { atMs, client, kind, key, condition: 'any', valueBytes: 16 };
      }),
    ),
  );
  return {
    faults: hangs,
    ...fastNetworkAndDisks(plan, random.pick(latencyChoices)),
    clients: plan.clients.map((client) => ({ ...client, concurrency: 64 })),
    operations: [...plan.operations, ...around],
  };
}

/**
 * A rolling upgrade. Members start with the old or the new version, are upgraded one by one and sometimes
 * downgraded. Repeated format upgrade requests must wait for the last member. A member that is down meanwhile
 * may return with the old version, and may need a snapshot.
 */
function rollingUpgrade(random: Prng, plan: Plan): ReturnType<Scenario> {
  const { safetyMs } = plan;
  const older = futureFormatLevel - 1;
  const late = random.integer(0, plan.machines.length - 1);
  const machines = plan.machines.map((machine, node) => ({
    ...machine,
    formatLevelMax: node !== late && random.chance(0.4) ? futureFormatLevel : older,
  }));
  const isUpgraded = random.chance(0.7);
  const lastMs = random.integer(5_000, 8_000);
  const upgradeMs = lastMs + 2_500;
  const replace = (atMs: number, node: number, formatLevelMax: number): Fault => {
    return { kind: 'replaceSoftware', atMs, node, formatLevelMax, downMs: random.integer(50, 500) };
  };
  const upgrade = (atMs: number): Fault => ({ kind: 'raiseFormat', atMs, level: futureFormatLevel });
  const faults: Fault[] = [upgrade(upgradeMs)];
  for (const [node, { formatLevelMax }] of machines.entries()) {
    if (node === late && isUpgraded) faults.push(replace(lastMs, node, futureFormatLevel));
    if (node === late || formatLevelMax === futureFormatLevel) continue;
    faults.push(replace(random.integer(2_500, lastMs - 500), node, futureFormatLevel));
  }
  for (let atMs = 3_000; atMs < safetyMs - 1_000; atMs += random.integer(300, 1_500)) {
    if (atMs < lastMs || atMs > upgradeMs) faults.push(upgrade(atMs));
  }
  if (isUpgraded) faults.push(...downgradeDuringUpgrade(random, machines.length, upgradeMs));
  // A member that was never upgraded is down during the request.
  else faults.push(createCrashFault(random, { atMs: upgradeMs - 300, node: late, machine: 'kill', downMs: 1_500 }));
  // Members go down for a while, and some return with the old version.
  for (let atMs = upgradeMs + 4_500; atMs < safetyMs - 3_000; atMs += random.integer(1_500, 4_000)) {
    const node = random.integer(0, machines.length - 1);
    if (random.chance(0.5)) faults.push(createCrashFault(random, { atMs, node, downMs: random.integer(500, 2_500) }));
    if (random.chance(0.5)) faults.push(replace(atMs + random.integer(0, 400), node, older));
    const isRenewed = (node !== late || isUpgraded) && random.chance(0.6);
    if (isRenewed) faults.push(replace(atMs + random.integer(1_000, 3_500), node, futureFormatLevel));
  }
  const knobs = random.chance(0.6) ? { ...plan.knobs, ...earlyLogCompactionSettings } : plan.knobs;
  return { machines, faults, knobs };
}

/**
 * A member loses power unnoticed just before the format upgrade, and returns with the old software while
 * stalled disks keep the upgrade from committing. The leader cannot reject the member yet, and replicates the
 * upgrade entry, which the member must not accept.
 */
function downgradeDuringUpgrade(random: Prng, nodes: number, upgradeMs: number): Fault[] {
  const leader = random.integer(0, nodes - 1);
  const victim = (leader + random.integer(1, nodes - 1)) % nodes;
  const others = Array.from({ length: nodes }, (_, node) => node).filter((node) => node !== leader && node !== victim);
  const older = futureFormatLevel - 1;
  return [
    ...forceLeaderFaults(nodes, leader, upgradeMs - 1_500, 600),
    ...others.map((node): Fault => ({ kind: 'stuckDisk', atMs: upgradeMs - 100, node, forMs: 1_500 })),
    createCrashFault(random, { atMs: upgradeMs - 50, node: victim, machine: 'power', downMs: 5_000 }),
    { kind: 'replaceSoftware', atMs: upgradeMs + 20, node: victim, formatLevelMax: older, downMs: 60 },
    {
      kind: 'replaceSoftware',
      atMs: upgradeMs + 2_500,
      node: victim,
      formatLevelMax: futureFormatLevel,
      downMs: 100,
    },
  ];
}

type Crash = Extract<Fault, { readonly kind: 'crash' }>;

function createCrashFault(random: Prng, facts: Pick<Crash, 'atMs' | 'node'> & Partial<Crash>): Crash {
  return {
    kind: 'crash',
    downMs: random.integer(50, 700),
    machine: random.chance(0.8) ? 'power' : 'kill',
    unsynced: random.pick(survivingWriteModes),
    entries: random.pick(survivingEntryModes),
    afterEffects: 0,
    ...facts,
  };
}

/** Generates three workloads and returns the largest. */
function largestWorkload(random: Prng, { clients, safetyMs }: Plan): PlannedOperation[] {
  const rounds = Array.from({ length: 3 }, () => planOperations(random, clients, safetyMs, []));
  return rounds.sort((a, b) => b.length - a.length)[0] ?? [];
}

function machineNames({ machines }: Plan): string[] {
  return machines.map(({ name }) => name);
}

function machineName({ machines }: Plan, node: number): string {
  return machines[node]?.name ?? '';
}
