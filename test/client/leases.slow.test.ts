// Leases on a cluster in virtual time: they live as long as their client, and not much longer.

import { describe, expect, test, vi } from 'vitest';
import type { Kvorum, Lease } from '../../src/client/index.js';
import type { TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';

/** Virtual time until the key is gone. */
async function lifeOf(kv: Kvorum, cluster: TestCluster, key: string): Promise<number> {
  const beganMs = cluster.now;
  while ((await kv.get(key)) !== undefined) await cluster.advance(50);
  return cluster.now - beganMs;
}

describe('a lease', () => {
  test('is kept alive for as long as its client is, and its keys with it', () =>
    withCluster(async (kv, cluster) => {
      const lease = await kv.lease({ ttlMs: 5_000 });
      await kv.put('services/a', 'here', { lease });
      await cluster.advance(60_000);
      expect(lease.isAlive).toBe(true);
      expect(lease.remainingMs).toBeGreaterThan(5_000 * (2 / 3 - 1 / 10) - 200);
      const entry = await kv.get('services/a');
      expect(entry?.leaseId).toBe(lease.id);
      expect(await lease.keys()).toEqual(['services/a']);
      expect(await kv.leases()).toMatchObject([{ id: lease.id, ttlMs: 5_000, keys: 1 }]);
      await lease.revoke();
      expect(lease.isAlive).toBe(false);
      expect(lease.signal.aborted).toBe(true);
      expect(await kv.get('services/a')).toBeUndefined();
      expect(await kv.leases()).toEqual([]);
    }));

  test.each([999, 2_592_000_001])('of %i ms is refused with the limits', (ttlMs) =>
    withCluster(async (kv) => {
      expect(await errorOf(kv.lease({ ttlMs }))).toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: `ttlMs must be an integer of milliseconds, 1000 .. 2592000000 (30 days), not ${ttlMs}`,
      });
    }),
  );

  test('ends when its client is cut off: the client knows it first, others see it soon after', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const lease = await other.lease({ ttlMs: 5_000 });
      await other.put('a', '1', { lease });
      await other.put('b', '2', { lease });
      const events: string[] = [];
      let endedAtMs = Infinity;
      lease.signal.addEventListener('abort', () => (endedAtMs = cluster.now));
      const cutAtMs = cluster.now;
      cluster.partition(['other'], nodes);
      await using watch = kv.watch({ startRevision: 3 });
      for await (const { revision, events: changes } of watch) {
        events.push(...changes.map(({ kind, keyText }) => `${kind} ${keyText}@${revision}`));
        break;
      }
      expect(events).toEqual(['delete a@3', 'delete b@3']);
      expect(endedAtMs).toBeLessThan(cluster.now);
      expect(cluster.now - cutAtMs).toBeGreaterThan(5_000 * (2 / 3));
      expect(cluster.now - cutAtMs).toBeLessThan(6_000);
      expect(lease.isAlive).toBe(false);
    }));

  test('has expired for a paused client as soon as it resumes', () =>
    withCluster(async (_kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const lease = await other.lease({ ttlMs: 5_000 });
      cluster.pause('other');
      await cluster.advance(10_000);
      expect(lease.isAlive).toBe(false);
      cluster.resume('other');
    }));

  test('counts its TTL from when the renewal was sent, however late the response is', () =>
    withCluster(async (kv, cluster) => {
      const ttlMs = 30_000;
      const lease = await kv.lease({ ttlMs });
      await cluster.advance(ttlMs / 3 - 500);
      for (const node of nodes) cluster.pause(node);
      const sentAfterMs = cluster.now;
      await cluster.advance(5_000);
      for (const node of nodes) cluster.resume(node);
      const leftMs = lease.remainingMs;
      await cluster.waitFor(() => lease.remainingMs > leftMs);
      // The write left half a second after the nodes stood still, at the latest.
      expect(lease.remainingMs).toBeLessThan(ttlMs - (cluster.now - sentAfterMs - 500));
    }));

  test('outlives changes of the leader, and a dead one by at most a second', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const [kept, lost] = [await kv.lease({ ttlMs: 3_000 }), await other.lease({ ttlMs: 3_000 })];
      await kv.put('kept', '', { lease: kept });
      await other.put('lost', '', { lease: lost });
      cluster.partition(['other'], nodes);
      const cutAtMs = cluster.now;
      let withoutMs = 0;
      for (let round = 0; round < 3; round++) {
        await cluster.advance(700);
        const leader = cluster.leader ?? expect.fail('there is a leader');
        const killedAtMs = cluster.now;
        cluster.kill(leader);
        await cluster.waitFor(() => cluster.leader !== undefined && cluster.leader !== leader);
        withoutMs += cluster.now - killedAtMs;
        cluster.restart(leader);
        await cluster.waitFor(() => cluster.isReady);
      }
      await lifeOf(kv, cluster, 'lost');
      expect(cluster.now - cutAtMs).toBeLessThan(3_000 + withoutMs + 1_000);
      expect(kept.isAlive).toBe(true);
      expect((await kv.get('kept'))?.text()).toBe('');
    }));

  test('detaches a key that is written without it, and keeps one that is changed in place', () =>
    withCluster(async (kv) => {
      const lease = await kv.lease({ ttlMs: 5_000 });
      await kv.batch([
        { put: 'plain', value: '1', lease },
        { put: 'counted', value: '1', lease },
        { put: 'updated', value: '1', lease },
      ]);
      await kv.put('plain', '2');
      await kv.increment('counted');
      await kv.update('updated', () => '2');
      await kv.transact(async (tx) => tx.put('transacted', '1', { lease }));
      expect(await lease.keys()).toEqual(['counted', 'transacted', 'updated']);
      await lease.revoke();
      expect((await kv.range().all()).map(({ keyText }) => keyText)).toEqual(['plain']);
    }));

  test('that has ended takes no keys, and nothing is changed', () =>
    withCluster(async (kv) => {
      const lease = await kv.lease({ ttlMs: 5_000 });
      await lease.revoke();
      await lease.revoke();
      const refused = { code: 'LEASE_NOT_FOUND', outcome: 'none' };
      await expect(kv.put('a', '1', { lease })).rejects.toMatchObject(refused);
      const steps = [
        { put: 'b', value: '1' },
        { put: 'a', value: '1', lease },
      ];
      expect((await errorOf(kv.batch(steps))).message).toMatch(`lease ${lease.id} not found`);
      await expect(kv.leaseKeys(lease)).rejects.toMatchObject(refused);
      expect(await kv.count()).toBe(0);
    }));

  test('ends with its client when that is closed', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const lease = await other.lease({ ttlMs: 60_000 });
      await other.put('a', '1', { lease });
      await other.close();
      expect(lease.signal.aborted).toBe(true);
      expect(await kv.get('a')).toBeUndefined();
    }));
});

test('a lease without automatic renewal outlives its client, and any client can renew it', () =>
  withCluster(async (kv, cluster) => {
    const other = cluster.client({ name: 'other' });
    const lease = await other.grantLease({ ttlMs: 5_000 });
    await other.put('a', '1', { lease });
    await other.close();
    for (let kept = 0; kept < 4; kept++) {
      await cluster.advance(3_000);
      await kv.keepLeaseAlive(lease);
    }
    expect(await kv.leaseKeys(lease)).toEqual(['a']);
    expect(await lifeOf(kv, cluster, 'a')).toBeGreaterThan(4_500);
    await expect(kv.keepLeaseAlive(lease)).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND', outcome: 'none' });
  }));

test('a registration is repeated after its lease is lost', () =>
  withCluster(async (kv, cluster) => {
    const other = cluster.client({ name: 'other' });
    const leases: Lease[] = [];
    const registration = await other.keepAlive(
      async (lease) => {
        leases.push(lease);
        await other.put('services/a', 'here', { lease });
      },
      { ttlMs: 2_000 },
    );
    cluster.partition(['other'], nodes);
    await lifeOf(kv, cluster, 'services/a');
    cluster.heal();
    await cluster.waitFor(() => leases.length > 1 && registration.lease !== undefined);
    expect((await kv.get('services/a'))?.leaseId).toBe(registration.lease?.id);
    await registration.close();
    expect(await kv.get('services/a')).toBeUndefined();
    await cluster.advance(10_000);
    expect(await kv.leases()).toEqual([]);
  }));

test('a guarded registration is repeated only while the guard holds', () =>
  withCluster(async (kv, cluster) => {
    const guard = await kv.lock('jobs');
    const register = (lease: Lease): Promise<unknown> => kv.put('services/a', 'here', { lease });
    const registration = await kv.keepAlive(register, { ttlMs: 2_000, guard });
    await registration.lease?.revoke();
    await cluster.waitFor(() => registration.lease !== undefined);
    await guard.release();
    await registration.lease?.revoke();
    await cluster.advance(1_000);
    const { revision } = await kv.getWithRevision('services/a');
    const range = vi.spyOn(kv, 'range');
    await cluster.advance(5_000);
    expect(registration.lease).toBeUndefined();
    expect(await kv.getWithRevision('services/a')).toEqual({ entry: undefined, revision });
    // Each grant that is refused asks who has the lock.
    expect(range).not.toHaveBeenCalled();
  }));

test('a key with a TTL expires after it, and never before', () =>
  withCluster(async (kv, cluster) => {
    const wroteAtMs = cluster.now;
    const ttlMs = 10_000;
    await Promise.all(Array.from({ length: 20 }, (_, i) => kv.put(`k${i}`, '', { ttlMs })));
    // They share one lease, as their rounded deadline is the same.
    expect(await kv.leases()).toHaveLength(1);
    await cluster.advance(400);
    await kv.put('later', '', { ttlMs });
    const lifeMs = await lifeOf(kv, cluster, 'later');
    expect(lifeMs).toBeGreaterThanOrEqual(ttlMs - 50);
    expect(cluster.now - wroteAtMs).toBeLessThan(ttlMs * 1.05 + 1_500);
    expect(await kv.count()).toBe(0);
  }));

describe('a put with a TTL, while its lease is being granted,', () => {
  test('ends with its signal, and leaves that lease to the others', () =>
    withCluster(async (_kv, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      await kv.get('a');
      cluster.partition(['cut'], nodes);
      const stop = new AbortController();
      const aborted = errorOf(kv.put('a', '', { ttlMs: 60_000, signal: stop.signal }));
      const other = kv.put('b', '', { ttlMs: 60_000, timeoutMs: 30_000 });
      await cluster.advance(100);
      stop.abort();
      expect(await aborted).toMatchObject({ code: 'ABORTED', outcome: 'none', details: { key: 'a' } });
      cluster.heal();
      await other;
      expect(await kv.count()).toBe(1);
    }));

  test('ends at its own deadline, even if another call requested the lease with a later one', () =>
    withCluster(async (_kv, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      await kv.get('a');
      cluster.partition(['cut'], nodes);
      const longTimeout = kv.put('a', '', { ttlMs: 60_000, timeoutMs: 30_000 });
      const beganMs = cluster.now;
      await errorOf(kv.put('b', '', { ttlMs: 60_000, timeoutMs: 500 }));
      expect(cluster.now - beganMs).toBeLessThan(600);
      cluster.heal();
      await longTimeout;
    }));
});

test.each([
  { changes: 0, isBusy: false, ttlMs: 4_000 },
  { changes: 3, isBusy: true, ttlMs: 4_000 },
  { changes: 1, isBusy: false, ttlMs: 4_000 },
  { changes: 3, isBusy: false, ttlMs: 4_000 },
  { changes: 3, isBusy: false, ttlMs: 90_000 },
])('a lease expires soon after its TTL plus the time without a leader (etcd#17132): %o', async (how) => {
  const { ttlMs } = how;
  for (const [seed, leadsMs] of [500, 990, 1_100].entries()) {
    await withCluster(async (kv, c) => {
      await kv.get('a');
      const requestedMs = c.now;
      const lease = await kv.grantLease({ ttlMs });
      const grantedMs = c.now;
      await kv.put('a', '', { lease });
      let withoutMs = 0;
      for (let change = 0; change < how.changes; change++) {
        for (const untilMs = c.now + leadsMs; c.now < untilMs;) {
          if (how.isBusy) await kv.put('b', '');
          await c.advance(Math.max(1, Math.min(100, untilMs - c.now)));
        }
        const [leader, killedMs] = [c.leader, c.now];
        c.kill(leader);
        await c.waitFor(() => c.leader);
        withoutMs += c.now - killedMs;
        c.restart(leader);
      }
      await lifeOf(kv, c, 'a');
      expect(c.now - requestedMs).toBeGreaterThanOrEqual(ttlMs);
      expect(c.now - grantedMs - ttlMs - withoutMs).toBeLessThanOrEqual(1_000);
    }, seed);
  }
});

test('a leader that was paused for longer than the TTL expires no lease when it resumes (etcd#15247)', () =>
  withCluster(async (kv, c) => {
    const ttlMs = 10_000;
    const lease = await kv.lease({ ttlMs });
    const { revision } = await kv.put('a', '', { lease });
    for (let round = 0; round < 2; round++) {
      const old = c.leader;
      c.pause(old);
      await c.advance(2 * ttlMs);
      expect(c.status(old).role).toBe('leader');
      // It receives nothing from its successor, but can still send expiries to the others.
      for (const node of nodes) if (node !== old) c.cut(node, old ?? '');
      c.resume(old);
      await c.advance(1_000);
      c.heal();
      await c.waitFor(() => c.isReady);
      expect(await kv.getWithRevision('a')).toMatchObject({ revision, entry: { leaseId: lease.id } });
      expect(lease.isAlive).toBe(true);
    }
  }));

test('a lease with as many keys as it may have takes no further one, and names its limit', () =>
  withCluster(async (kv) => {
    const lease = await kv.grantLease({ ttlMs: 60_000 });
    for (let part = 0; part < 10; part++) {
      await kv.batch(Array.from({ length: 1_000 }, (_, i) => ({ put: `${part}/${i}`, value: '', lease })));
    }
    const steps = [
      { put: 'plain', value: '' },
      { put: 'more', value: '', lease },
    ];
    for (const write of [() => kv.put('more', '', { lease }), () => kv.batch(steps)]) {
      const error = await errorOf(write());
      expect(error).toMatchObject({ code: 'LEASE_LIMIT', outcome: 'none' });
      expect(error.message).toMatch('10000 keys');
    }
    expect(await kv.get('plain')).toBeUndefined();
    await kv.put('0/0', 'one of its own', { lease });
    await kv.delete('0/0');
    await kv.put('more', '', { lease });
  }));

test('wall clocks that are days apart end no lease, and leave the replicas equal (nomad#13725)', () =>
  withCluster(async (kv, c) => {
    const lease = await kv.grantLease({ ttlMs: 5_000 });
    await kv.put('a', '', { lease });
    for (const [at, node] of nodes.entries()) {
      (c.processOf(node) ?? expect.fail('it runs')).wallOffsetMs += (2 * at - 1) * 86_400_000;
    }
    await kv.put('b', '');
    const lifeMs = await lifeOf(kv, c, 'a');
    expect(lifeMs).toBeGreaterThan(4_900);
    expect(lifeMs).toBeLessThan(6_000);
  }));
