// Locks and elections on a cluster in virtual time: mutual exclusion, ordering, and fencing of a holder that
// has unknowingly lost its lock.

import { describe, expect, test, vi } from 'vitest';
import { KvorumError, type Lock, type LockOptions, type Term } from '../../src/client/index.js';
import { WaitQueue } from '../../src/client/recipes/wait-queue.js';
import { WaitScope } from '../../src/client/calls/wait-scope.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';

/** Enters the wait queue and takes the lock without waiting. */
const atOnce = { value: '', contenderSampleSize: 4, awaitLock: () => Promise.resolve() };

describe('a lock', () => {
  test('has one holder at a time, in arrival order', () =>
    withCluster(async (kv, cluster) => {
      const clients = Array.from({ length: 6 }, (_, i) => cluster.client({ name: `w${i}` }));
      const held: string[] = [];
      const tokens: number[] = [];
      let holders = 0;
      const first = await kv.lock('jobs');
      const waiting = [];
      for (const [i, client] of clients.entries()) {
        waiting.push(
          client.withLock('jobs', async (lock) => {
            expect(++holders).toBe(1);
            held.push(`w${i}`);
            tokens.push(lock.token);
            await client.put('last', `w${i}`, { guard: lock });
            await cluster.advance(10);
            holders--;
          }),
        );
        // Each is in line before the next one comes.
        await cluster.waitFor(async () => (await kv.count({ prefix: 'jobs/' })) === i + 2);
      }
      expect(first.isHeld).toBe(true);
      await first.release();
      expect(first.isHeld).toBe(false);
      expect(first.signal.aborted).toBe(true);
      await Promise.all(waiting);
      expect(held).toEqual(['w0', 'w1', 'w2', 'w3', 'w4', 'w5']);
      expect(tokens).toEqual([...tokens].sort((a, b) => a - b));
      expect(await kv.count({ prefix: 'jobs/' })).toBe(0);
      expect(await kv.leases()).toEqual([]);
    }));

  test('that was lost without its holder knowing fails every guarded write', () =>
    withCluster(async (kv, cluster) => {
      const paused = cluster.client({ name: 'paused' });
      const old = await paused.lock('jobs', { ttlMs: 2_000 });
      await paused.put('state', 'old', { guard: old });
      cluster.partition(['paused'], nodes);
      const lock = await kv.lock('jobs');
      expect(lock.token).toBeGreaterThan(old.token);
      await kv.put('state', 'new', { guard: lock });
      cluster.heal();
      // It writes as if nothing had happened.
      const writes: ((guard: Lock) => Promise<unknown>)[] = [
        (guard) => paused.put('state', 'late', { guard }),
        (guard) => paused.put('state', 'late', { guard, ttlMs: 5_000 }),
        (guard) => paused.delete('state', { guard }),
        (guard) => paused.delete({ prefix: 's' }, { guard }),
        (guard) => paused.increment('count', 1, { guard }),
        (guard) => paused.batch([{ put: 'state', value: 'late' }], { guard }),
        (guard) => paused.transact((tx) => tx.put('state', 'late'), { guard }),
        (guard) => paused.lease({ ttlMs: 5_000, guard }),
      ];
      for (const write of writes) {
        const error = (await errorOf(write(old))) as KvorumError;
        expect(error).toMatchObject({
          code: 'GUARD_FAILED',
          outcome: 'none',
          details: { token: lock.token },
        });
        expect(error.message).toMatch(`its current holder has fencing token ${lock.token}`);
      }
      expect((await kv.get('state'))?.text()).toBe('new');
      expect(old.isHeld).toBe(false);
      await old.release();
      expect(lock.isHeld).toBe(true);
      await kv.put('state', 'newer', { guard: { key: lock.key, token: lock.token } });
    }));

  test('stops waiting after waitMs, immediately or on a signal, and leaves no key', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const lock = await kv.lock('jobs');
      const beganMs = cluster.now;
      await expect(other.lock('jobs', { waitMs: 700 })).rejects.toMatchObject({ code: 'TIMEOUT' });
      expect(cluster.now - beganMs).toBeGreaterThanOrEqual(700);
      await expect(other.lock('jobs', { waitMs: 0 })).rejects.toMatchObject({
        code: 'TIMEOUT',
        details: { token: lock.token },
      });
      const controller = new AbortController();
      const aborted = errorOf(other.lock('jobs', { signal: controller.signal }));
      await cluster.waitFor(async () => (await kv.count({ prefix: 'jobs/' })) === 2);
      controller.abort('enough');
      expect(await aborted).toMatchObject({ code: 'ABORTED', cause: 'enough' });
      await cluster.waitFor(async () => (await kv.leases()).length === 1);
      expect(await kv.count({ prefix: 'jobs/' })).toBe(1);
      await lock.release();
      await using free = await other.lock('jobs', { waitMs: 0 });
      expect(free.isHeld).toBe(true);
    }));

  test('whose lease id belongs to another client is not held, and leaves no key', () =>
    withCluster(async (kv) => {
      await using lease = await kv.lease({ ttlMs: 10_000 });
      const controller = new AbortController();
      const { id, ttlMs } = lease;
      const drawn = { id, ttlMs, signal: controller.signal, isAlive: true, remainingMs: ttlMs };
      const rejection = new KvorumError('CONFLICT', 'the id is taken');
      const timeout = new WaitScope();
      timeout.endOnAbort(drawn.signal, () => rejection);
      let refuse = (): void => undefined;
      const answered = new Promise<void>((resolve) => (refuse = resolve));
      const waiting = errorOf(new WaitQueue(kv, 'jobs', drawn, answered).wait(atOnce, timeout));
      while ((await kv.count({ prefix: 'jobs/' })) === 0);
      controller.abort();
      refuse();
      expect(await waiting).toBe(rejection);
      while ((await kv.count({ prefix: 'jobs/' })) > 0);
    }));

  test('survives the late release of an earlier attempt with the same lease', () =>
    withCluster(async (kv) => {
      await using lease = await kv.lease({ ttlMs: 10_000 });
      const line = new WaitQueue(kv, 'jobs', lease);
      const enter = (): Promise<number> => line.wait(atOnce, new WaitScope());
      const first = await enter();
      await line.dequeue(first);
      const second = await enter();
      await line.dequeue(first);
      expect(await kv.range().all()).toMatchObject([{ createRevision: second }]);
    }));

  test('goes to the next one when its holder dies', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const lost = await other.lock('jobs', { ttlMs: 2_000 });
      const reasons: unknown[] = [];
      lost.signal.addEventListener('abort', () => reasons.push(lost.signal.reason));
      cluster.partition(['other'], nodes);
      const beganMs = cluster.now;
      await using lock = await kv.lock('jobs');
      expect(cluster.now - beganMs).toBeLessThan(3_500);
      expect(reasons).toMatchObject([{ code: 'LEASE_NOT_FOUND' }]);
      expect(lock.token).toBeGreaterThan(lost.token);
    }));

  test('is waited for through any outage, whether or not the waiter loses its key', () =>
    withCluster(async (kv, cluster) => {
      for (const ttlMs of [5_000, 100_000]) {
        const other = cluster.client({ name: `other${ttlMs}` });
        const first = await kv.lock('jobs');
        const waiting = other.lock('jobs', { ttlMs });
        await cluster.waitFor(async () => (await kv.count({ prefix: 'jobs/' })) === 2);
        await using watch = other.watch({ prefix: 'jobs/', readFrom: 'leader' });
        await watch.started;
        await first.release();
        // It has seen the release, and is cut off before it can read the wait queue.
        for await (const batch of watch) if (batch.events.length > 0) break;
        cluster.partition([`other${ttlMs}`], nodes);
        await cluster.advance(60_000);
        cluster.heal();
        const lock = await waiting;
        expect(lock.isHeld).toBe(true);
        await lock.release();
      }
    }));

  test('with a given lease is held by one task of its client at a time', () =>
    withCluster(async (kv, cluster) => {
      const lease = await kv.lease({ ttlMs: 10_000 });
      let holders = 0;
      const order: number[] = [];
      const task = (i: number): Promise<void> =>
        kv.withLock(
          'jobs',
          async () => {
            expect(++holders).toBe(1);
            await cluster.advance(20);
            order.push(i);
            holders--;
          },
          { lease },
        );
      await Promise.all([0, 1, 2, 3].map(task));
      expect(order).toEqual([0, 1, 2, 3]);
      expect(lease.isAlive).toBe(true);
      expect(await lease.keys()).toEqual([]);
    }));

  test('is not taken from its holder by attempts with the same lease that were given up', () =>
    withCluster(async (_, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      const lease = await kv.lease({ ttlMs: 60_000 });
      const remove = kv.delete.bind(kv);
      let third: Promise<Lock> | undefined;
      // It is sent right after the write by which the first attempt leaves the wait queue.
      vi.spyOn(kv, 'delete').mockImplementation((...given) => {
        third ??= kv.lock('jobs', { lease });
        return remove(...given);
      });
      cluster.partition(['cut'], nodes);
      for (const waitMs of [10, 10]) {
        expect((await errorOf(kv.lock('jobs', { lease, waitMs }))).code).toBe('TIMEOUT');
      }
      cluster.heal();
      await cluster.waitFor(() => third !== undefined);
      const lock = await third;
      await cluster.advance(1_000);
      expect(await kv.range().all()).toMatchObject([{ createRevision: lock?.token }]);
    }));

  test('is refused by the lease of another client', () =>
    withCluster(async (kv, cluster) => {
      const [other, lease] = [cluster.client(), await kv.lease({ ttlMs: 10_000 })];
      const lock = await kv.lock('jobs', { lease });
      const calls = [
        () => other.lock('jobs', { lease }),
        () => other.tryLock('jobs', { lease }),
        () => other.withLock('jobs', () => undefined, { lease }),
      ];
      for (const call of calls) {
        const { code, message } = await errorOf(call());
        expect([code, message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining('another client')]);
      }
      await kv.put('state', '', { guard: lock });
    }));

  test.each([
    { what: 'bytes', keys: 3, valueBytes: 800_000 },
    { what: 'keys', keys: 5_001, valueBytes: 0 },
  ])(
    'is acquired, and a barrier passed, with more $what under its name than a transaction may read',
    ({ keys, valueBytes }) =>
      withCluster(async (kv) => {
        const value = new Uint8Array(valueBytes);
        const steps = Array.from({ length: keys }, (_, i) => ({ put: `users/data/${i}`, value }));
        await kv.batch(steps.slice(0, 2));
        await kv.batch(steps.slice(2));
        const first = await kv.lock('users');
        expect(await kv.tryLock('users')).toBeUndefined();
        const second = kv.lock('users');
        await first.release();
        await (await second).release();
        await Promise.all([0, 1].map(() => kv.barrier('users', { parties: 2 })));
      }),
  );

  test('whose key was deleted is over when its guard fails', () =>
    withCluster(async (kv) => {
      const lock = await kv.lock('jobs');
      const { key, token, signal } = lock;
      await errorOf(kv.put('state', '', { guard: { key: 'other/1', token } }));
      await errorOf(kv.put('state', '', { guard: { key, token: token + 1 } }));
      expect(lock.isHeld).toBe(true);
      await kv.delete(key);
      const error = await errorOf(kv.put('state', '', { guard: lock }));
      expect(error.message).toMatch('it is no longer held');
      expect([lock.isHeld, signal.reason]).toMatchObject([false, { code: 'GUARD_FAILED' }]);
      await lock.release();
      expect(await kv.leases()).toEqual([]);
    }));

  test('that is released in an outage longer than a session is free after it, while its lease lives', () =>
    withCluster(async (kv, cluster) => {
      const holder = cluster.client({ name: 'holder' });
      const lease = await holder.lease({ ttlMs: 3_600_000 });
      const lock = await holder.lock('jobs', { lease });
      for (const node of nodes) cluster.cut('holder', node);
      expect(await errorOf(lock.release())).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
      await cluster.advance(150_000);
      cluster.heal();
      expect((await kv.lock('jobs', { waitMs: 60_000 })).token).toBeGreaterThan(lock.token);
    }));

  test('is not said to be free when that could not be looked up', () =>
    withCluster(async (_, cluster) => {
      const kv = cluster.client({ name: 'cut' });
      const old = await kv.lock('jobs');
      await old.release();
      await kv.lock('jobs');
      const range = kv.range.bind(kv);
      vi.spyOn(kv, 'range').mockImplementation((options) => {
        cluster.partition(['cut'], nodes);
        return range(options);
      });
      const { code, message } = await errorOf(kv.put('state', '', { guard: old }));
      expect([code, message]).toEqual(['GUARD_FAILED', expect.not.stringContaining('no longer held')]);
    }));

  test('does not interfere with one whose name begins with its name, nor with keys there', () =>
    withCluster(async (kv) => {
      await kv.put('a/b', 'data');
      await kv.put('a/1f', 'data');
      await using outer = await kv.lock('a', { waitMs: 0 });
      await using inner = await kv.lock('a/b', { waitMs: 0 });
      await using deeper = await kv.lock('a/b/c', { waitMs: 0 });
      expect([outer, inner, deeper].every(({ isHeld }) => isHeld)).toBe(true);
    }));

  test('with permits, or in shared mode, waits for exactly the conflicting holders', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const isFree = async (name: string, options: LockOptions): Promise<boolean> => {
        try {
          await (await other.lock(name, { ...options, waitMs: 0 })).release();
          return true;
        } catch {
          return false;
        }
      };
      const places = [await kv.lock('s', { permits: 2 }), await kv.lock('s', { permits: 2 })];
      expect(await isFree('s', { permits: 2 })).toBe(false);
      const third = other.lock('s', { permits: 2 });
      await places[0]?.release();
      expect((await third).isHeld).toBe(true);
      const wrong = await errorOf(other.lock('s', { permits: 3 }));
      expect(wrong.message).toMatch(/it is used with permits: 2, but was requested with permits: 3/);

      const readers = [await kv.lock('rw', { shared: true }), await kv.lock('rw', { shared: true })];
      expect(await isFree('rw', { shared: true })).toBe(true);
      expect(await isFree('rw', {})).toBe(false);
      const writer = other.lock('rw');
      await cluster.waitFor(async () => (await kv.count({ prefix: 'rw/' })) === 3);
      // Later callers wait after it; otherwise it would starve.
      expect(await isFree('rw', { shared: true })).toBe(false);
      for (const reader of readers) await reader.release();
      await (await writer).release();
      expect(await isFree('rw', { shared: true })).toBe(true);
    }));
});

describe('an election', () => {
  test('is re-entered after any outage', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client({ name: 'other' });
      const tokens: number[] = [];
      const leading = other.lead('boss', async (term) => {
        tokens.push(term.token);
        if (tokens.length === 2) return 'done';
        return new Promise((resolve) => term.signal.addEventListener('abort', resolve));
      });
      await cluster.waitFor(() => tokens.length === 1);
      cluster.partition(['other'], nodes);
      await cluster.advance(90_000);
      expect(await kv.count({ prefix: 'boss/' })).toBe(0);
      cluster.heal();
      expect(await leading).toBe('done');
    }));

  test('has one leader at a time, which every client can observe', () =>
    withCluster(async (kv, cluster) => {
      const [a, b] = [cluster.client({ name: 'a' }), cluster.client({ name: 'b' })];
      const seen: (string | undefined)[] = [];
      const stop = new AbortController();
      const watching = (async () => {
        for await (const leader of kv.leader('scheduler', { signal: stop.signal })) {
          seen.push(leader?.entry.text());
        }
      })();
      const first = a.lead(
        'scheduler',
        async (term) => {
          await a.put('led by', 'a', { guard: term });
          await cluster.waitFor(() => seen.includes('a'));
          return 'done';
        },
        { value: 'a' },
      );
      expect(await first).toBe('done');
      const terms: number[] = [];
      const ended = new AbortController();
      const second = b.lead(
        'scheduler',
        async (term) => {
          terms.push(term.token);
          await new Promise((resolve) => term.signal.addEventListener('abort', resolve));
        },
        { value: 'b', ttlMs: 2_000, signal: ended.signal },
      );
      await cluster.waitFor(() => terms.length === 1);
      cluster.partition(['b'], nodes);
      await cluster.waitFor(async () => (await kv.count({ prefix: 'scheduler/' })) === 0);
      cluster.heal();
      await cluster.waitFor(() => terms.length === 2);
      await cluster.waitFor(() => seen.length >= 5);
      ended.abort();
      expect(await errorOf(second)).toMatchObject({ code: 'ABORTED' });
      stop.abort();
      await errorOf(watching);
      expect(seen.filter((leader) => leader !== undefined)).toEqual(['a', 'b', 'b']);
    }));

  test('that is aborted just as it is won ends', () =>
    withCluster(async (kv, cluster) => {
      const stop = new AbortController();
      const work = async (term: Term): Promise<void> => {
        stop.abort();
        await cluster.waitFor(() => term.signal.aborted);
      };
      // Both are won by one message, and the first aborts the second.
      const both = ['a', 'b'].map((name) => errorOf(kv.lead(name, work, { signal: stop.signal })));
      expect(await Promise.all(both)).toMatchObject([{ code: 'ABORTED' }, { code: 'ABORTED' }]);
    }));

  test('without a leader is reported once, whatever else is written under its name', () =>
    withCluster(async (kv) => {
      const leaders = kv.leader('scheduler')[Symbol.asyncIterator]();
      expect(await leaders.next()).toEqual({ done: false, value: undefined });
      await kv.put('scheduler/plan', 'none');
      const token = await kv.lead('scheduler', (term) => term.token);
      expect(await leaders.next()).toMatchObject({ value: { token } });
      await leaders.return?.();
    }));
});

describe('tryLock', () => {
  test('is given when it is free, and leaves nothing behind when it is not', () =>
    withCluster(async (kv, cluster) => {
      const other = cluster.client();
      const lock = await kv.tryLock('jobs');
      expect(lock?.isHeld).toBe(true);
      expect(await other.tryLock('jobs')).toBeUndefined();
      expect([await kv.count(), (await kv.leases()).length]).toEqual([1, 1]);
      await lock?.release();
      for (const one of [kv, other]) expect(await one.tryLock('jobs', { shared: true })).toBeDefined();
    }));

  test('does not read a long wait queue, which only an error that names the holder needs', () =>
    withCluster(async (kv, cluster) => {
      const { token } = await kv.lock('jobs');
      const aborter = new AbortController();
      const waiting = Array.from({ length: 20 }, () => errorOf(kv.lock('jobs', { signal: aborter.signal })));
      await cluster.waitFor(async () => (await kv.count({ prefix: 'jobs/' })) === 21);
      const other = cluster.client({ name: 'other' });
      const range = vi.spyOn(other, 'range');
      expect(await other.tryLock('jobs')).toBeUndefined();
      expect(range).not.toHaveBeenCalled();
      await expect(other.lock('jobs', { waitMs: 0 })).rejects.toMatchObject({ details: { token } });
      expect(range).toHaveBeenCalledOnce();
      // If the queue cannot be read, the error names the caller that is ahead, and does not call it the holder.
      range.mockReturnValueOnce({ all: () => Promise.reject(new Error('unreadable')) } as never);
      await expect(other.lock('jobs', { waitMs: 0 })).rejects.toMatchObject({
        message: expect.stringContaining('is ahead') as unknown,
        details: { token: expect.any(Number) as unknown },
      });
      aborter.abort();
      await Promise.all(waiting);
    }));

  test('does not wait for another task with the same lease', () =>
    withCluster(async (kv) => {
      const lease = await kv.lease({ ttlMs: 5_000 });
      const lock = await kv.lock('jobs', { lease });
      expect(await kv.tryLock('jobs', { lease })).toBeUndefined();
      expect((await errorOf(kv.lock('jobs', { lease, waitMs: 0 }))).code).toBe('TIMEOUT');
      await lock.release();
      expect(await kv.tryLock('jobs', { lease })).toBeDefined();
      await lease.revoke();
      expect((await errorOf(kv.tryLock('jobs', { lease }))).code).toBe('LEASE_NOT_FOUND');
    }));

  test('with a given lease fails within the call timeout each time the cluster does not respond', () =>
    withCluster(async (kv, cluster) => {
      const cut = cluster.client({ name: 'cut', timeoutMs: 2_000 });
      const lease = await cut.lease({ ttlMs: 30_000 });
      cluster.partition(['cut'], nodes);
      for (let time = 0; time < 2; time++) {
        expect((await errorOf(cut.tryLock('jobs', { lease }))).code).toBe('UNAVAILABLE');
      }
      cluster.heal();
      await cut.get('state');
      await (await cut.lock('jobs', { lease })).release();
      expect(await kv.count()).toBe(0);
    }));

  test('does not report the lock as held when the cluster does not respond', () =>
    withCluster(async (kv, cluster) => {
      await kv.put('a', '1');
      for (const node of nodes) cluster.pause(node);
      expect((await errorOf(kv.tryLock('jobs'))).code).toBe('UNAVAILABLE');
      for (const node of nodes) cluster.resume(node);
    }));
});
