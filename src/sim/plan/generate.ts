// Generates the plan for a seed: the machines, clients, operations and faults of one simulated run. All
// random choices about a run are made here. While the plan runs, further randomness comes only from rolls,
// which are stateless draws derived from the same seed.

import { Prng } from '../../base/prng.js';
import { forceLeaderBeforeHealing, planHealedQuorum } from './healed-quorum.js';
import { planFaults } from './families.js';
import { withCountChecks, withEtcdOptions, withLeaseholders, withWatchers } from './extra-workloads.js';
import { wallStartMs } from '../world/scheduler.js';
import type { Knobs, MachinePlan, Plan } from './plan.js';
import { withPriorities } from './priorities.js';
import { withReadConsistency } from './read-levels.js';
import { scenarioNodesMin, applyScenario } from './scenarios.js';
import { withAttacker } from './attacker.js';
import { pickTiming, withEarlyElections } from './timings.js';
import { withCertificates, withUsers } from './authentication.js';
import { planClients, planOperations, withTransactions } from './workload.js';
import type { NetworkConditions } from '../world/network/routes.js';
import type { LinkMode } from '../world/network/connection.js';
import type { DiskTimes } from '../world/disk/disk.js';

/**
 * Options of `planOf`, which fix parts of the plan instead of drawing them from the seed.
 *
 * @experimental
 */
export interface PlanOptions {
  /**
   * The length of the fault phase in virtual milliseconds. Default: usually 20 s, sometimes 60 s or 300 s.
   */
  readonly safetyMs?: number;
  /** The maximum length of the healed phase in virtual milliseconds. Default 120 s. */
  readonly healMs?: number;
  /** The number of machines, 1 to 7. Default: random. */
  readonly nodes?: number;
  /** The fault families to use, from `familyNames`; empty for no faults. Default: random. */
  readonly families?: readonly string[];
  /**
   * A scripted scenario from `scenarioNames`. Default: random. Do not combine it with `safetyMs`, `nodes` or
   * `families`.
   */
  readonly shape?: string;
}

/**
 * The default time limit of the healed phase. A run ends early once it converges. The slowest case rebuilds
 * three of seven members in 4 KiB chunks.
 */
const defaultHealMs = 120_000;
/**
 * The shortest safety phase in which a chosen node is made leader by pausing the others. In a shorter run, no
 * leader is elected before that pause.
 */
const forcedLeaderSafetyPhaseMsMin = 5_000;

/**
 * Generates the plan for a seed. The same seed and options give the same plan.
 *
 * @experimental
 * @example
 * ```ts
 * import { planOf } from 'kvorum/testing';
 *
 * const plan = planOf(42, { nodes: 3 });
 * ```
 */
export function planOf(seed: number, options: PlanOptions = {}): Plan {
  const plan = withTransactions(new Prng(seed ^ 0xffffffff), generatePlan(seed, options));
  if (!isUnconstrained(options)) return plan;
  const watched = withWatchers(new Prng(seed ^ 0xbbbbbbbb), withAttacker(new Prng(seed ^ 0x99999999), plan));
  const leased = withLeaseholders(new Prng(seed ^ 0xdddddddd), watched);
  const read = withReadConsistency(new Prng(seed ^ 0xdededede), leased, options.shape !== undefined);
  const named = withUsers(new Prng(seed ^ 0xadadadad), read);
  const certified = withCertificates(new Prng(seed ^ 0xcececece), named);
  const varied = withEtcdOptions(new Prng(seed ^ 0x23792379), certified);
  const counted = withCountChecks(new Prng(seed ^ 0xc0c06b49), varied);
  const prioritized = withPriorities(new Prng(seed ^ 0x9a1071e5), counted);
  return withEarlyElections(new Prng(seed ^ 0xe0225132), prioritized);
}

/** Whether the options leave the plan unconstrained, so that any feature may be added. */
function isUnconstrained({ families, safetyMs, nodes }: PlanOptions): boolean {
  return families === undefined && safetyMs === undefined && nodes === undefined;
}

function generatePlan(seed: number, options: PlanOptions): Plan {
  const safetyMs = options.safetyMs ?? pickSafetyPhaseMs(new Prng(seed ^ 0x66666666));
  const healMs = options.healMs ?? defaultHealMs;
  const nodesMin = options.shape === undefined ? 1 : scenarioNodesMin;
  const machines = planMachines(new Prng(seed ^ 0x11111111), options.nodes, nodesMin);
  const clients = planClients(new Prng(seed ^ 0x22222222));
  const world = new Prng(seed ^ 0x33333333);
  const peerMode: LinkMode = world.chance(0.6) ? 'tcp' : 'datagram';
  const conditions = planNetworkConditions(world, peerMode);
  const disk = planDiskTimes(world);
  const { families, faults } = planFaults(new Prng(seed ^ 0x44444444), {
    safetyMs,
    peerMode,
    nodes: machines.map(({ name }) => name),
    clients: clients.map(({ name }) => name),
    ...(options.families === undefined ? {} : { families: options.families }),
  });
  const isQuick = conditions.latencyUsMean <= 500 && disk.syncUsMean <= 1_000;
  const isBusy = machines.some(({ eventCostUs }) => eventCostUs > 0);
  const plan: Plan = {
    formatVersion: 1,
    seed,
    safetyMs,
    healMs,
    peerMode,
    conditions,
    disk,
    store: { readUsMean: 20, batchUsMin: 100, batchUsMean: world.pick([500, 5_000, 50_000]) },
    knobs: { ...planKnobs(world), ...pickTiming(world, isQuick && !isBusy) },
    machines,
    clients,
    operations: planOperations(new Prng(seed ^ 0x55555555), clients, safetyMs, faults),
    families,
    faults,
  };
  const scenarioPlan = isUnconstrained(options)
    ? applyScenario(new Prng(seed ^ 0x88888888), plan, options.shape)
    : undefined;
  if (scenarioPlan !== undefined) return scenarioPlan;
  const ending = new Prng(seed ^ 0x77777777);
  const core = planHealedQuorum(ending, machines.length, faults);
  if (core === undefined) return plan;
  const mayForceLeader = options.families === undefined && safetyMs >= forcedLeaderSafetyPhaseMsMin;
  const last = mayForceLeader ? forceLeaderBeforeHealing(ending, safetyMs, machines.length, core) : [];
  return { ...plan, faults: [...faults, ...last].sort((a, b) => a.atMs - b.atMs), core };
}

function pickSafetyPhaseMs(random: Prng): number {
  const sample = random.fraction();
  return sample < 0.7 ? 20_000 : sample < 0.95 ? 60_000 : 300_000;
}

function planNetworkConditions(random: Prng, peerMode: LinkMode): NetworkConditions {
  return {
    latencyUsMin: random.pick([50, 200, 1_000]),
    latencyUsMean: random.pick([50, 500, 5_000]),
    loss: peerMode === 'datagram' ? random.pick([0, 0.001, 0.02]) : 0,
    duplication: peerMode === 'datagram' ? random.pick([0, 0.01]) : 0,
    reordering: peerMode === 'datagram' ? random.pick([0, 0.05]) : 0,
  };
}

function planDiskTimes(random: Prng): DiskTimes {
  return {
    writeUsMin: 5,
    writeUsMean: random.pick([20, 100]),
    syncUsMin: 50,
    syncUsMean: random.pick([150, 1_000, 5_000]),
    unitBytes: random.pick([512, 4_096]),
    tearsUnits: random.chance(0.3),
  };
}

/**
 * Three and five nodes are the usual sizes. One has no redundancy, seven has the most ways to disagree, and
 * even sizes test that half is not a majority.
 */
const clusterSizes: readonly number[] = [1, 2, 4, 4, 7, 7, ...Array<number>(10).fill(3), ...Array<number>(7).fill(5)];

function planMachines(random: Prng, nodes: number | undefined, nodesMin: number): MachinePlan[] {
  const drawn = Math.max(nodesMin, random.pick(clusterSizes));
  const slowProcessors = random.chance(0.3);
  return Array.from({ length: nodes ?? drawn }, (_, i) => ({
    name: `n${i + 1}`,
    clockRate: 1 + (random.fraction() - 0.5) / 50,
    clockStartMs: random.integer(0, 1_000_000),
    wallOffsetMs: wallStartMs + random.integer(-5_000, 5_000),
    eventCostUs: slowProcessors ? random.integer(0, 200) : 0,
    clockReadCostUs: slowProcessors ? random.integer(0, 100) : 0,
    startAtMs: random.integer(0, 300),
  }));
}

/** Each setting is varied in only some seeds, so that the default configuration is tested too. */
function planKnobs(random: Prng): Knobs {
  const varied = <T>(ordinary: T, rare: readonly T[]): T => (random.chance(0.5) ? ordinary : random.pick(rare));
  return {
    segmentBytes: varied(262_144, [65_536]),
    quotaBytes: 16 * 1_048_576,
    appendEntriesMax: varied(512, [1, 3]),
    appendBytesMax: varied(229_376, [100, 2_000]),
    inFlightMessagesMax: varied(256, [1, 2]),
    inFlightBytesMax: varied(8_388_608, [1_000]),
    applyBytesMax: varied(4_194_304, [1, 1_000]),
    entryCacheBytesMax: varied(33_554_432, [1_000, 20_000]),
    groupBytesMax: varied(2_097_152, [1_000]),
    groupIntervalMs: varied(100, [1, 1_000, 1_000]),
    sliceMs: 2,
    // Small enough that lagging members need snapshots of several chunks.
    snapshotLogEntriesMax: varied(100_000, [10, 10, 100]),
    snapshotLogBytesMax: varied(268_435_456, [200_000]),
    snapshotChunkBytes: varied(204_800, [4_096]),
  };
}
