// A position of another cluster, a long history and an entry without its value never pass for complete results.

import { expect, test } from 'vitest';
import type { Kvorum, WatchPosition } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

async function write(kv: Kvorum, key: string, count: number): Promise<WatchPosition> {
  await Promise.all(Array.from({ length: count }, (_, at) => kv.put(key, `${at}`)));
  return JSON.parse(JSON.stringify((await kv.changesSince(0)).position));
}

test.each([
  ['ahead of the store', 2, (position) => position],
  ['behind the store', 9, (position) => position],
  ['a bare revision ahead of the store', 2, ({ revision }) => revision],
  ['one without an id, ahead of the store', 2, ({ revision }) => ({ revision })],
])('a position of another cluster is treated as compacted: %s', async (_name, count, save) => {
  await using first = await testCluster({ nodes: 1, seed: 1 });
  await using second = await testCluster({ nodes: 1, seed: 2 });
  const startAfter = save(await write(first.client(), 'old', 5));
  const kv = second.client();
  const position = await write(kv, 'new', count);

  await using watch = kv.watch({ startAfter });
  const { value: batch } = await watch.next();
  expect(batch).toMatchObject({ kind: 'resync', reason: 'restored', events: [{ keyText: 'new' }], position });
  await kv.put('later', '');
  expect((await watch.next()).value).toMatchObject({ kind: 'changes', events: [{ keyText: 'later' }] });

  const strict = await errorOf(kv.watch({ startAfter, resync: false }).next());
  expect(strict).toMatchObject({ code: 'COMPACTED', details: { reason: 'otherCluster' } });
  expect((await errorOf(kv.changesSince(startAfter))).code).toBe(
    startAfter.clusterId ? 'COMPACTED' : 'FUTURE_REVISION',
  );
});

test('a position of this cluster resumes in another client, with or without its id', () =>
  withCluster(async (kv, cluster) => {
    const position = await write(kv, 'a', 3);
    expect(position).toEqual({ revision: 3, clusterId: (await kv.status()).clusterId });
    const watches = [position, { revision: 3 }, 3].map((startAfter) => cluster.client().watch({ startAfter }));
    await cluster.advance(1_000);
    await kv.put('b', '');
    for (const watch of watches)
      expect((await watch.next()).value).toMatchObject({ kind: 'changes', position: { ...position, revision: 4 } });
  }));

test('history returns every change unless it is given a limit', () =>
  withCluster(async (kv) => {
    await write(kv, 'a', 150);
    expect(await kv.history('a')).toHaveLength(150);
    expect(await kv.history('a', { limit: 20_000 })).toHaveLength(150);
    expect(await kv.history('a', { limit: 2 })).toHaveLength(2);
  }));

test('an entry that was read with keysOnly refuses to show a value', () =>
  withCluster(async (kv) => {
    await write(kv, 'a', 2);
    const range = { prefix: 'a', keysOnly: true };
    const firstEvent = async (options) => (await kv.watch({ ...range, ...options }).next()).value.events[0];
    const change = await firstEvent({ startAfter: 1, previous: true });
    const entries = [
      ...(await kv.range(range).all()),
      ...(await kv.txn({ success: [{ range }] })).results[0].entries!,
      ...(await kv.transact((tx) => (tx.put('ab', 'own'), tx.range(range)))),
      (await firstEvent({ current: true })).entry,
      change.entry,
      change.previous,
    ];
    expect(entries.map(({ keyText }) => keyText).join()).toBe('a,a,a,ab,a,a,a');
    for (const entry of entries) {
      for (const read of [() => entry.value, () => entry.text(), () => entry.json()])
        expect(read).toThrow('omit keysOnly');
      expect(entry.toJSON()).not.toHaveProperty('value');
    }
  }));
