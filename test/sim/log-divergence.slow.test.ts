// Tests log divergence: the checker reports two conflicting members that keep running, and clusters detect
// committed entries lost in a rollback.

import { describe, expect, it } from 'vitest';
import { checkNoDivergence } from '../../src/sim/checkers/raft/divergence.js';
import type { RaftView } from '../../src/sim/checkers/raft/node-view.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import { planOf } from '../../src/sim/plan/generate.js';
import type { PlannedOperation } from '../../src/sim/plan/plan.js';
import { runSimulation, type SimulationResult } from '../../src/sim/run/simulator.js';
import { planWith } from './regressions.js';

/** With entries of these terms, from 1 on. */
function memberWith(terms: readonly number[], commitIndex: number): RaftView {
  return { commitIndex, termAt: (index: number) => terms[index - 1] } as unknown as RaftView;
}

it('members may lag and differ in uncommitted entries, but not in committed ones', () => {
  const found = (one: RaftView | undefined, other: RaftView): number => {
    const violations = new Violations(() => 0);
    const members = [one, other].map((raft, i) => ({ name: `n${i + 1}`, raft }));
    checkNoDivergence(members, violations);
    return violations.list.length;
  };
  const other = memberWith([1, 1, 3], 3);
  expect(found(memberWith([1, 1], 2), other)).toBe(0);
  expect(found(memberWith([1, 1, 2], 2), other)).toBe(0);
  expect(found(memberWith([1, 1, 2], 3), other)).toBe(1);
  expect(found(undefined, other)).toBe(0);
});

describe('a cluster that lost committed entries in a rollback', () => {
  /** n3 leads from the start, and is isolated from 5 s to 7 s if `isAlone`. */
  function runWith(setBack: readonly number[], isAlone: boolean): SimulationResult {
    const away = (name: string, atMs: number, untilMs: number): Fault => {
      const others = ['n1', 'n2', 'n3'].filter((other) => other !== name);
      const ways = others.flatMap((other) => [[name, other] as const, [other, name] as const]);
      return { kind: 'cut', atMs, untilMs, ways, refuses: true };
    };
    const faults = [
      ...setBack.map((node): Fault => {
        return { kind: 'rollback', atMs: 2_500, node, backAtMs: 5_000, downMs: 100, atOnce: true };
      }),
      ...(setBack.length === 1 ? [away('n2', 2_501, 5_000)] : []),
      ...(isAlone ? [away('n3', 4_998, 7_000)] : []),
    ];
    const plan = planWith(5, faults);
    const operations = Array.from({ length: 120 }, (_, i): PlannedOperation => {
      const kind = i % 4 === 3 ? 'get' : 'put';
      return { atMs: 800 + 50 * i, client: 0, kind, key: `key/${i % 5}`, condition: 'any', valueBytes: 100 };
    });
    const core = { nodes: [0, 1], others: [{ node: 2, state: 'sick' }] } as const;
    const clients = [{ name: 'c1', concurrency: 4, timeoutMs: 5_000 }];
    return runSimulation({ ...plan, core, clients, operations });
  }

  it.each([
    ['one member', [0]],
    ['a majority', [0, 1]],
  ])('detects the loss when the node that has them returns: %s', (_, setBack) => {
    const { violations, coverage } = runWith(setBack, true);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'rolled back': setBack.length });
    expect(coverage['stopped by another history']).toBeGreaterThan(0);
  });

  it.each([9_950_329, 9_951_020])('may count differently at a reused revision (seed %i)', (seed) => {
    const { violations, coverage } = runSimulation(planOf(seed));
    expect(violations).toEqual([]);
    expect(coverage['stopped by another history']).toBeGreaterThan(0);
    expect(coverage['count checked']).toBeGreaterThan(0);
  });

  it('loses nothing while the leader is reachable, because the member adopts its log', () => {
    const { violations, coverage } = runWith([0], false);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'stopped by another log': 1, 'member votes again': 1 });
    expect(coverage['stopped by another history']).toBeUndefined();
  });

  it('stops with an error when a majority is rolled back under a running leader', () => {
    const { violations, coverage, trace } = runWith([0, 1], false);
    expect(coverage['stopped by another log']).toBeGreaterThan(0);
    expect(violations.map(({ id }) => id)).toEqual(['availability']);
    expect(trace.join('\n')).toContain('its disk was rolled back');
  });
});
