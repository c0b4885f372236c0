// At the store quota, an indexed write gets no more of the reserve than the same write of a plain collection.

import { expect, test } from 'vitest';
import { z } from 'zod';
import type { KvorumError } from '../../../src/client/index.js';
import { log, task } from '../../../src/kit/index.js';
import { testCluster } from '../../../src/testing/index.js';
import { setQuota } from '../../server/resources/set-quota.js';
import { idsOf, indexedUsers, plainUsers, User } from './fixture.js';

test.for([plainUsers, indexedUsers])(
  'a full store admits only the writes that may use its reserve: %#',
  async (open) => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const users = open(kv);
    for (const id of ['1', '2', '3', '4']) await users.put(id, { email: id, team: 'a' });
    await users.put('long', { email: 'long', note: 'x'.repeat(20) });
    await kv.put('config', '');
    const jobs = task(kv, 'jobs/', { input: z.string() });
    const job = await jobs.start('handled');
    setQuota(cluster, 1);
    await cluster.advance(1_000);
    const lease = await kv.lease({ ttlMs: 60_000 });
    const outcomeOf = (write: Promise<unknown>) =>
      write.then(
        () => 'admitted',
        (error: KvorumError) => error.code,
      );
    const insert = (tx, id: string) => users.in(tx).put(id, { email: id, team: 'a' });

    for (const write of [
      () => users.put('new', { email: 'new', team: 'a' }),
      () => users.put('new', { email: 'new' }, { ttlMs: 60_000 }),
      () => users.put('1', { email: '1', team: 'a', note: 'the same entries' }),
      () => users.update('1', () => ({ email: '1', team: 'b', note: 'another entry' })),
      () => kv.transact((tx) => insert(tx, 'new')),
      () => kv.transact((tx) => Promise.all([tx.delete('absent'), insert(tx, 'new')])),
      () =>
        kv.transact(async (tx) => {
          if ((await tx.get('absent')) === undefined) tx.delete('absent');
          await users.in(tx).put('1', { email: '1', team: 'b', note: 'another entry' });
        }),
      () =>
        kv.transact(async (tx) =>
          Promise.all([users.in(tx).put('1', { email: '1', team: 'b' }), tx.put('receipt', '')]),
        ),
    ])
      expect(await outcomeOf(write()), String(write)).toBe('NO_SPACE');

    for (const write of [
      () => users.put('2', { email: '2', team: 'b' }),
      () => users.put('long', { email: 'long', team: 'a' }),
      () => users.put('leased', { email: 'leased' }, { lease }),
      () => users.update('leased', () => ({ email: 'leased', team: 'a' })),
      () => kv.transact((tx) => Promise.all([tx.get('config'), insert(tx, 'fenced')])),
      () => kv.transact((tx) => Promise.all([users.in(tx).delete('3'), insert(tx, 'moved elsewhere')])),
      () => users.delete('4'),
    ])
      expect(await outcomeOf(write()), String(write)).toBe('admitted');

    jobs.work(async (id, { tx }) => insert(tx, id));
    await job.result();
    expect(await users.get('handled')).toBeDefined();
  },
);

test('a guarded indexed write may use the reserve', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await indexedUsers(kv).put('1', { email: 'a' });
  setQuota(cluster, 1);
  await cluster.advance(1_000);
  await indexedUsers(kv).put('2', { email: 'b' }, { guard: await kv.lock('import') });
  expect(await plainUsers(kv).count()).toBe(2);
});

test.for([plainUsers, indexedUsers])(
  "a follower's growing write may use the reserve only if its log has a retention: %#",
  async (open) => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const users = open(kv);
    await users.put('old', { email: 'old', note: 'x'.repeat(100) });
    const [kept, trimmed] = ['kept/', 'trimmed/'].map((prefix) => log(kv, prefix, { Changed: User }));
    await trimmed.setRetention(3_600_000);
    await kept.publish({ type: 'Changed', data: { email: 'old', team: 'a' } });
    await kept.publish({ type: 'Changed', data: { email: 'refused', note: 'x'.repeat(2_000) } });
    for (const email of ['first', 'second']) await trimmed.publish({ type: 'Changed', data: { email, team: 'a' } });
    setQuota(cluster, 1);
    await cluster.advance(1_000);
    const errors: Error[] = [];
    for (const events of [kept, trimmed])
      events
        .follow('users', { Changed: ({ data }, { tx }) => users.in(tx).put(data.email, data) })
        .on('error', (error) => errors.push(error));
    await cluster.advance(10_000);
    expect(idsOf(await users.range().all())).toEqual(['first', 'old', 'second']);
    expect((await users.get('old'))?.value.team).toBe('a');
    expect(errors[0]?.message).toContain('quota');
  },
);

test('writes of one id that a full store refuses do not queue up, and do not keep a later delete from freeing space', async () => {
  await using cluster = await testCluster({ roundTripMs: 100 });
  const users = indexedUsers(cluster.client({ timeoutMs: 2_000 }));
  await users.put('1', { email: '1' });
  setQuota(cluster, 1);
  await cluster.advance(2_000);
  const puts = Array.from({ length: 50 }, (_, at) =>
    users.put('1', { email: '1', note: `longer ${at}` }).catch((error: KvorumError) => error.code),
  );
  expect(await users.delete('1')).toMatchObject({ deleted: 1 });
  expect(new Set(await Promise.all(puts))).toEqual(new Set(['NO_SPACE']));
});
