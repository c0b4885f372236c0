// A call that names the lease of one key with a TTL cannot affect the other keys that share it.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';

test('a TTL lease with keys can be neither revoked nor renewed', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.batch(['carts/1', 'carts/2'].map((put) => ({ put, value: '', ttlMs: 60_000 })));
  const leaseId = (await kv.get('carts/1'))?.leaseId ?? expect.unreachable();
  await cluster.advance(10_000);
  await expect(kv.revokeLease(leaseId)).rejects.toThrow('delete the key or change its TTL instead');
  await expect(kv.keepLeaseAlive(leaseId)).rejects.toThrow("change the key's TTL instead");
  expect((await kv.getTtl('carts/2'))?.remainingMs).toBeLessThan(55_000);
  expect(await kv.delete({ prefix: 'carts/' })).toMatchObject({ deleted: 2 });
  expect(await kv.revokeLease(leaseId)).toBe(0);
});
