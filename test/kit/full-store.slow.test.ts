// Everything that cleans up after itself does so on a store at its quota, in a process that starts days later.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { KvorumError, type Kvorum, type Transaction } from '../../src/client/index.js';
import { withReserveAccess } from '../../src/kit/common/reserve.js';
import { Fatal, log, migrate, once, service, task } from '../../src/kit/index.js';
import type { TestCluster } from '../../src/testing/index.js';
import { setQuota } from '../server/resources/set-quota.js';
import { added, dayMs, errorsOf, fresh, schemas, skipUntil, textOf, withNode } from './log-fixture.js';

/** How full the store is: up to the quota, up to the reserve's share for the steps of sagas, or to the last byte. */
type Fullness = 'quota' | 'share' | 'reserve';

async function fill(kv: Kvorum, fullness: Fullness): Promise<void> {
  const { revision } = await kv.put('fence', '');
  for (let bytes = 262_144; bytes >= 1;) {
    const plain: Transaction = { success: [{ append: 'ballast', value: 'x'.repeat(bytes) }] };
    const fenced = { ...plain, compare: [{ key: 'fence', modRevision: revision }] };
    await kv
      .txn({ quota: plain, share: fenced, reserve: withReserveAccess(plain, 'fence') }[fullness])
      .catch((error: unknown) => {
        if (!KvorumError.is(error, 'NO_SPACE')) throw error;
        bytes /= 2;
      });
  }
}

/** Runs `before` in a process that then exits, fills the store, and runs `after` three days later. */
function onFullStore(
  fullness: Fullness,
  before: (kv: Kvorum, cluster: TestCluster) => Promise<unknown>,
  after: (kv: Kvorum, untilGone: (prefix: string) => Promise<void>, cluster: TestCluster) => Promise<unknown>,
): Promise<void> {
  return withNode(async (kv, cluster) => {
    setQuota(cluster, 500_000);
    const earlier = cluster.client();
    await before(earlier, cluster);
    await earlier.close();
    await fill(kv, fullness);
    await cluster.skip(3 * dayMs);
    await expect(kv.put('probe', '')).rejects.toMatchObject({ code: 'NO_SPACE' });
    await after(kv, (prefix) => skipUntil(cluster, async () => (await kv.count({ prefix })) === 0), cluster);
  });
}

const times = (count: number, call: (at: number) => Promise<unknown>): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)));
const large = 'x'.repeat(20_000);
const nothing = (): void => undefined;

describe('a log', () => {
  const bus = (kv: Kvorum) => log(kv, 'bus/', schemas, { keepMs: dayMs });
  const orders = (kv: Kvorum) => log(kv, 'orders/', schemas);
  const consume = (kv: Kvorum) => [
    bus(kv).follow('idle', { Noted: nothing }),
    bus(kv).follow('projection', { Noted: (_, { tx }) => tx.increment('projected') }),
    bus(kv).on('tasks', { Noted: (_, { tx }) => tx.increment('handled') }),
  ];
  const publish = (kv: Kvorum) => times(20, () => bus(kv).publish({ type: 'Noted', data: large }));
  const leaveBacklog = async (kv: Kvorum): Promise<void> => {
    for (const consumer of consume(kv)) await consumer.started.then(() => consumer.close());
    await publish(kv);
  };

  test.for(['quota', 'share'] as const)('is drained by returning consumers, with a full %s', (fullness) =>
    onFullStore(fullness, leaveBacklog, async (kv, untilGone, cluster) => {
      consume(kv).forEach(errorsOf);
      await untilGone('bus/e/');
      await skipUntil(cluster, async () => (await textOf(kv, 'handled')) === '20');
      expect(await textOf(kv, 'projected')).toBe('20');
      await kv.put('probe', '');
    }),
  );

  test('records a failing event, and lets followers skip it or be forgotten', () =>
    onFullStore('share', leaveBacklog, async (kv, untilGone, cluster) => {
      let calls = 0;
      const follower = bus(kv).follow('idle', {
        Noted: (_, { attempt }) => (calls++ === 0 || attempt > 1) && Promise.reject(new Error('bad')),
      });
      errorsOf(follower);
      await follower.skip((await cluster.waitFor(async () => (await follower.status()).blocked)).id);
      for (const name of ['projection', 'tasks']) await bus(kv).forget(name);
      await untilGone('bus/e/');
    }));

  test('is trimmed by a publisher that is refused', () =>
    onFullStore('reserve', publish, async (kv, untilGone) => {
      await expect(bus(kv).publish(added(1))).rejects.toMatchObject({ code: 'NO_SPACE' });
      await untilGone('bus/e/');
    }));

  test('loses its finished streams to a follower that cannot take its lock', () =>
    onFullStore(
      'reserve',
      async (kv) => {
        await orders(kv).setRetention(dayMs);
        const { position } = await orders(kv).append('a', [added(1)], fresh);
        await orders(kv).finish('a', { expected: 1 });
        await using follower = orders(kv).follow('f', { Added: nothing });
        await follower.reached(position);
      },
      async (kv, untilGone) => {
        errorsOf(orders(kv).follow('f', { Added: nothing }));
        await untilGone('orders/s/');
      },
    ));

  test('accepts a retention, an erasure and a finish', () =>
    onFullStore(
      'share',
      (kv) => orders(kv).append('a', [added(1)], fresh),
      async (kv, untilGone, cluster) => {
        await orders(kv).setRetention(dayMs);
        await orders(kv).erase('a');
        await orders(kv).finish('a', { expected: 1 });
        await cluster.skip(dayMs);
        await untilGone('orders/s/');
      },
    ));

  test('without a retention keeps its projections out of the reserve', () =>
    onFullStore(
      'quota',
      (kv) => orders(kv).publish(added(1)),
      async (kv, _, cluster) => {
        const follower = orders(kv).follow('f', { Added: (_event, { tx }) => tx.put('row', large) });
        errorsOf(follower);
        expect((await cluster.waitFor(async () => (await follower.status()).blocked)).error.code).toBe('NO_SPACE');
        await kv.delete('ballast');
        await cluster.waitFor(() => kv.get('row'));
      },
    ));
});

describe('a task queue', () => {
  const jobs = (kv: Kvorum) => task(kv, 'jobs/', { input: z.string() });

  test('is swept by a worker that cannot register', () =>
    onFullStore(
      'reserve',
      async (kv) => {
        await using _worker = jobs(kv).work(() => large);
        await times(22, async () => (await jobs(kv).start('')).result());
      },
      async (kv, untilGone, cluster) => {
        const worker = jobs(kv).work(nothing).on('error', nothing);
        await untilGone('jobs/t/');
        await skipUntil(cluster, async () => (await worker.status()).state === 'working');
      },
    ));

  test('ends delayed, ordered, cancelled and dead tasks and sagas under a limit, and deletes all their keys', () =>
    onFullStore(
      'quota',
      async (kv) => {
        const worker = jobs(kv)
          .work(() => Promise.reject(new Fatal('dead')))
          .on('error', nothing);
        await expect((await jobs(kv).start('')).result()).rejects.toThrow('dead');
        await worker.close();
        await jobs(kv).limit({ running: 2 });
        await times(3, () => jobs(kv).start('', { key: 'k' }));
        await (await jobs(kv).start('', { at: kv.clock.wallMs() + dayMs })).send('unread', 1);
        await jobs(kv).start('', { id: 'unwanted' });
      },
      async (kv, untilGone, cluster) => {
        expect(await jobs(kv).handle('unwanted').cancel()).toBe(true);
        expect(await jobs(kv).discardDead()).toMatchObject({ changed: 1 });
        jobs(kv).work(async (_, { step, sleep }) => {
          await step('first', { run: () => 1, confirm: nothing });
          await sleep('pause', 10);
        });
        await skipUntil(cluster, async () => (await jobs(kv).list('succeeded').all()).length === 4);
        await cluster.skip(2 * dayMs);
        await untilGone('jobs/t/');
        await cluster.skip(dayMs);
        for (const directory of ['x', 'j', 'h', 'm', 'k', 'kh']) await untilGone(`jobs/${directory}/`);
      },
    ));

  test('fires a schedule that deletes data', () =>
    onFullStore(
      'share',
      (kv) => jobs(kv).schedule('cleanup', { everyMs: 600_000, input: '' }),
      (kv, untilGone) => {
        jobs(kv).work((_, { tx }) => tx.delete('ballast'));
        return untilGone('ballast');
      },
    ));
});

test('once deletes its records although its calls are refused', () =>
  onFullStore(
    'reserve',
    (kv) => once(kv, 'requests/')('old', null, () => large),
    async (kv, untilGone) => {
      await expect(once(kv, 'requests/')('new', null, nothing)).rejects.toMatchObject({ code: 'NO_SPACE' });
      await untilGone('requests/');
    },
  ));

test('a migration gets past the keys that it keeps to those that it deletes', () =>
  onFullStore(
    'quota',
    (kv) => times(300, (at) => kv.put(at < 290 ? `rows/kept/${at}` : `rows/old/${at}`, '')),
    async (kv) => {
      await migrate(kv, 'migrations/', [
        {
          id: 'prune',
          up: ({ each }) =>
            each({ prefix: 'rows/' }, ({ keyText }, { tx }) => keyText.includes('old') && tx.delete(keyText)),
        },
      ]);
      expect(await kv.count({ prefix: 'rows/' })).toBe(290);
    },
  ));

test("the client's queue is drained", () =>
  onFullStore(
    'share',
    (kv) => times(20, () => kv.queue('queue').push('item')),
    async (kv, untilGone) => {
      await times(20, async () => (await kv.queue('queue').take()).done());
      await untilGone('queue');
    },
  ));

test('keys with a TTL, and the locks and registrations of a dead process, expire', () =>
  onFullStore(
    'reserve',
    async (kv, cluster) => {
      await kv.put('expiring/key', '', { ttlMs: dayMs });
      const dying = cluster.client({ name: 'dying' });
      await dying.lock('expiring/lock', { ttlMs: 2_000 });
      await service(dying, 'expiring/service/').register({ address: 'a:1' }, { ttlMs: 2_000 });
      cluster.kill('dying');
    },
    async (_, untilGone, cluster) => {
      await cluster.skip(2 * dayMs, { expireTtls: true });
      await untilGone('expiring/');
    },
  ));
