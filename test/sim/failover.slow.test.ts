// Between regions, a failover takes a few round trips. The scenario's `Plan.steady` holds the limit.

import { expect, test } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

// Seeds 2 and 20 have five and three members. In seed 17, a lagging member is probed over a slow link.
const seeds = [2, 17, 20, ...Array.from({ length: iterations(200, 0) }, (_, i) => 100 + i)];

test.each(seeds)('every failover of seed %i ends within its limit', (seed) => {
  const { violations, coverage } = runSimulation(planOf(seed, { shape: 'regions' }));
  expect(violations).toEqual([]);
  expect(coverage['elections']).toBeGreaterThanOrEqual(5);
});
