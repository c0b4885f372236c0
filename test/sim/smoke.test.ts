// Runs a few simulator seeds. first-seeds.slow.test.ts runs more.

import { describe, expect, it } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';
import { runSeeds } from './seeds.js';

describe('simulated clusters', () => {
  it('keep every invariant in seed 1', () => {
    expect(runSeeds(1, 1).failures).toEqual([]);
  });

  it('are the same down to the last event for the same seed', () => {
    for (const seed of [3, 7, 10].slice(0, iterations(3, 1))) {
      const options = { safetyMs: 8_000, healMs: 15_000 };
      const first = runSimulation(planOf(seed, options));
      const second = runSimulation(planOf(seed, options), { trace: 'full' });
      expect(second.hash).toBe(first.hash);
      expect(second.events).toBe(first.events);
      expect(runSimulation(planOf(seed + 1, options)).hash).not.toBe(first.hash);
    }
  });
});
