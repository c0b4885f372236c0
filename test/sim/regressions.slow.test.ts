// Replays every plan that once found a bug.

import { expect, it } from 'vitest';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { regressions } from './regressions.js';

it.each(regressions.map(({ found, plan }) => [found, plan] as const))('%s', (_found, plan) => {
  expect(runSimulation(plan).violations).toEqual([]);
});
