// Fencing: tokens only grow, and guards are evaluated atomically with the write.

import { expect, test } from 'vitest';
import type { Lock } from '../../src/client/index.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const ttlMs = 1_000;
const refused = { code: 'GUARD_FAILED', outcome: 'none' };

test('a token is larger than those before, also when the lock was free in between', () =>
  withCluster(async (kv) => {
    const first = await kv.lock('jobs');
    const waiting = kv.lock('jobs');
    await first.release();
    const second = await waiting;
    await second.release();
    expect((await kv.lock('jobs')).token).toBeGreaterThan(second.token);
  }));

test('reacquiring a lock gives a new token, and the old one fails as a guard', () =>
  withCluster(async (kv) => {
    const lease = await kv.lease({ ttlMs });
    const first = await kv.lock('jobs', { lease });
    await first.release();
    expect((await kv.lock('jobs', { lease })).token).toBeGreaterThan(first.token);
    expect(await errorOf(kv.put('state', 'late', { guard: first }))).toMatchObject(refused);
  }));

test('no guarded write is applied after its lock has ended, however close the two are', () =>
  withCluster(async (kv, c) => {
    const other = c.client();
    await other.put('state', '');
    let written = 0;
    for (let afterMs = 0; afterMs < 10; afterMs += 0.25) {
      const guard = await kv.lock('jobs');
      const ending = c.advance(5).then(() => other.delete(guard.key));
      await c.advance(afterMs);
      const put = await kv.put('state', '', { guard }).catch(() => undefined);
      expect(put?.revision ?? 0).toBeLessThan((await ending).revision);
      if (put !== undefined) written++;
      await guard.release();
    }
    expect(written).toBeGreaterThan(0);
    expect(written).toBeLessThan(40);
  }));

test('updates, history and leases are changed under a lock that is held, and under no other', () =>
  withCluster(async (kv, c) => {
    const old = await kv.lock('jobs');
    await old.release();
    const lock = await kv.lock('jobs');
    const [lease, id] = [await kv.lease({ ttlMs }), await kv.grantLease({ ttlMs: 60_000 })];
    const { revision } = await kv.put('a', '1');
    const writes: ((guard: Lock) => Promise<unknown>)[] = [
      (guard) => kv.update('b', () => '1', { guard }),
      (guard) => kv.undo(revision, { guard }),
      (guard) => kv.compact(revision, { guard }),
      (guard) => kv.keepLeaseAlive(id, { guard }),
      (guard) => kv.revokeLease(id, { guard }),
      (guard) => lease.revoke({ guard }),
    ];
    for (const write of writes) {
      expect(await errorOf(write(old))).toMatchObject({ ...refused, details: { token: lock.token } });
    }
    expect((await errorOf(lease.revoke({ guard: old, signal: AbortSignal.abort() }))).code).toBe('ABORTED');
    await c.advance(3 * ttlMs);
    expect((await kv.getWithRevision('a')).revision).toBe(revision);
    expect([lease.isAlive, (await kv.leases()).length]).toEqual([true, 3]);
    for (const write of writes) await write(lock);
    expect([lease.isAlive, (await kv.leases()).length]).toEqual([false, 1]);
    expect((await kv.range().all()).map(({ keyText }) => keyText)).toEqual(['b', lock.key]);
  }));

test('a job that was lost is not done, whichever guard is given', () =>
  withCluster(async (kv) => {
    const [queue, lock] = [kv.queue('mail'), await kv.lock('jobs')];
    await queue.push('to Ada');
    const lost = await queue.take();
    await kv.revokeLease(lost.lease);
    for (const options of [{ guard: lock }, {}]) expect(await errorOf(lost.done(options))).toMatchObject(refused);
    await (await kv.queue('mail').take()).done({ guard: lock });
    expect(await kv.count({ prefix: 'mail/' })).toBe(0);
  }));

test('a holder whose clock was suspended with it writes nothing more (Jepsen, etcd 3.4.3)', () =>
  withCluster(async (kv, c) => {
    const slow = c.client({ name: 'slow' });
    const old = await slow.lock('jobs', { ttlMs });
    const machine = c.processOf('slow') ?? expect.fail('it runs');
    c.pause('slow');
    machine.freezeClock(3 * ttlMs * 1_000);
    const [lock] = await Promise.all([kv.lock('jobs'), c.advance(3 * ttlMs)]);
    // Its monotonic clock has not advanced, and it has received nothing from any node.
    expect(old.isHeld).toBe(false);
    c.resume('slow');
    expect(await errorOf(slow.put('state', 'late', { guard: old }))).toMatchObject(refused);
    expect(lock.token).toBeGreaterThan(old.token);
  }));
