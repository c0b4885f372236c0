// Writes inside `withLock` and `lead` need their locks, and background work that starts there does not.

import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum, Lock } from '../../src/client/index.js';
import { log, once, task } from '../../src/kit/index.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const usersOf = (kv: Kvorum) => kv.collection('users/', z.string());
const indexedOf = (kv: Kvorum) => usersOf(kv).indexed('users-by/', { name: { key: (name) => [name] } });

/** Deletes the lock's key through another client, so that its holder does not know of the loss. */
const steal = (other: Kvorum, lock: Pick<Lock, 'key'>) => other.delete(lock.key);

const writes: Record<string, (kv: Kvorum, options?: object) => Promise<unknown>> = {
  put: (kv, options) => kv.put('a', 'new', options),
  'put with a TTL': (kv, options) => kv.put('a', 'new', { ttlMs: 60_000, previous: true, ...options }),
  update: (kv, options) => kv.update('a', () => 'new', options),
  setTtl: (kv, options) => kv.setTtl('a', 60_000, options),
  delete: (kv, options) => kv.delete('a', options),
  'delete of a range': (kv, options) => kv.delete({ prefix: 'a' }, options),
  increment: (kv, options) => kv.increment('n', 1, options),
  batch: (kv, options) => kv.batch([{ delete: 'a' }], options),
  txn: (kv, options) => kv.txn({ compare: [{ key: 'a', exists: false }], failure: [{ delete: 'a' }] }, options),
  transact: (kv, options) => kv.transact((tx) => tx.put('a', 'new'), options),
  undo: async (kv, options) => kv.undo((await kv.get('a'))!.modRevision, options),
  revokeLease: async (kv, options) => kv.revokeLease((await kv.get('leased'))!.leaseId, options),
  push: (kv, options) => kv.queue('jobs').push('', options),
  'put of a collection': (kv, options) => usersOf(kv).put('a', 'new', options),
  'delete of a collection': (kv, options) => usersOf(kv).delete({ prefix: 'a' }, options),
  'indexed put': (kv, options) => indexedOf(kv).put('a', 'new', options),
  'indexed setTtl': (kv, options) => indexedOf(kv).setTtl('a', 60_000, options),
};

async function seed(kv: Kvorum): Promise<void> {
  await kv.put('leased', '', { lease: await kv.grantLease({ ttlMs: 60_000 }) });
  await indexedOf(kv).put('a', 'old');
  await kv.put('a', 'old');
}

const revisionOf = async (kv: Kvorum) => (await kv.getWithRevision('a')).revision;

test.each(['outer', 'inner', 'own'] as const)('every write needs the %s one of three locks', (lost) =>
  withCluster(async (kv, cluster) => {
    const other = cluster.client();
    const own = await kv.lock('locks/own');
    const run = kv.withLock('locks/outer', (outer) =>
      kv.withLock('locks/inner', async (inner) => {
        const lock = { outer, inner, own }[lost];
        await seed(other);
        const { revision } = await steal(other, lock);
        for (const [name, write] of Object.entries(writes)) {
          const error = await errorOf(write(kv, { guard: own }));
          expect(error, name).toMatchObject({ code: 'GUARD_FAILED', outcome: 'none' });
          expect(error.message.includes('guard: null'), name).toBe(lost !== 'own');
        }
        expect(await revisionOf(other)).toBe(revision);
        expect([outer, inner, own].filter(({ isHeld }) => !isHeld)).toEqual([lock]);
      }),
    );
    await (lost === 'own' ? run : expect(run).rejects.toMatchObject({ code: 'LOCK_LOST' }));
  }),
);

test('a write without a guard fails after the loss of a term, unless it opts out', () =>
  withCluster(async (kv, cluster) => {
    const other = cluster.client();
    const stop = new AbortController();
    const outcomes: string[] = [];
    const lead = async (term) => {
      await steal(other, term);
      for (const write of Object.values(writes)) {
        await seed(other);
        const { code } = await errorOf(write(kv));
        const revision = await revisionOf(other);
        await write(kv, { guard: null });
        outcomes.push(`${code} ${(await revisionOf(other)) > revision}`);
      }
      stop.abort();
    };
    await expect(kv.lead('locks/a', lead, { signal: stop.signal })).rejects.toMatchObject({ code: 'ABORTED' });
    expect(outcomes).toEqual(Object.keys(writes).map(() => 'GUARD_FAILED true'));
  }));

test('writes have the same results under one lock or two as under none', async () => {
  const results: string[] = [];
  const observe = async (kv: Kvorum) => {
    const seen: unknown[] = [];
    for (const write of [...Object.values(writes), (kv) => errorOf(kv.put('a', '', { ifAbsent: true }))]) {
      await seed(kv);
      const result = await write(kv);
      seen.push(result, result?.current, (await kv.get('a'))?.text());
    }
    const hide = (name: string, value: unknown) => (/revision|leaseId|message/i.test(name) ? typeof value : value);
    results.push(JSON.stringify(seen, hide));
  };
  await withCluster(observe);
  await withCluster((kv) => kv.withLock('locks/a', () => observe(kv)));
  await withCluster((kv) => kv.withLock('locks/a', () => kv.withLock('locks/b', () => observe(kv))));
  expect(results).toEqual([results[0], results[0], results[0]]);
});

test('the release waits for the writes in flight, and later writes are not fenced', () =>
  withCluster(async (kv) => {
    const [pending, late] = await kv.withLock('locks/a', () => [
      Promise.all([
        kv.put('ttl', '', { ttlMs: 60_000 }),
        kv.transact((tx) => kv.clock.sleep(500).then(() => tx.put('slow', ''))),
        ...['1', '2', '3'].map((name) => indexedOf(kv).put('a', name)),
      ]),
      kv.clock.sleep(2_000).then(() => kv.put('late', '')),
    ]);
    expect(await kv.getMany(['ttl', 'slow'])).not.toContain(undefined);
    expect((await usersOf(kv).get('a'))?.value).toBe('3');
    await Promise.all([pending, late]);
    await kv.withLock('locks/a', async (lock) => {
      await lock.release();
      await kv.put('released', '');
    });
  }));

test.each([false, true])('calls of the kit that outlast the function keep its lock (lost: %s)', (isLost) =>
  withCluster(async (kv, cluster) => {
    const tasks = task(kv, 'tasks/', { input: z.string() });
    const events = log(kv, 'events/', { Seen: z.string() });
    const event = { type: 'Seen', data: '' } as const;
    const handle = await tasks.start('first');
    const calls = [
      () => events.publish(event),
      () => events.append('stream', [event], { expected: 0 }),
      () => task(kv, 'others/', { input: z.string() }).start(''),
      () => tasks.schedule('daily', { everyMs: 86_400_000, input: '' }),
      () => handle.cancel(),
      () => once(kv, 'once/')('id', '', (tx) => tx.put('a', '')),
    ];
    const outcomes: unknown[] = [];
    const run = kv.withLock('locks/a', async (lock) => {
      if (isLost) await steal(cluster.client(), lock);
      for (const call of calls)
        void call().then(
          () => outcomes.push('OK'),
          ({ code }) => outcomes.push(code),
        );
    });
    await (isLost ? errorOf(run) : run);
    expect(outcomes).toEqual(calls.map(() => (isLost ? 'GUARD_FAILED' : 'OK')));
  }),
);

test('a lock can be taken inside one of another copy of the package', () =>
  withCluster(async (kv) => {
    // The query makes Node load the module again.
    const copy = await import(`${new URL('../../src/client/calls/fences.ts', import.meta.url).href}?copy.ts`);
    const outer = new copy.Fence({}, 'locks/outer', { key: 'locks/outer/1', createRevision: 1 });
    expect(await outer.run(() => kv.withLock('locks/inner', () => 'ran'))).toBe('ran');
  }));

test('other clients, reads, and the work of the client and the kit go on after the loss of the lock', () =>
  withCluster(async (kv, cluster) => {
    const other = cluster.client();
    const tasksOf = (client: Kvorum) => task(client, 'tasks/', { input: z.string() });
    const eventsOf = (client: Kvorum) => log(client, 'events/', { Seen: z.string() });
    let isDone = false;
    const run = kv.withLock('locks/a', async (lock) => {
      let registrationCount = 0;
      const register = (lease) => kv.put('up', `${++registrationCount}`, { lease });
      const registration = await kv.keepAlive(register, { ttlMs: 3_000 });
      await steal(other, lock);
      await other.put('other', '');
      await kv.txn({ success: [{ get: 'other' }] });

      await (await kv.lock('locks/b', { lease: await kv.lease({ ttlMs: 3_000 }) })).release();
      await kv.barrier('barrier', { parties: 1 });
      await other.queue('jobs').push('');
      await (await kv.queue('jobs').take()).giveBack();
      kv.clock.setTimer(10, () => void kv.put('timer', 'fired'));

      await using _worker = tasksOf(kv).work(async (input) => void (await kv.put('handled', input)));
      await (await tasksOf(other).start('task')).result();
      await using follower = eventsOf(kv).follow('copy', { Seen: ({ data }, { tx }) => tx.put('followed', data) });
      await follower.reached((await eventsOf(other).publish({ type: 'Seen', data: 'event' })).position);

      await other.revokeLease(registration.lease!);
      await kv.clock.sleep(5_000);
      const entries = await kv.getMany(['timer', 'up', 'handled', 'followed']);
      expect(entries.map((entry) => entry?.text())).toEqual(['fired', '2', 'task', 'event']);
      expect(lock.isHeld).toBe(true);
      expect(await errorOf(tasksOf(kv).start('fenced'))).toMatchObject({ code: 'GUARD_FAILED' });
      isDone = true;
    });
    await expect(run).rejects.toMatchObject({ code: 'LOCK_LOST' });
    expect(isDone).toBe(true);
  }));
