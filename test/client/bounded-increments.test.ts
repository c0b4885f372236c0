// An increment with `min` or `max` is applied or refused atomically, alone and in every form of transaction.

import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum, TransactionScope } from '../../src/client/index.js';
import { log, task } from '../../src/kit/index.js';
import { testCluster } from '../../src/testing/index.js';

const refusal = { code: 'CONFLICT', outcome: 'none', retryable: false, details: { unmet: true } };

const textOf = async (kv: Kvorum, key: string): Promise<string | undefined> => (await kv.get(key))?.text();

test('concurrent increments stop exactly at the bound, and refused ones do not count', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const take = (): Promise<unknown> => kv.increment('seats', 2, { max: 10, ttlMs: 60_000 });
  const results = await Promise.allSettled(Array.from({ length: 20 }, take));
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(5);
  await expect(take()).rejects.toMatchObject({
    ...refusal,
    message: expect.stringContaining('"seats" above its max of 10; nothing was changed') as string,
  });
  expect((await kv.getTtl('seats'))?.remainingMs).toBeGreaterThan(50_000);
  expect(await kv.increment('seats', -10, { min: 0, previous: true })).toMatchObject({
    value: 0,
    previous: { version: 5 },
  });
  await expect(kv.increment('seats', -1, { min: 0 })).rejects.toMatchObject(refusal);
});

test('a missing counter counts as 0, and a refusal does not create it', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await expect(kv.increment('n', 1, { max: 0, ttlMs: 60_000 })).rejects.toMatchObject(refusal);
  expect(await kv.get('n')).toBeUndefined();
  const max = 999_999_999_999_999_998n;
  await kv.increment('n', max, { max });
  await expect(kv.increment('n', 1, { max })).rejects.toMatchObject(refusal);
});

test('a refused step leaves its whole transaction without effect', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const [order, take] = [
    { put: 'order', value: '1' },
    { increment: 'stock', by: -1, min: 0 },
  ];
  await expect(kv.batch([order, take])).rejects.toMatchObject(refusal);
  await expect(kv.txn({ success: [order, { transaction: { success: [take] } }] })).rejects.toMatchObject(refusal);
  expect(await kv.get('order')).toBeUndefined();
  expect((await kv.txn({ success: [order], failure: [take] })).succeeded).toBe(true);
});

test.each<[string, (tx: TransactionScope) => void, string | undefined]>([
  ['at the bound', (tx) => tx.increment('n', 5, { max: 10 }), '10'],
  ['beyond the bound', (tx) => tx.increment('n', 6, { max: 10 }), undefined],
  ['after another increment', (tx) => (tx.increment('n', 5), tx.increment('n', 1, { max: 10 })), undefined],
  ['before another increment', (tx) => (tx.increment('n', 5, { max: 10 }), tx.increment('n', 1)), '11'],
  ['before a decrement', (tx) => (tx.increment('n', 6, { max: 10 }), tx.increment('n', -6, { max: 10 })), undefined],
  ['below min for a moment', (tx) => (tx.increment('n', -6, { min: 0 }), tx.increment('n', 6, { min: 0 })), undefined],
  ['at min for a moment', (tx) => (tx.increment('n', -5, { min: 0 }), tx.increment('n', -1)), '-1'],
  ['after a put', (tx) => (tx.put('n', '10'), tx.increment('n', 1, { max: 10 })), undefined],
  ['after a delete', (tx) => (tx.delete('n'), tx.increment('n', 10, { max: 10 })), '10'],
])('transact checks each bound where it stands, and does not run again: %s', async (_name, write, expected) => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('n', '5');
  let runs = 0;
  const error = await kv.transact((tx) => (runs++, write(tx))).catch((thrown: unknown) => thrown);
  expect({ runs, value: await textOf(kv, 'n'), error }).toMatchObject({
    runs: 1,
    value: expected ?? '5',
    error: expected === undefined ? refusal : undefined,
  });
});

test.each<[string, (kv: Kvorum) => Promise<unknown>]>([
  ['max is undefined', (kv) => kv.increment('n', 1, { max: undefined as never })],
  ['min is undefined', (kv) => kv.batch([{ increment: 'n', min: undefined as never }])],
  ['max is undefined', (kv) => kv.transact((tx) => tx.increment('n', 1, { max: undefined as never }))],
  ['max must be an integer', (kv) => kv.increment('n', 1, { max: '10' as never })],
  ['max must be an integer', (kv) => kv.increment('n', 1, { max: NaN })],
  ['min must not be above max', (kv) => kv.increment('n', 1, { min: 2, max: 1 })],
  ['must have one of', (kv) => kv.batch([{ put: 'n', value: '1', max: 1 }])],
  ['has a value', (kv) => kv.batch([{ increment: 'n', max: 'other', value: 1 }])],
  [
    'cannot delete n after an increment',
    (kv) => kv.transact((tx) => (tx.increment('n', 1, { max: 0 }), tx.delete('n'))),
  ],
])('a bound that would be lost is refused: %s', async (message, call) => {
  await using cluster = await testCluster({ nodes: 1 });
  await expect(call(cluster.client())).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(message) as string,
  });
});

test('a refusal fails the attempt of a task, and blocks a follower at the event that caused it', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const jobs = task(kv, 'jobs/', { input: z.number(), attempts: 1 });
  await using _worker = jobs.work((by, { tx }) => tx.increment('jobs-done', by, { max: 1 }));
  await expect((await jobs.start(2)).result()).rejects.toThrow('above its max of 1');

  const orders = log(kv, 'orders/', { Placed: z.number() });
  for (const data of [1, 1, 1, -1]) await orders.publish({ type: 'Placed', data });
  await using _follower = orders.follow('seats', {
    Placed: ({ data }, { tx }) => tx.increment('seats', data, { max: 2 }),
  });
  await cluster.advance(5_000);
  expect(await textOf(kv, 'seats')).toBe('2');
});

test('a follower commits a bounded increment by itself, so a later event may delete the counter', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const shows = log(kv, 'shows/', { Booked: z.null(), Ended: z.null() });
  await shows.publish({ type: 'Booked', data: null });
  const { position } = await shows.publish({ type: 'Ended', data: null });
  await using follower = shows.follow('seats', {
    Booked: (_event, { tx }) => tx.increment('seats', 1, { max: 1 }),
    Ended: (_event, { tx }) => tx.delete('seats'),
  });
  const errors: unknown[] = [];
  follower.on('error', (error) => errors.push(error));
  await follower.reached(position);
  expect([errors, (await kv.history('seats')).map(({ entry }) => entry?.text())]).toEqual([[], [undefined, '1']]);
});
