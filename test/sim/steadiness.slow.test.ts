// The simulator requires a stable leader, unless the planned pauses can make check-quorum depose it.

import { expect, test } from 'vitest';
import { planOf } from '../../src/sim/plan/generate.js';
import { countQuorumTimeouts } from '../../src/sim/plan/scenarios/quorum-gaps.js';
import { runSimulation } from '../../src/sim/run/simulator.js';

const pauses = (...spans: [number, number][]) => spans.map(([atMs, endMs]) => ({ atMs, forMs: endMs - atMs }));

// The leader hears from its followers at 500 ms, sends heartbeats again at 1,100 ms, and runs at 1,600 ms.
const leader = pauses([0, 500], [550, 1_100], [1_150, 1_600]);
const late = pauses([1_050, 1_700]);
const prompt = pauses([1_050, 1_550]);

test.each([
  ['both followers respond after the timeout', [leader, late, late], 1],
  ['one follower responds in time', [leader, late, prompt], 0],
  ['one of four followers responds in time', [leader, late, late, late, prompt], 1],
  ['two of four followers respond in time', [leader, late, late, prompt, prompt], 0],
  [
    'a response ends the silence just in time',
    [pauses([0, 500], [550, 1_100], [1_150, 1_450], [1_550, 1_800]), pauses([1_050, 1_460])],
    0,
  ],
  ['the leader is the only voter', [leader], 0],
])('pauses justify an election only without a quorum: %s', (_name, pausesByNode, gaps) => {
  expect(countQuorumTimeouts(pausesByNode, 1_000)).toBe(gaps);
});

test('a starved run may elect a leader after its pauses denied the old one a quorum', () => {
  const plan = planOf(9_300_907);
  expect([plan.families, plan.steady?.electionsMax]).toEqual([['starved'], 2]);
  expect(runSimulation(plan).violations).toEqual([]);
});

test('a run that was shrunk to end before its steady phase does not count its first election', () => {
  const plan = planOf(9_300_907);
  expect(runSimulation({ ...plan, safetyMs: 3_000, faults: [], operations: [] }).violations).toEqual([]);
});
