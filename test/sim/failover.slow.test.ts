// Between regions, a failover takes a few round trips. The scenario's `Plan.steady` holds the limit.

import { expect, test } from 'vitest';
import { followersPlaceholder, leaderPlaceholder, type Fault } from '../../src/sim/plan/faults.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { killFault } from '../../src/sim/plan/scenarios/slowness.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

// Seeds 2 and 20 have five and three members. In seed 17, a lagging member is probed over a slow link.
const seeds = [2, 17, 20, ...Array.from({ length: iterations(200, 0) }, (_, i) => 100 + i)];

test.each(seeds)('every failover of seed %i ends within its limit', (seed) => {
  const { violations, coverage } = runSimulation(planOf(seed, { shape: 'regions' }));
  expect(violations).toEqual([]);
  expect(coverage['elections']).toBeGreaterThanOrEqual(5);
});

test('the last messages of a dead leader do not cancel the early election', () => {
  const plan = planOf(31, { shape: 'regions' });
  const [killAtMs, safetyMs] = [6_010, 8_000];
  // These values keep the leader's links busy, so they close after the idle links to it.
  const operations = plan.operations
    .filter(({ atMs }) => atMs >= 4_000 && atMs < safetyMs)
    .map((put) => ({ ...put, valueBytes: 3_000 }));
  const network = plan.faults.flatMap((fault) => ('untilMs' in fault ? [{ ...fault, untilMs: safetyMs }] : []));
  // A refused connection would notify the followers again.
  const ways = [[followersPlaceholder, leaderPlaceholder.name]] as const;
  const cut: Fault = { kind: 'cut', atMs: killAtMs - 1, untilMs: safetyMs, ways };
  const faults = [...network, cut, killFault(killAtMs, 1_500)];
  const steady = { fromMs: 5_000, electionsMax: 1, silenceMsMax: 600 };
  expect(runSimulation({ ...plan, safetyMs, operations, faults, steady }).violations).toEqual([]);
});
