// Bulk writers on slow links cost no other client its lease or its latency. The scenario's `Plan.steady` holds the limits.

import { expect, test } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { iterations } from '../iterations.js';

const allPlans = Array.from({ length: 200 }, (_, seed) => planOf(seed, { shape: 'sharing' }));
const plans = allPlans.filter(({ steady }) => steady?.completesBurst !== true);
const burstPlans = allPlans.filter(({ steady }) => steady?.completesBurst === true);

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

test.each([
  ['uneven syncs', 'diskSpikes', true],
  ['jitter', 'diskSpikes', false],
  ['a pause of the leader', 'pause', true],
  ['a pause of a writer', 'pauseClient', true],
])('a burst that needs half of its time succeeds in full despite %s', (_name, faultKind, hasFault) => {
  const chosen = burstPlans.filter(({ faults }) => faults.some(({ kind }) => kind === faultKind) === hasFault);
  expect(chosen).not.toEqual([]);
  expect(chosen.slice(0, iterations(8, 1)).flatMap((plan) => runSimulation(plan).violations)).toEqual([]);
});
