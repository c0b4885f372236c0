// A key's TTL can last 400 days, and restoring the key gives it all the time that it had left.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';

const dayMs = 86_400_000;

test('keys last for their TTL of up to 400 days through a restart, and at most 5% longer', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('month', '', { ttlMs: 31 * dayMs });
  await kv.increment('quarter', 1, { ttlMs: 90 * dayMs });
  await kv.put('cookie', '');
  await kv.setTtl('cookie', 400 * dayMs);
  cluster.crash('n1');
  await cluster.restart('n1');
  let skippedDays = 0;
  for (const [key, days] of [
    ['month', 31],
    ['quarter', 90],
    ['cookie', 400],
  ] as const) {
    await cluster.skip((days - 0.01 - skippedDays) * dayMs, { expireTtls: true });
    expect(await kv.get(key)).toBeDefined();
    await cluster.skip((0.05 * days + 0.01) * dayMs, { expireTtls: true });
    skippedDays = 1.05 * days;
    expect(await kv.get(key)).toBeUndefined();
  }
});

test('keys with the longest TTL share a lease that cannot be renewed, and a longer TTL is refused', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  for (const key of ['a', 'b']) await kv.put(key, '', { ttlMs: 400 * dayMs });
  const [lease, ...others] = await kv.leases();
  expect([lease?.keys, others]).toEqual([2, []]);
  await expect(kv.keepLeaseAlive(lease?.id ?? 0)).rejects.toThrow("change the key's TTL instead");
  await expect(kv.put('a', '', { ttlMs: 400 * dayMs + 1 })).rejects.toThrow('(400 days)');
  await expect(kv.grantLease({ ttlMs: 31 * dayMs })).rejects.toThrow('(30 days)');
});

test('undo does not shorten the time left', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('cookie', '', { ttlMs: 400 * dayMs });
  const beforeMs = (await kv.getTtl('cookie'))?.remainingMs ?? Infinity;
  expect(beforeMs).toBeGreaterThan(400 * dayMs);
  await kv.undo((await kv.delete('cookie')).revision);
  expect((await kv.getTtl('cookie'))?.remainingMs).toBeGreaterThanOrEqual(beforeMs - 1_000);
});
