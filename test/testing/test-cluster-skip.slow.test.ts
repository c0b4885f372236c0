// Tests `skip`: what becomes due when a test cluster jumps ahead, and what survives.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { withCluster } from './test-cluster-fixture.js';

const dayMs = 86_400_000;

test('skip moves every clock ahead, and fires only the timers that are due', () =>
  withCluster(async (kv, cluster) => {
    const fired: number[] = [];
    for (const days of [4, 3, 1]) kv.clock.setTimer(days * dayMs, () => fired.push(days));
    kv.clock.setTimer(dayMs, () => fired.push(0))();
    const sleep = kv.clock.sleep(2 * dayMs);
    const [now, wallMs, events] = [cluster.now, kv.clock.wallMs(), cluster.events];
    await cluster.skip(3 * dayMs);
    expect(fired).toEqual([1, 3]);
    await sleep;
    expect(cluster.now - now).toBeCloseTo(3 * dayMs + 200);
    expect(cluster.client().clock.wallMs() - wallMs).toBe(3 * dayMs + 200);
    expect(cluster.events - events).toBeLessThan(1_000);
    await cluster.skip(dayMs);
    expect(fired).toEqual([1, 3, 4]);
  }));

test('a delayed task runs once the skips add up to its delay', () =>
  withCluster(async (kv, cluster) => {
    const mails = task(kv, 'mails/', { input: z.number() });
    const sent: number[] = [];
    mails.work((input) => void sent.push(input));
    await mails.start(1, { at: kv.clock.wallMs() + 3 * dayMs });
    await cluster.skip(3 * dayMs - 60_000);
    expect(sent).toEqual([]);
    await cluster.skip(60_000);
    expect(sent).toEqual([1]);
  }));

test('locks, connections and TTL keys survive a skip, and TTL keys still expire afterwards', () =>
  withCluster(async (kv, cluster) => {
    await kv.put('cached', '1', { ttlMs: 2_000 });
    const lock = await kv.lock('lock');
    const disconnects: unknown[] = [];
    kv.on('disconnected', (event) => disconnects.push(event));
    await cluster.skip(30 * dayMs);
    expect(await kv.get('cached')).toBeDefined();
    await cluster.advance(15_000);
    expect(await kv.get('cached')).toBeUndefined();
    expect([lock.signal.aborted, disconnects]).toEqual([false, []]);
  }));

test('nodes that are down during a skip, or added after it, have the same wall clock', async () => {
  await using cluster = await testCluster();
  cluster.kill('n3');
  await cluster.skip(dayMs);
  cluster.restart('n3');
  await cluster.add();
  expect(new Set(cluster.nodes.map((node) => cluster.processOf(node)?.clock.wallMs())).size).toBe(1);
});

test('skip rejects an invalid duration', () =>
  withCluster(async (_, cluster) => {
    for (const ms of [-1, NaN, Infinity, '1' as never]) {
      expect((await errorOf(cluster.skip(ms))).message).toMatch(/^skip takes 0 \.\. /);
    }
  }));
