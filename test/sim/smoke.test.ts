// Runs the first simulator seeds: 4 in `npm test` and 60 in CI. `npm run test:release` runs the next 1,000.
// Each test has few seeds, because they are slow on a busy machine.

import { describe, expect, it } from 'vitest';
import { frequentSeedShareMin, findMissedCoverage } from '../../src/sim/run/coverage.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { isFullRun, iterations } from '../iterations.js';
import { rangesOf, runSeeds, type SeedsResult } from './seeds.js';

const seeds = iterations(60, 4);

describe('simulated clusters', () => {
  const results: SeedsResult[] = [];

  it.each(rangesOf(1, seeds))('keep every invariant in seeds %i to %i', (first, last) => {
    const result = runSeeds(first, last);
    results.push(result);
    expect(result.failures).toEqual([]);
  });

  it.runIf(isFullRun)('reach the frequent coverage points', () => {
    expect(results).toHaveLength(rangesOf(1, seeds).length);
    const sum = (field: 'coverage' | 'seedsWith', mark: string): number =>
      results.reduce((total, result) => total + (result[field][mark] ?? 0), 0);
    // A simulator that stops reaching rare situations proves nothing. The release run checks the rest.
    expect(findMissedCoverage(seeds, (mark) => sum('seedsWith', mark), frequentSeedShareMin)).toEqual([]);
    expect(sum('coverage', 'elections')).toBeGreaterThan(3 * seeds);
    expect(sum('coverage', 'operations')).toBeGreaterThan(200 * seeds);
    expect(sum('coverage', 'failedOperations')).toBeLessThan(0.2 * sum('coverage', 'operations'));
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
