// The standard names `permits`, `keepAlive` and `keepLeaseAlive` behave like `places`, `keep` and `keepLease`.

import { expect, test } from 'vitest';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

test('permits and places share one semaphore', () =>
  withCluster(async (kv) => {
    const first = await kv.lock('printers', { permits: 3 });
    expect(await kv.tryLock('printers', { places: 3 })).toBeDefined();
    expect(await kv.tryLock('printers', { permits: 3, places: 3 })).toBeDefined();
    expect(await kv.tryLock('printers', { permits: 3 })).toBeUndefined();
    await first.release();
    expect(await kv.withLock('printers', (lock) => lock.isHeld, { permits: 3 })).toBe(true);
  }));

test.each([{ permits: 2, places: 3 }, { permits: 1, places: 2 }, { permits: 0 }, { permits: 2, shared: true }])(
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
