// `keepAlive`, `keepLeaseAlive`, and the bounds of `permits`.

import { expect, test } from 'vitest';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

test.each([{ permits: 0 }, { permits: 2, shared: true }])(
  'a lock with %j is rejected, and the error names permits',
  (options) =>
    withCluster(async (kv) => {
      const error = await errorOf(kv.lock('printers', options));
      expect(error.code).toBe('INVALID_ARGUMENT');
      expect(error.message).toContain('permits');
      expect(await kv.count()).toBe(0);
    }),
);

test('keepAlive keeps a key beyond its TTL until the registration is closed', () =>
  withCluster(async (kv, cluster) => {
    const registration = await kv.keepAlive((lease) => kv.put('up', 'yes', { lease }), { ttlMs: 2_000 });
    await cluster.advance(6_000);
    expect((await kv.get('up'))?.leaseId).toBe(registration.lease?.id);
    expect(await kv.count()).toBe(1);
    await registration.close();
    expect(await kv.get('up')).toBeUndefined();
  }));

test('keepLeaseAlive restarts the TTL of a lease, and fails once the lease has expired', () =>
  withCluster(async (kv, cluster) => {
    const lease = await kv.grantLease({ ttlMs: 10_000 });
    await kv.put('up', 'yes', { lease });
    await cluster.advance(8_000);
    await kv.keepLeaseAlive(lease);
    await cluster.advance(8_000);
    expect(await kv.get('up')).toBeDefined();
    await cluster.advance(8_000);
    expect(await errorOf(kv.keepLeaseAlive(lease))).toMatchObject({ code: 'LEASE_NOT_FOUND' });
  }));
