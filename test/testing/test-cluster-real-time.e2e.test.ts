// Tests `time: 'real'`, which paces a test cluster by the real clock.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { aWhile } from '../waiting.js';

test('virtual time does not outrun a handler that does real I/O', async () => {
  await using cluster = await testCluster({ time: 'real' });
  const [realMs, virtualMs] = [performance.now(), cluster.now];
  const mails = task(cluster.client(), 'mails/', { input: z.number() });
  mails.work(() => aWhile(200));
  await (await mails.start(1)).result();
  // The cluster may have been up to 100 ms behind at the start.
  expect(performance.now() - realMs).toBeGreaterThan(cluster.now - virtualMs - 102);
});

test('time passes without a pending call, and stops when the cluster is closed', async () => {
  const cluster = await testCluster({ nodes: 1, time: 'real' });
  await new Promise((resolve) => cluster.client().clock.setTimer(50, resolve));
  await cluster.close();
  const { now } = cluster;
  await aWhile(30);
  expect(cluster.now).toBe(now);
});

test('a stall of the process is not made up for', async () => {
  await using cluster = await testCluster({ nodes: 1, time: 'real' });
  const { now } = cluster;
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
  const resumedMs = performance.now();
  await aWhile(20);
  expect(performance.now() - resumedMs).toBeGreaterThan(cluster.now - now - 102);
});

test('wall clocks start at the real date, and skip still jumps', async () => {
  const startMs = Date.now();
  await using cluster = await testCluster({ nodes: 1, time: 'real' });
  const kv = cluster.client();
  await cluster.skip(86_400_000);
  expect(kv.clock.wallMs()).toBeGreaterThanOrEqual(startMs + 86_400_000);
  expect(cluster.processOf('n1')?.clock.wallMs()).toBe(kv.clock.wallMs());
});

test('an unknown time is rejected', async () => {
  const error = await errorOf(testCluster({ time: 'fast' as never }));
  expect(error.message).toMatch(/^time must be 'virtual' or 'real', not /);
});
