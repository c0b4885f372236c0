// `transact` fails if its function keeps conflicting with a write that it made outside the transaction.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

test.each<[string, (kv: Kvorum) => Promise<unknown>]>([
  ['put', (kv) => kv.put('stock/tea', '1', { ttlMs: 60_000 })],
  ['update', (kv) => kv.update('stock/tea', () => '1')],
  ['increment', (kv) => kv.increment('stock/tea')],
  ['transact', (kv) => kv.transact((tx) => tx.put('stock/tea', '1'))],
])('an outside %s ends the call with an error that names the key', (_name, write) =>
  withCluster(async (kv) => {
    for (const read of [(tx) => tx.get('stock/tea'), (tx) => tx.range({ prefix: 'stock/' })]) {
      const order = async (tx) => {
        await read(tx);
        await write(kv);
        tx.put('order', 'tea');
      };
      await expect(kv.transact(order, { attemptsMax: 4 })).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining('reads stock/tea'),
      });
    }
  }),
);

test('conflicts with other calls of the same client are retried', () =>
  withCluster(async (kv) => {
    let runs = 0;
    const order = kv.transact(async (tx) => {
      await tx.get('stock');
      await kv.put('log', `${++runs}`);
      await kv.put('stock', '0', { ifAbsent: true }).catch(() => undefined);
      await kv.txn({ compare: [{ key: 'stock', exists: true }], failure: [{ put: 'stock', value: '0' }] });
      await kv.clock.sleep(20);
      tx.put('stock', '0');
    });
    while (runs < 4) await kv.increment('stock');
    await order;
    expect((await kv.get('stock'))?.text()).toBe('0');
  }));
