// The rate limiter allows exactly its limit in each window, whatever fails meanwhile.

import { expect, test, vi } from 'vitest';
import { rateLimiter, type RateLimiterOptions } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';
import { iterations } from '../iterations.js';

const seeds = Array.from({ length: iterations(20, 3) }, (_, at) => at + 1);

test.each(seeds)('100 concurrent callers get exactly the limit through a failover (seed %i)', async (seed) => {
  await using cluster = await testCluster({ seed });
  const limit = 250;
  const limiters = [1, 2, 3, 4].map(() => rateLimiter(cluster.client(), 'rates/', { limit, windowMs: 60_000 }));
  const remainders: number[] = [];
  const firstLeader = cluster.leader ?? '';
  const call = async (caller: number): Promise<void> => {
    for (let round = 0; round < 5; round++) {
      const { allowed, remaining } = await limiters[caller % 4].take('tenant');
      // The last permits and the first refusals are in flight then.
      if (allowed && remainders.push(remaining) === limit - 30 * (seed % 3) - 5) cluster.crash(firstLeader);
    }
  };
  await Promise.all(Array.from({ length: 100 }, (_, caller) => call(caller)));
  expect(cluster.leader).not.toBe(firstLeader);
  expect(remainders.sort((a, b) => a - b)).toEqual(Array.from({ length: limit }, (_, at) => at));
  expect((await cluster.client().get('rates/tenant/count'))?.text()).toBe(`${limit}`);
});

test('short windows allow no more than their limits in total, although a failover delays calls', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  const limiter = rateLimiter(kv, 'rates/', { limit: 20, windowMs: 500 });
  const endMs = kv.clock.nowMs() + 6_000;
  let allowedCount = 0;
  const call = async (): Promise<void> => {
    while (kv.clock.nowMs() < endMs) {
      const { allowed, retryAfterMs } = await limiter.take('tenant');
      if (allowed) allowedCount++;
      await kv.clock.sleep(retryAfterMs);
    }
  };
  const crash = kv.clock.sleep(1_010).then(() => cluster.crash(cluster.leader ?? ''));
  await Promise.all([crash, ...Array.from({ length: 30 }, call)]);
  const history = await kv.history('rates/tenant/end');
  const ends = history.map(({ entry }) => Number(entry?.text())).reverse();
  expect(ends.length).toBeGreaterThan(5);
  expect(ends.slice(1).filter((end, at) => end - ends[at] < 500)).toEqual([]);
  expect(allowedCount).toBeLessThanOrEqual(20 * ends.length);
  expect(allowedCount).toBeGreaterThanOrEqual(20 * (ends.length - 2));
});

test('a refused call does not count, and is allowed after retryAfterMs', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const limiter = rateLimiter(kv, 'rates/', { limit: 10, windowMs: 20_000 });
  expect(await limiter.take('a', { cost: 7 })).toEqual({ allowed: true, remaining: 3, retryAfterMs: 0 });
  await cluster.advance(5_000);
  const refused = await limiter.take('a', { cost: 4 });
  expect(refused).toEqual({ allowed: false, remaining: 3, retryAfterMs: expect.closeTo(15_000, -2) as number });
  expect(await limiter.take('a', { cost: 3 })).toMatchObject({ allowed: true, remaining: 0 });
  expect(await limiter.take('a', { limit: 11 })).toMatchObject({ allowed: true, remaining: 0 });
  expect(await limiter.take('b')).toMatchObject({ allowed: true, remaining: 9 });
  await cluster.advance(refused.retryAfterMs - 200);
  const last = await limiter.take('a');
  expect(last).toMatchObject({ allowed: false, remaining: 0 });
  await kv.clock.sleep(last.retryAfterMs);
  expect(await limiter.take('a')).toMatchObject({ allowed: true, remaining: 9 });
  await cluster.skip(100_000, { expireTtls: true });
  expect(await kv.count({ prefix: 'rates/' })).toBe(0);
});

test('an allowed call is one request, further refusals only read, and a reset elsewhere counts at once', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const options = { limit: 2, windowMs: 60_000 };
  const limiter = rateLimiter(kv, 'rates/', options);
  const [writes, reads] = [vi.spyOn(kv, 'txn'), vi.spyOn(kv, 'getMany')];
  for (let call = 0; call < 10; call++) await limiter.take('a');
  expect([writes.mock.calls.length, reads.mock.calls.length]).toEqual([3, 8]);
  await rateLimiter(cluster.client(), 'rates/', options).reset('a');
  expect(await limiter.take('a')).toMatchObject({ allowed: true, remaining: 1 });
});

test('a process whose clock is ahead does not end a window early', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const [right, ahead] = [cluster.client(), cluster.client()];
  const wallMs = ahead.clock.wallMs.bind(ahead.clock);
  vi.spyOn(ahead.clock, 'wallMs').mockImplementation(() => wallMs() + 3_600_000);
  const options = { limit: 1, windowMs: 60_000 };
  await rateLimiter(right, 'rates/', options).take('a');
  expect(await rateLimiter(ahead, 'rates/', options).take('a')).toMatchObject({ allowed: false });
});

test('the first call keeps its timeout during an outage', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  cluster.crash('n1');
  const startMs = kv.clock.nowMs();
  const taken = rateLimiter(kv, 'rates/', { limit: 1, windowMs: 1_000 }).take('a', { timeoutMs: 500 });
  await expect(taken).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
  expect(kv.clock.nowMs() - startMs).toBeLessThan(600);
});

test('invalid arguments are refused', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const open = (options: object) => rateLimiter(cluster.client(), 'rates/', options as RateLimiterOptions);
  expect(() => open({ limit: 5 })).toThrow('windowMs must be an integer');
  expect(() => open({ limit: 5, windowMs: 60 })).toThrow('windowMs must be an integer 100');
  expect(() => open({ points: 5, duration: 1 })).toThrow('points is not an option');
  const limiter = open({ limit: 5, windowMs: 1_000 });
  await expect(limiter.take(undefined as never)).rejects.toThrow('id must be');
  await expect(limiter.take('a', { cost: 6 })).rejects.toThrow('cost must be an integer 1 .. 5');
  await expect(limiter.take('a', { limit: undefined as never })).rejects.toThrow('limit is undefined');
});
