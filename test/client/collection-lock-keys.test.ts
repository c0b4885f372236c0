// A lock whose name lies inside a collection does not change what the collection holds, and the collection
// does not disturb the lock.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { testCluster } from '../../src/testing/index.js';
import { withIndexedCollections } from './indexes/as-indexed.js';

const ids = (entries: Iterable<{ id: string }>): string[] => [...entries].map(({ id }) => id);

/** Three entries, with lock keys before, between and after them. */
async function lockedStock(kind = 'plain') {
  const cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = kind === 'plain' ? cluster.client() : withIndexedCollections(cluster.client());
  const stock = kv.collection('stock/', z.number());
  for (const id of ['g', 'h', 'i']) await stock.put(id, 1);
  const names = ['stock', 'stock/g', 'stock/g/x', 'stock/z'];
  const locks = await Promise.all(names.map((name) => kv.lock(name)));
  return { kv, stock, names, locks, [Symbol.asyncDispose]: () => cluster.close() };
}

test.for(['plain', 'indexed'])('reads skip lock keys, which do not count against a limit: %s', async (kind) => {
  await using setup = await lockedStock(kind);
  const { kv, stock } = setup;
  expect(await kv.count({ prefix: 'stock/' })).toBe(7);
  expect(await stock.count()).toBe(3);
  for (const limit of [1, 2, 3, 4, undefined]) {
    for (const reverse of [false, true]) {
      const expected = (reverse ? ['i', 'h', 'g'] : ['g', 'h', 'i']).slice(0, limit);
      expect(ids(await stock.range({ limit, reverse }).all())).toEqual(expected);
      expect(ids(await kv.transact((tx) => stock.in(tx).range({ limit, reverse })))).toEqual(expected);
    }
  }
  const [lockKey] = await kv.range({ prefix: 'stock/z/' }).all();
  expect(await stock.get(lockKey?.keyText.slice('stock/'.length) ?? '')).toBeUndefined();
});

test.for(['plain', 'indexed'])('setTtl does not detach a lock from its lease: %s', async (kind) => {
  await using setup = await lockedStock(kind);
  const { kv, stock } = setup;
  const [before] = await kv.range({ prefix: 'stock/z/' }).all();
  expect(await stock.setTtl(before?.keyText.slice('stock/'.length) ?? '', null)).toBeUndefined();
  expect(await kv.range({ prefix: 'stock/z/' }).all()).toEqual([before]);
});

test('watches and views report no lock, also of one that was taken before they began', async () => {
  await using setup = await lockedStock();
  const { kv, stock, locks } = setup;
  await using watch = stock.watch();
  await watch.started;
  await using view = await stock.live();
  const changes = view.changes();
  expect([view.size, ids(view)]).toEqual([3, ['g', 'h', 'i']]);
  for (const lock of locks) await lock.release();
  await kv.lock('stock');
  await stock.put('g', 2);
  const { revision } = await stock.delete('h');
  const batches = await Promise.all([watch.next(), watch.next()]);
  expect(batches).toMatchObject([
    { value: { events: [{ kind: 'put', id: 'g', previous: undefined }] } },
    { value: { events: [{ kind: 'delete', id: 'h', previous: undefined }] } },
  ]);
  await view.reached(revision);
  expect([view.size, ids(view)]).toEqual([2, ['g', 'i']]);
  expect(await changes.next()).toMatchObject({ value: { events: [{ id: 'g' }, { id: 'h' }] } });
});

test('a range delete keeps the locks', async () => {
  await using setup = await lockedStock();
  const { kv, stock, names } = setup;
  await stock.put('expiring', 1, { ttlMs: 60_000 });
  expect(await stock.delete({ start: '' })).toMatchObject({ deleted: 4 });
  expect(await stock.count()).toBe(0);
  for (const name of names) expect(await kv.tryLock(name)).toBeUndefined();
});

test('only a key that ends in its own lease id is a lock key, and a put of one is refused', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const stock = kv.collection('stock/', z.number());
  const [lease, other] = [await kv.lease({ ttlMs: 60_000 }), await kv.lease({ ttlMs: 60_000 })];
  const hex = lease.id.toString(16);
  await stock.put(`x${hex}`, 1, { lease });
  await stock.put(hex, 1, { lease: other });
  expect(await stock.count()).toBe(2);
  await expect(stock.put(hex, 1, { lease })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  const inTransaction = kv.transact((tx) => stock.in(tx).put(`a/${hex}`, 1, { lease }));
  await expect(inTransaction).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});
