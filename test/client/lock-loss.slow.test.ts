// How locks, terms and other recipes end: no successor while the holder's function runs, no silent loss, and
// nothing left behind.

import { once } from 'node:events';
import { describe, expect, test } from 'vitest';
import type { Kvorum, Lock, Term } from '../../src/client/index.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';

const name = 'locks/a';

async function expectNothingLeft(kv: Kvorum): Promise<void> {
  expect([await kv.range().all(), await kv.leases()]).toEqual([[], []]);
}

describe('a function whose signal is aborted', () => {
  test.each([
    { by: 'its signal', call: 'lead', cleanupMs: 20_000, code: 'ABORTED' },
    { by: 'close', call: 'lead', cleanupMs: 3_000, code: 'CLOSED' },
    { by: 'close', call: 'lead', cleanupMs: 8_000, code: 'CLOSED' },
    { by: 'close', call: 'withLock', cleanupMs: 3_000, code: 'LOCK_LOST' },
  ] as const)('$call, $by, $cleanupMs ms: has no successor until it returns', ({ by, call, cleanupMs, code }) =>
    withCluster(async (kv, cluster) => {
      const [first, shutdown] = [cluster.client(), new AbortController()];
      let isWorking = false;
      const work = async (term: Term): Promise<void> => {
        isWorking = true;
        await once(term.signal, 'abort');
        await cluster.advance(cleanupMs);
        isWorking = false;
      };
      const ended = errorOf(first[call](name, work, { signal: shutdown.signal }));
      await cluster.waitFor(() => isWorking);
      const successor = kv.lead(name, () => isWorking);
      if (by === 'close') await first.close();
      else shutdown.abort();
      // Only a function that outlasts the grace period of `close` leaves its lease to expire.
      if (cleanupMs === 3_000) expect((await kv.leases()).length).toBeLessThan(2);
      expect(await successor).toBe(false);
      expect((await ended).code).toBe(code);
    }),
  );

  test('is not waited for by a close inside it, and its watch ends with a close outside', () =>
    withCluster(async (kv, cluster) => {
      const [inside, outside] = [cluster.client(), cluster.client()];
      await errorOf(inside.withLock(name, () => inside.close()));
      await expectNothingLeft(kv);
      const watch = outside.watch({ key: 'never' });
      const leading = errorOf(outside.lead(name, () => watch.next()));
      await cluster.waitFor(async () => (await kv.count()) === 1);
      await outside.close();
      await leading;
      await expectNothingLeft(kv);
    }));
});

describe('withLock', () => {
  test.each([
    { how: 'its key is deleted', lose: (kv: Kvorum, lock: Lock) => kv.delete(lock.key), hasLease: false },
    {
      how: 'its lease is revoked',
      lose: (kv: Kvorum, lock: Lock) => kv.revokeLease(lock.lease),
      hasLease: false,
    },
    {
      how: 'its key under a given lease is deleted',
      lose: (kv: Kvorum, lock: Lock) => kv.delete(lock.key),
      hasLease: true,
    },
  ])('$how: fails when the lock was taken away, although the client has not noticed', ({ lose, hasLease }) =>
    withCluster(async (kv, cluster) => {
      const lease = hasLease ? await kv.lease({ ttlMs: 60_000 }) : undefined;
      const error = await errorOf(kv.withLock(name, async (lock) => lose(cluster.client(), lock), { lease }));
      expect(error).toMatchObject({ code: 'LOCK_LOST', outcome: 'unknown', details: { name } });
      await lease?.revoke();
      await expectNothingLeft(kv);
    }),
  );

  test('fails when its lease expired meanwhile', () =>
    withCluster(async (_, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      const work = async (): Promise<void> => {
        cluster.partition(['cut'], nodes);
        await cluster.advance(3_000);
        cluster.heal();
      };
      const error = await errorOf(kv.withLock(name, work, { ttlMs: 1_000 }));
      expect(error).toMatchObject({ code: 'LOCK_LOST', cause: { code: 'LEASE_NOT_FOUND' } });
    }));

  test('succeeds when the function releases early, or the lease expires only during the release', () =>
    withCluster(async (_, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      expect(await kv.withLock(name, (lock) => lock.release().then(() => 'early'))).toBe('early');
      const cut = (): string => {
        cluster.partition(['cut'], nodes);
        void cluster.advance(3_000).then(() => cluster.heal());
        return 'late';
      };
      expect(await kv.withLock(name, cut, { ttlMs: 1_000 })).toBe('late');
    }));

  test('refuses to wait inside itself without a limit, and lets concurrent callers wait', () =>
    withCluster(async (kv, cluster) => {
      await Promise.all([1, 2, 3].map(() => kv.withLock(name, () => kv.withLock('locks/b', () => cluster.advance(5)))));
      await kv.withLock(name, () => kv.withLock(name, () => kv.tryLock(name), { shared: true }), {
        shared: true,
      });
      for (const lease of [undefined, await kv.lease({ ttlMs: 60_000 })]) {
        const nest = async (): Promise<Promise<string>[]> => {
          await expect(kv.lock(name, { lease })).rejects.toThrow('locks are not reentrant');
          expect(await kv.count({ prefix: `${name}/` })).toBe(1);
          const inner = [1, 2].map(() => kv.withLock(name, () => 'ran', { lease, waitMs: 60_000 }));
          await cluster.advance(100);
          return inner;
        };
        expect(await Promise.all(await kv.withLock(name, nest, { lease }))).toEqual(['ran', 'ran']);
      }
    }));
});

describe('closing a client', () => {
  const calls: Record<string, (kv: Kvorum) => Promise<unknown>> = {
    lock: (kv) => kv.lock(name),
    release: async (kv) => (await kv.lock(name)).release(),
    lead: (kv) => kv.lead(name, (term) => once(term.signal, 'abort')),
    lease: (kv) => kv.lease({ ttlMs: 60_000 }),
    keep: (kv) => kv.keepAlive((lease) => kv.put('here', '', { lease }), { ttlMs: 60_000 }),
    barrier: (kv) => kv.barrier('start', { parties: 2 }),
    take: (kv) => kv.queue('mail').take(),
  };

  test.each(Object.entries(calls))('%s: at any moment ends the call and leaves nothing', (_, call) =>
    withCluster(async (kv, cluster) => {
      for (let afterMs = 0; afterMs < 3; afterMs += 0.25) {
        const closing = cluster.client();
        await closing.put('started', '').then(() => closing.delete('started'));
        const ended = call(closing).catch((error: unknown) => expect(error).toMatchObject({ code: 'CLOSED' }));
        await cluster.advance(afterMs);
        await closing.close();
        await ended;
        await expectNothingLeft(kv);
      }
    }),
  );
});

test('a grant that is aborted on its way leaves no lease', () =>
  withCluster(async (kv, cluster) => {
    await kv.delete('started');
    const controller = new AbortController();
    const granting = errorOf(kv.lease({ ttlMs: 60_000, signal: controller.signal }));
    await cluster.advance(0.1);
    controller.abort();
    expect(await granting).toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
    await cluster.advance(100);
    await expectNothingLeft(kv);
  }));

test('a registration that is closed while it registers again leaves nothing', () =>
  withCluster(async (kv, cluster) => {
    let runs = 0;
    const registration = await kv.keepAlive(
      async (lease) => {
        await kv.put('here', '', { lease });
        if (++runs === 2) await cluster.advance(500);
      },
      { ttlMs: 3_000 },
    );
    await kv.revokeLease(registration.lease?.id ?? 0);
    await cluster.waitFor(() => runs === 2);
    await registration.close();
    await expectNothingLeft(kv);
  }));

test('leaving the loop over leaders ends a pending wait for the next one', () =>
  withCluster(async (kv) => {
    const leaders = kv.leader(name)[Symbol.asyncIterator]();
    await leaders.next();
    const pending = leaders.next();
    await leaders.return?.();
    expect((await pending).done).toBe(true);
  }));

test('a barrier with waitMs 0 passes only if it is complete, and a single try ends during an outage', () =>
  withCluster(async (kv, cluster) => {
    expect((await errorOf(kv.barrier('start', { parties: 2, waitMs: 0 }))).code).toBe('TIMEOUT');
    await expectNothingLeft(kv);
    const first = kv.barrier('start', { parties: 2 });
    await cluster.waitFor(async () => (await kv.count()) === 1);
    await Promise.all([first, kv.barrier('start', { parties: 2, waitMs: 0 })]);
    const cut = cluster.client({ name: 'cut', timeoutMs: 500 });
    cluster.partition(['cut'], nodes);
    const beganMs = cluster.now;
    expect((await errorOf(cut.barrier('b', { parties: 1, waitMs: 0 }))).code).toBe('UNAVAILABLE');
    expect((await errorOf(cut.queue('mail').take({ waitMs: 0 }))).code).toBe('UNAVAILABLE');
    expect(cluster.now - beganMs).toBeLessThan(5_000);
  }));
