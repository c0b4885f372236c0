// Tests that generated plans are survivable and as varied as intended.

import { describe, expect, it } from 'vitest';
import { checkCorruptionLimits, corruptedNodes, corruptedNodesMax } from '../../src/sim/plan/corruption-limits.js';
import { faultKinds } from '../../src/sim/plan/fault-rules.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import { familyNames } from '../../src/sim/plan/families.js';
import { planOf } from '../../src/sim/plan/generate.js';
import type { Plan } from '../../src/sim/plan/plan.js';
import { scenarioNames } from '../../src/sim/plan/scenarios.js';
import { readPlan, writePlan } from '../../src/sim/plan/file.js';
import { stepKinds } from '../../src/sim/history/steps.js';
import { buildNodeConfig } from '../../src/sim/world/machine/config.js';

const plans: readonly Plan[] = Array.from({ length: 400 }, (_, i) => planOf(i + 1));
const share = (isSo: (plan: Plan) => boolean): number => plans.filter(isSo).length / plans.length;

describe('plans', () => {
  it('are the same for the same seed, and can be written and read', () => {
    for (const plan of plans.slice(0, 20)) {
      expect(planOf(plan.seed)).toEqual(plan);
      expect(readPlan(writePlan(plan))).toEqual(plan);
    }
  });

  it('have no faults but those that were chosen, and can be read also when they are short', () => {
    for (let seed = 1; seed <= 200; seed++) {
      expect(planOf(seed, { families: [] }).faults).toEqual([]);
      for (const { kind } of planOf(seed, { families: ['kill'] }).faults) expect(kind).toBe('crash');
      const short = planOf(seed, { safetyMs: 1_000 });
      expect(readPlan(writePlan(short))).toEqual(short);
    }
  });

  it('use the chosen scenario, whatever the seed would pick', () => {
    for (const shape of scenarioNames) {
      for (let seed = 1; seed <= 20; seed++) {
        const plan = planOf(seed, { shape });
        expect(plan.families[0]).toBe(shape);
        expect(readPlan(writePlan(plan))).toEqual(plan);
      }
    }
    const changing = Array.from({ length: 20 }, (_, i) => planOf(i + 1, { shape: 'churn' }));
    expect(changing.every(({ spares = [] }) => spares.length > 0)).toBe(true);
  });

  it('have clusters of all sizes, runs of all lengths, and all numbers of families', () => {
    const isOf =
      (nodes: number) =>
      ({ machines }: Plan): boolean =>
        machines.length === nodes;
    expect(share(isOf(1))).toBeGreaterThan(0.02);
    expect(share(isOf(3))).toBeGreaterThan(0.4);
    expect(share(isOf(5))).toBeGreaterThan(0.25);
    expect(share(isOf(7))).toBeGreaterThan(0.05);
    expect(share(({ safetyMs }) => safetyMs === 20_000)).toBeGreaterThan(0.6);
    expect(share(({ safetyMs }) => safetyMs === 60_000)).toBeGreaterThan(0.15);
    expect(share(({ safetyMs }) => safetyMs === 300_000)).toBeGreaterThan(0.02);
    for (const count of [0, 1, 2, 3, 4, 5, familyNames.length]) {
      expect(
        share(({ families }) => families.length === count),
        `${count} families`,
      ).toBeGreaterThan(0.01);
    }
  });

  it('have transactions of all kinds in some runs, sent by several clients at once', () => {
    const transactions = plans.flatMap(({ operations }) => operations.filter(({ steps }) => steps !== undefined));
    const kinds = new Set(transactions.flatMap(({ steps = [] }) => steps.map(({ op }) => op)));
    expect([...kinds].sort()).toEqual([...stepKinds].sort());
    const withSome = share(({ operations }) => operations.some(({ kind }) => kind === 'transaction'));
    expect(withSome).toBeGreaterThan(0.3);
    expect(withSome).toBeLessThan(0.5);
  });

  it('use every kind of fault, within the safety phase and sorted by time', () => {
    const kinds = new Set(plans.flatMap(({ faults }) => faults.map(({ kind }) => kind)));
    expect([...kinds].sort()).toEqual([...faultKinds].sort());
    for (const { faults, safetyMs } of plans) {
      const times = faults.map(({ atMs }) => atMs);
      expect(times).toEqual([...times].sort((a, b) => a - b));
      for (const fault of faults) {
        expect(fault.atMs).toBeLessThan(safetyMs);
        if ('untilMs' in fault) expect(fault.untilMs).toBeLessThanOrEqual(safetyMs);
      }
    }
  });

  it('corrupt at most a minority, and never a single-node cluster', () => {
    for (const { machines, faults } of plans) {
      checkCorruptionLimits(machines.length, faults);
      expect(corruptedNodes(faults).length).toBeLessThanOrEqual(corruptedNodesMax(machines.length));
    }
    expect(share(({ faults }) => corruptedNodes(faults).length > 0)).toBeGreaterThan(0.1);
    expect([1, 3, 5, 7].map(corruptedNodesMax)).toEqual([0, 1, 2, 3]);
  });

  it('require convergence of a fault-free majority', () => {
    for (const { machines, core, faults } of plans) {
      if (core === undefined) continue;
      const others = core.others.map(({ node }) => node);
      expect([...core.nodes, ...others].sort()).toEqual(machines.map((_, i) => i));
      expect(core.nodes.length).toBeGreaterThan(machines.length / 2);
      // A repair waits for all other members, so none may be missing.
      if (corruptedNodes(faults).length > 0) expect(others).toEqual(corruptedNodes(faults));
    }
    expect(share(({ core }) => core !== undefined)).toBeGreaterThan(0.2);
  });

  it('use only settings that a node accepts', () => {
    for (const { knobs } of plans) expect(() => buildNodeConfig(knobs)).not.toThrow();
    expect(share(({ knobs }) => knobs.snapshotLogEntriesMax === 10)).toBeGreaterThan(0.2);
    expect(share(({ knobs }) => knobs.electionTimeoutMsMin === 60)).toBeGreaterThan(0.01);
  });
});

describe('the corruption limits', () => {
  const wipe = (node: number): Fault => ({
    kind: 'damage',
    atMs: 1,
    node,
    downMs: 1,
    damage: 'wipe',
    position: 0,
  });
  const rot = (node: number): Fault => ({
    kind: 'damage',
    atMs: 1,
    node,
    downMs: 1,
    damage: 'bitFlip',
    position: 0,
  });

  it('reject plans that no cluster could survive, with the reason', () => {
    expect(() => checkCorruptionLimits(3, [rot(0), rot(0)])).not.toThrow();
    expect(() => checkCorruptionLimits(3, [rot(0), rot(1)])).toThrow(
      /corrupts 2 of 3 machines, but the cluster survives at most 1/,
    );
    expect(() => checkCorruptionLimits(1, [rot(0)])).toThrow(
      /corrupts 1 of 1 machines, but the cluster survives at most 0/,
    );
    expect(() => checkCorruptionLimits(5, [wipe(0), wipe(1)])).not.toThrow();
    expect(() => checkCorruptionLimits(5, [wipe(0), rot(1)])).toThrow(/wipes one machine and corrupts another/);
  });
});

it('a plan that limits elections has no bit flips, which close links between members', () => {
  // With bit flips, seed 9600033 loses its only quorum link while a node is down.
  const attacked = [...plans, planOf(9_600_033)].filter(({ families }) => families.includes('stranger'));
  const flips = ({ faults }: Plan): boolean => faults.some(({ kind }) => kind === 'wrongTerm');
  const steady = attacked.filter((plan) => plan.steady !== undefined);
  expect(steady.map(({ seed }) => seed)).toContain(9_600_033);
  expect(steady.filter(flips).map(({ seed }) => seed)).toEqual([]);
  expect(attacked.some(flips)).toBe(true);
});
