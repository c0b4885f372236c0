// Long wait queues: each waiter knows only its nearest blockers, and must still exclude all the others.

import { describe, expect, test } from 'vitest';
import { KvorumError, type Kvorum, type Lock, type LockOptions } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { RequestCounts } from './request-counts.js';

const name = 'locks/a';
const ttlMs = 600_000;
const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

/** A key as etcd's recipes and other versions of this library write it. Returns its lease. */
async function foreignContender(kv: Kvorum, value = ''): Promise<number> {
  const lease = await kv.grantLease({ ttlMs });
  await kv.put(`${name}/${lease.toString(16)}`, value, { lease });
  return lease;
}

async function foreignLine(kv: Kvorum, values: readonly string[]): Promise<number[]> {
  const leases: number[] = [];
  for (const value of values) leases.push(await foreignContender(kv, value));
  return leases;
}

/** Starts a waiter, and returns once its key is in the wait queue. */
async function enter(c: TestCluster, kv: Kvorum, options: LockOptions = {}) {
  const before = await kv.count({ prefix: `${name}/` });
  const waiter = { hasLock: false, lock: kv.lock(name, { ttlMs, ...options }) as Promise<Lock> };
  waiter.lock.then(
    () => (waiter.hasLock = true),
    () => undefined,
  );
  await c.waitFor(async () => (await kv.count({ prefix: `${name}/` })) > before);
  return waiter;
}

describe('a waiter in a long wait queue', () => {
  test.each([
    { what: 'a lock', options: {}, value: '', holders: 1, compacts: false },
    { what: 'a lock without history', options: {}, value: '', holders: 1, compacts: true },
    { what: 'a semaphore', options: { permits: 3 }, value: 'places 3', holders: 3, compacts: false },
    { what: 'a shared lock', options: { shared: true }, value: 'exclusive', holders: 1, compacts: false },
  ])('$what: keeps waiting for the holders when all between them give up', async (given) => {
    await using c = await testCluster({ nodes: 1 });
    const kv = c.client();
    const leases = await foreignLine(
      kv,
      times(40, () => given.value),
    );
    const waiter = await enter(c, kv, given.options);
    if (given.compacts) await kv.compact((await kv.put('other', '')).revision);
    for (const lease of leases.splice(given.holders).reverse()) await kv.revokeLease(lease);
    await c.advance(1_000);
    expect(waiter.hasLock).toBe(false);
    await kv.revokeLease(leases[0] ?? 0);
    expect((await waiter.lock).isHeld).toBe(true);
  });

  test('finds a holder among other keys that begin like its own', async () => {
    await using c = await testCluster({ nodes: 1 });
    const kv = c.client();
    const holder = await foreignContender(kv);
    const stem = `${name}/${holder.toString(16)}`;
    await kv.batch(times(6, (at) => ({ put: `${stem.slice(0, name.length + 3)}${at}-data`, value: '' })));
    await kv.compact((await kv.put('other', '')).revision);
    expect(await kv.tryLock(name)).toBeUndefined();
  });

  test('does not take the lock after its own key was deleted', async () => {
    await using c = await testCluster({ nodes: 1 });
    const kv = c.client();
    const holder = await kv.lock(name);
    const waiter = await enter(c, kv);
    const keys = await kv.range({ prefix: `${name}/` }).all();
    await kv.delete(keys.find(({ keyText }) => keyText !== holder.key)?.keyText ?? '');
    await holder.release();
    expect((await errorOf(waiter.lock)).code).toBe('GUARD_FAILED');
  });

  test('waits for shared holders that a shared waiter of its client has passed', async () => {
    await using c = await testCluster({ nodes: 1 });
    const kv = c.client();
    const [reader = 0, writer = 0] = await foreignLine(kv, ['shared', 'exclusive']);
    const shared = await enter(c, kv, { shared: true });
    const exclusive = await enter(c, kv);
    await kv.revokeLease(writer);
    await (await shared.lock).release();
    await c.advance(1_000);
    expect(exclusive.hasLock).toBe(false);
    await kv.revokeLease(reader);
    await exclusive.lock;
  });

  test.each([1, 2, 3, 4])(
    'never overlaps with a conflicting holder, and eventually acquires the lock: seed %i',
    async (seed) => {
      await using c = await testCluster({ nodes: 1, seed });
      const clients = times(5, () => c.client());
      const isSemaphore = seed % 2 === 0;
      let state = seed;
      const draw = (below: number): number => (state = (state * 48_271) % 0x7fff_ffff) % below;
      let [weight, heaviest, served] = [0, 0, 0];
      const contend = async (kv: Kvorum): Promise<void> => {
        await c.advance(draw(60));
        const shared = !isSemaphore && draw(3) === 0;
        const own = isSemaphore ? 100 : shared ? 1 : 300;
        const waitMs = draw(3) === 0 ? draw(100) : undefined;
        const options = { ttlMs, waitMs, ...(isSemaphore ? { permits: 3 } : { shared }) };
        const work = async (): Promise<void> => {
          heaviest = Math.max(heaviest, (weight += own));
          const { revision } = await kv.put(draw(4) === 0 ? `${name}/data` : 'other', '');
          if (draw(10) === 0) await kv.compact(revision).catch(() => undefined);
          await c.advance(draw(8) === 0 ? 60 : 2);
          weight -= own;
          served++;
        };
        await kv.withLock(name, work, options).catch((error: unknown) => {
          if (waitMs === undefined || !KvorumError.is(error, 'TIMEOUT')) throw error;
        });
      };
      await Promise.all(clients.flatMap((kv) => times(12, () => contend(kv))));
      expect(heaviest).toBe(300);
      expect(served).toBeGreaterThan(30);
    },
  );
});

describe('the cost of acquiring a lock', () => {
  /** The median of three seeds, because the retries of one run vary by half with its timing. */
  async function costOf(waiters: number, clientCount: number, options: LockOptions, hasIdler: boolean) {
    const runs: { requests: number; entries: number }[] = [];
    for (const seed of [1, 2, 3]) runs.push(await costWithSeed(seed, waiters, clientCount, options, hasIdler));
    const median = (field: 'requests' | 'entries') => runs.map((run) => run[field]).sort((a, b) => a - b)[1] ?? NaN;
    return { requests: median('requests'), entries: median('entries') };
  }

  async function costWithSeed(
    seed: number,
    waiters: number,
    clientCount: number,
    options: LockOptions,
    hasIdler: boolean,
  ) {
    await using c = await testCluster({ nodes: 1, seed });
    const counts = new RequestCounts();
    const clients = times(clientCount, () => counts.observe(c.client()));
    if (hasIdler) await c.client().lock(name, { ttlMs, ...options });
    const rounds = (kv: Kvorum): Promise<void>[] =>
      times(waiters / clientCount, () => kv.withLock(name, () => c.advance(5), { ttlMs, ...options }));
    await Promise.all(clients.flatMap(rounds));
    return { requests: counts.requests / waiters, entries: counts.entries / waiters };
  }

  test.each([
    { what: 'a lock in one client', options: {}, isShared: true, hasIdler: false },
    { what: 'a lock across clients', options: {}, isShared: false, hasIdler: false },
    { what: 'a semaphore in one client', options: { permits: 3 }, isShared: true, hasIdler: false },
    { what: 'a semaphore across clients', options: { permits: 3 }, isShared: false, hasIdler: false },
    { what: 'a semaphore with a holder that stays', options: { permits: 3 }, isShared: false, hasIdler: true },
  ])('does not grow with the waiters of $what', async ({ options, isShared, hasIdler }) => {
    const few = await costOf(25, isShared ? 1 : 25, options, hasIdler);
    const many = await costOf(75, isShared ? 1 : 75, options, hasIdler);
    // A cost proportional to the queue length would triple.
    expect(many.requests).toBeLessThanOrEqual(1.5 * few.requests);
    expect(many.entries).toBeLessThanOrEqual(1.5 * few.entries);
  });
});

test('a client without a free watch polls for locks, jobs, barriers and leaders', async () => {
  await using c = await testCluster({ nodes: 1 });
  const [busy, other] = [c.client(), c.client()];
  await busy.get('connected');
  await Promise.all(times(1_000, (at) => busy.watch({ key: `users/${at}` }).started));
  const held = await other.lock(name);
  const waiter = await enter(c, busy);
  const taking = busy.queue('mail').take();
  const passing = busy.barrier('start', { parties: 2 });
  const leaders = busy.leader(name)[Symbol.asyncIterator]();
  expect(await leaders.next()).toMatchObject({ value: { token: held.token } });
  await c.advance(2_000);
  await Promise.all([held.release(), other.queue('mail').push('letter'), other.barrier('start', { parties: 2 })]);
  const { token } = await waiter.lock;
  expect((await taking).entry.text()).toBe('letter');
  await passing;
  await (await waiter.lock).release();
  // The term began and ended between two polls.
  expect(await leaders.next()).toMatchObject({ value: { token } });
  expect(await leaders.next()).toEqual({ done: false, value: undefined });
  await leaders.return?.();
});
