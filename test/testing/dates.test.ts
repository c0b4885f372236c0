// A test cluster and `explore` have the real date unless they are given one, and a failure says how to repeat it.

import { beforeEach, expect, test, vi } from 'vitest';
import { testDefaults } from '../../src/testing/cluster/defaults.js';
import { testCluster, type Scenario } from '../../src/testing/index.js';
import { failureOf, replayOf } from './explore/searches.js';

const today = '2031-05-06T07:08:09.000Z';

beforeEach(() => {
  const own = { ...testDefaults };
  Object.assign(testDefaults, { clusterStartMs: undefined, exploreStartMs: undefined });
  return () => void Object.assign(testDefaults, own);
});

test('a cluster starts today, and its errors and the end of a failed process say how to repeat it', async () => {
  using _now = vi.spyOn(Date, 'now').mockReturnValue(Date.parse(today));
  using on = vi.spyOn(process, 'on').mockReturnThis();
  await using first = await testCluster({ nodes: 1, seed: 7 });
  await using second = await testCluster({ nodes: 1, seed: 7, startDate: first.startDate });
  for (const cluster of [first, second]) await cluster.client().put('a', '', { ttlMs: 5_000 });
  expect(second.hash()).toBe(first.hash());
  expect(first.client().clock.wallMs() - first.now).toBeCloseTo(Date.parse(today), -1);
  const options = `seed: 7, startDate: new Date('${today}')`;
  await expect(first.waitFor(() => false, { timeoutMs: 1 })).rejects.toThrow(options);

  const onExit = on.mock.calls.find(([event]) => event === 'exit')![1];
  using write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  for (const code of [0, 1]) onExit(code);
  expect(write.mock.calls).toEqual([[expect.stringMatching(/dates\.test\.ts:\d+, give it the options seed: 7/)]]);
  expect(write.mock.calls[0]![0]).toContain(options);
});

test('explore starts today, and a replay at its own date, which is in 2023 if it has none', async () => {
  const scenario: Scenario = () => Promise.reject(new Error(`it is ${new Date().toISOString()}`));
  const beforeMs = Date.now();
  const error = await failureOf(scenario);
  const { startDate = '', ...undated } = replayOf(error);
  expect(Date.parse(startDate)).toBeGreaterThanOrEqual(beforeMs);
  expect((await failureOf(scenario, { replay: replayOf(error) })).message).toBe(error.message);
  expect((await failureOf(scenario, { startDate: new Date(today) })).message).toContain('it is 2031-05-06T07:08');
  expect((await failureOf(scenario, { replay: undated })).message).toContain('it is 2023-11-14T22:13');
});
