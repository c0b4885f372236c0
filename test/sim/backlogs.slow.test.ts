// Slow stores bound their backlogs, and slow down only the busiest writers. The scenario's `Plan.steady` holds the limits.

import { expect, test } from 'vitest';
import type { Fault } from '../../src/sim/plan/faults.js';
import { planOf } from '../../src/sim/plan/generate.js';
import type { Plan } from '../../src/sim/plan/plan.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

const plans = Array.from({ length: 100 }, (_, seed) => planOf(seed, { shape: 'backlogs' }));
const steadyPlan = plans.find(({ steady, watchers }) => steady !== undefined && watchers === undefined) as Plan;
const slowDeletions = { writeMsPerKiB: 0, deleteMsPerKiB: 25 };
const slowWrites = { writeMsPerKiB: 25, deleteMsPerKiB: 0 };

/** Runs the plan with these stores slow, and returns the coverage marks. */
function run(plan: Plan, nodes: readonly number[], costs: typeof slowWrites): string[] {
  const faults = nodes.map((node): Fault => ({ kind: 'slowStore', atMs: 0, untilMs: plan.safetyMs, node, ...costs }));
  const { violations, coverage } = runSimulation({ ...plan, faults });
  expect(violations).toEqual([]);
  return Object.keys(coverage);
}

/** Repeats the plan's requests, and keeps its limits on sizes. */
function repeat(plan: Plan, times: number): Plan {
  const operations = Array.from({ length: times }, (_, round) =>
    plan.operations.map((operation) => ({ ...operation, atMs: operation.atMs + round * plan.safetyMs })),
  );
  return { ...plan, safetyMs: times * plan.safetyMs, operations: operations.flat(), leaseholders: [] };
}

let roles: { readonly leaders: number[]; readonly followers: number[] } | undefined;

/** Makes each store slow in turn, and sorts the nodes by what follows from that. */
function findRoles(): NonNullable<typeof roles> {
  if (roles !== undefined) return roles;
  const marksByNode = [0, 1, 2].map((node) => run(steadyPlan, [node], slowDeletions));
  const nodesWith = (mark: string): number[] => [0, 1, 2].filter((node) => marksByNode[node]?.includes(mark));
  return (roles = {
    leaders: nodesWith('writes held for deletions'),
    followers: nodesWith('follower refused entries'),
  });
}

test('a slow leader holds back writes, and a slow follower only falls behind', () => {
  const { leaders, followers } = findRoles();
  expect([leaders.length, new Set([...leaders, ...followers]).size]).toEqual([1, 3]);
});

test('a slow follower stays within its limits after ten times the writes', () => {
  expect(run(repeat(steadyPlan, 10), findRoles().followers.slice(0, 1), slowDeletions)).toContain('snapshot installed');
});

test('a slow majority holds back writes', () => {
  const { followers } = findRoles();
  expect(run(steadyPlan, followers, slowDeletions)).toContain('writes held for deletions');
  expect(run({ ...steadyPlan, seed: steadyPlan.seed + 2 }, followers, slowWrites)).toContain(
    'writes held for followers',
  );
});

test('nodes that crash with a backlog recover', () => {
  const crashing = plans.filter(({ steady }) => steady === undefined).slice(0, iterations(20, 2));
  expect(crashing.flatMap((plan) => runSimulation(plan).violations)).toEqual([]);
});
