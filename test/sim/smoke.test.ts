// Runs a few short simulations. first-seeds.slow.test.ts runs seeds at their full length.

import { describe, expect, it } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

describe('simulated clusters', () => {
  it('keep every invariant, and are the same down to the last event for the same seed', () => {
    for (const seed of [3, 7, 10].slice(0, iterations(3, 1))) {
      const options = { safetyMs: 8_000, healMs: 15_000 };
      const first = runSimulation(planOf(seed, options));
      const second = runSimulation(planOf(seed, options), { trace: 'full' });
      expect(first.violations).toEqual([]);
      expect(second.hash).toBe(first.hash);
      expect(second.events).toBe(first.events);
      expect(runSimulation(planOf(seed + 1, options)).hash).not.toBe(first.hash);
    }
  });
});
