// The V8 flag that makes a node optimize its code early.

import { spawnSync } from 'node:child_process';
import { afterEach, describe, expect, test, vi } from 'vitest';
import {
  defaultOptimizationFlag,
  earlyOptimizationFlag,
  adaptBudgetToLoad,
  isBusy,
} from '../../src/server/resources/early-optimization.js';
import { testCluster } from '../../src/sim/index.js';

const node20 = { v8: '11.3.244.8-node.38' };

test('is set on Node 20 only, and not against the command line of node', () => {
  expect(earlyOptimizationFlag(node20, [])).toBe('--interrupt-budget=8000');
  expect(earlyOptimizationFlag(node20, ['--interrupt-budget-for-maglev=1'])).toBe('--interrupt-budget=8000');
  expect(earlyOptimizationFlag(node20, ['--interrupt_budget=9'])).toBeUndefined();
  expect(earlyOptimizationFlag({ v8: '12.4.254.21-node.27' }, [])).toBeUndefined();
  expect(earlyOptimizationFlag({ ...node20, bun: '1.1.0' }, [])).toBeUndefined();
});

test('is accepted by this Node', () => {
  const flag = earlyOptimizationFlag(process.versions, []);
  const { status, stderr } = spawnSync(process.execPath, [...(flag === undefined ? [] : [flag]), '-e', '0']);
  expect([status, stderr.toString()]).toEqual([0, '']);
});

test.runIf(earlyOptimizationFlag(process.versions, []))('the default flag matches this Node', () => {
  const { stdout } = spawnSync(process.execPath, ['--v8-options'], { encoding: 'utf8' });
  expect(stdout.split(/\s+/)).toContain(defaultOptimizationFlag);
});

describe('under load', () => {
  afterEach(() => vi.useRealTimers());

  function startAdapting() {
    vi.useFakeTimers();
    const flags: string[] = [];
    // Batched writes from before the first sample must not count.
    let load = { revision: 50_000, appliedIndex: 100, pendingRequests: 0 };
    adaptBudgetToLoad(
      'early',
      () => load,
      (flag) => flags.push(flag),
    );
    const run = (samples: number, { writes = 0, entries = 0, pendingRequests = 0 } = {}) => {
      for (let count = 0; count < samples; count++) {
        load = {
          revision: load.revision + writes,
          appliedIndex: load.appliedIndex + entries,
          pendingRequests,
        };
        vi.advanceTimersToNextTimer();
      }
    };
    return { flags, run };
  }

  test.each([
    ['an idle node', {}],
    ['one fast client', { writes: 5_000, entries: 5_000, pendingRequests: 1 }],
    ['a few clients', { writes: 70, entries: 10, pendingRequests: 15 }],
    ['counters that drop when the store closes', { writes: -50_000, entries: -100 }],
  ])('stays set for %s', (_name, load) => {
    const { flags, run } = startAdapting();
    run(1, load);
    run(50);
    expect(flags).toEqual(['early']);
  });

  test.each([
    ['a leader with many pending requests', { pendingRequests: 16 }],
    ['a follower that applies batches', { writes: 80, entries: 10 }],
  ])('is undone on %s, until 20 samples in a row are quiet', (_name, load) => {
    const { flags, run } = startAdapting();
    for (let burst = 0; burst < 3; burst++) {
      run(1, load);
      run(19);
      expect(flags).toEqual(['early', defaultOptimizationFlag]);
    }
    run(1);
    expect(flags).toEqual(['early', defaultOptimizationFlag, 'early']);
    run(50);
    run(1, load);
    expect(flags.slice(3)).toEqual([defaultOptimizationFlag]);
  });
});

test.each([
  [1, false],
  [64, true],
])('every node of a cluster detects whether it is busy: %i writers', async (writers, expected) => {
  await using cluster = await testCluster({ nodes: 3, seed: 1 });
  const kv = cluster.client();
  const loads = () => cluster.machines.map(({ node }) => node!.load);
  const before = loads();
  for (let round = 0; round < 20; round++) {
    await Promise.all(Array.from({ length: writers }, (_, key) => kv.put(`key/${key}`, 'value')));
  }
  expect(loads().map((now, at) => isBusy(before[at]!, now))).toEqual([expected, expected, expected]);
});

test('the load counts pending reads and writes', async () => {
  await using cluster = await testCluster({ nodes: 3, seed: 1 });
  const kv = cluster.client();
  await kv.put('key', 'value');
  const followers = cluster.nodes.filter((name) => cluster.status(name).role !== 'leader');
  const leader = cluster.machines.find(({ name }) => !followers.includes(name))!.node!;
  for (const name of followers) cluster.kill(name);
  const requests = Promise.all([kv.get('key'), kv.put('a', '1'), kv.put('b', '2')]);
  await cluster.advance(50);
  expect(leader.load.pendingRequests).toBe(3);
  for (const name of followers) cluster.restart(name);
  await requests;
  expect(leader.load.pendingRequests).toBe(0);
});
