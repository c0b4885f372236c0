// Bulk writers on slow links cost no other client its lease or its latency. The scenario's `Plan.steady` holds the limits.

import { expect, test } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

const plans = Array.from({ length: 100 }, (_, seed) => planOf(seed, { shape: 'sharing' }));

test.each([
  ['one bulk writer', 1, true],
  ['many bulk writers', 16, true],
  ['bulk writers and faults', 8, false],
])('a shared cluster keeps its guarantees beside %s', (_name, writerCount, isSteady) => {
  const chosen = plans.filter(({ clients, steady }) => clients.length === writerCount + 1 && !!steady === isSteady);
  const results = chosen.slice(0, iterations(8, 2)).map((plan) => runSimulation(plan));
  expect(results.flatMap(({ violations }) => violations)).toEqual([]);
  for (const mark of ['lock taken', 'failed with OVERLOADED, none']) {
    expect(
      results.some(({ coverage }) => mark in coverage),
      mark,
    ).toBe(true);
  }
});
