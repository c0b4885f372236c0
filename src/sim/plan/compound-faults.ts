// Generates compound faults for the simulator: correlated faults that independent random draws would rarely
// combine. Each reproduces the scenario of a bug in a real system. No side effects.

import type { Prng } from '../../base/prng.js';
import { leaderPlaceholder, type Fault } from './faults.js';
import { isolateLeader } from './topologies.js';
import type { LinkMode } from '../world/network/connection.js';
import type { SurvivingWrites } from '../world/disk/file.js';
import type { SurvivingDirEntries } from '../world/disk/directories.js';

export interface FaultPlanningContext {
  readonly safetyMs: number;
  readonly peerMode: LinkMode;
  /** Host names. */
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  /** The fault families to use; random if absent. */
  readonly families?: readonly string[];
}

const survivingWriteModes: readonly SurvivingWrites[] = ['none', 'prefix', 'subset', 'subset', 'all'];
const survivingEntryModes: readonly SurvivingDirEntries[] = ['none', 'prefix', 'subset', 'all'];

/**
 * Isolates each new leader soon after its election, while the previous one returns with uncommitted entries.
 * Sometimes those entries are still being written to its disk.
 */
export function successiveLeaderIsolation(random: Prng, scope: FaultPlanningContext, atMs: number): Fault[] {
  const faults: Fault[] = [];
  let beginMs = atMs;
  for (let left = random.integer(2, 4); left > 0; left--) {
    const nextMs = beginMs + random.pick([500, 800, 1_200]);
    const untilMs = Math.min(scope.safetyMs, nextMs + random.pick([0, 0, 30, 400]));
    if (beginMs >= scope.safetyMs - 500) break;
    const refuses = random.chance(0.7);
    faults.push({ kind: 'cut', atMs: beginMs, untilMs, refuses, ways: isolateLeader(random, scope) });
    if (random.chance(0.4)) {
      const forMs = untilMs - beginMs + random.integer(0, 200);
      faults.push({ kind: 'stuckDisk', atMs: beginMs, node: leaderPlaceholder.position, forMs });
    }
    beginMs = nextMs;
  }
  return faults;
}

/** Cuts power to every machine during bootstrap and during its next starts, to test what was durable. */
export function bootstrapCrashes(random: Prng, scope: FaultPlanningContext): Fault[] {
  return scope.nodes.map((_, node) => ({
    ...createCrashFault(
      random,
      scope,
      random.integer(0, Math.min(600, scope.safetyMs - 1)),
      0,
      'power',
      random.integer(1, 40),
    ),
    node,
    downMs: random.integer(50, 300),
    nextStarts: Array.from({ length: random.integer(1, 4) }, () => random.integer(1, 40)),
  }));
}

/** Every machine loses power at the same moment. */
export function clusterPowerLoss(random: Prng, scope: FaultPlanningContext): Fault[] {
  const atMs = random.integer(3_000, Math.max(3_000, scope.safetyMs - 3_000));
  return scope.nodes.map((_, node) => ({
    kind: 'crash',
    atMs,
    node,
    downMs: random.integer(200, 3_000),
    machine: 'power',
    unsynced: random.pick(survivingWriteModes),
    entries: random.pick(survivingEntryModes),
    afterEffects: 0,
  }));
}

/**
 * Kills a node, often just before a sync. It restarts from the page cache and loses power before writing
 * much.
 */
export function killThenPowerLoss(random: Prng, { safetyMs, nodes }: FaultPlanningContext): Fault[] {
  return Array.from({ length: Math.ceil(safetyMs / 4_000) }, () => ({
    kind: 'crash',
    atMs: random.integer(2_000, Math.max(2_000, safetyMs - 3_000)),
    node: random.integer(0, nodes.length - 1),
    // Short enough that peers reconnect before the idle node syncs.
    downMs: random.pick([1, 5, 20]),
    machine: 'kill',
    unsynced: 'none',
    entries: 'none',
    afterEffects: random.chance(0.3) ? 0 : random.integer(1, 10),
    nextStarts: [random.integer(3, 18)],
    thenPower: true,
  }));
}

/** Makes `node` the likely leader: all others are paused, and see its vote request first when they resume. */
export function forceLeaderFaults(nodes: number, node: number, atMs: number, forMs: number): Fault[] {
  return Array.from({ length: nodes }, (_, other) => other)
    .filter((other) => other !== node)
    .map((other) => ({ kind: 'pause', atMs, node: other, forMs, resume: 'messagesFirst' }));
}

export function createCrashFault(
  random: Prng,
  { nodes }: FaultPlanningContext,
  atMs: number,
  endMs: number,
  machine: 'kill' | 'power',
  afterEffects: number,
): Extract<Fault, { readonly kind: 'crash' }> {
  return {
    kind: 'crash',
    atMs,
    node: pickTargetNode(random, nodes),
    downMs: Math.max(50, endMs - atMs),
    machine,
    unsynced: random.pick(survivingWriteModes),
    entries: random.pick(survivingEntryModes),
    afterEffects,
  };
}

/** Picks a random node's index, or the placeholder for the leader. */
export function pickTargetNode(random: Prng, nodes: readonly string[]): number {
  return random.chance(0.3) ? leaderPlaceholder.position : random.integer(0, nodes.length - 1);
}
