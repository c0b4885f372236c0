// `transact` warns if its function conflicts with a write that it made outside the transaction.

import { afterEach, expect, test, vi } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

afterEach(() => void vi.restoreAllMocks());

const spyOnWarnings = () => vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);

test.each<[string, (kv: Kvorum) => Promise<unknown>]>([
  ['put', (kv) => kv.put('stock/tea', '1', { ttlMs: 60_000 })],
  ['update', (kv) => kv.update('stock/tea', () => '1')],
  ['increment', (kv) => kv.increment('stock/tea')],
  ['transact', (kv) => kv.transact((tx) => tx.put('stock/tea', '1'))],
])('an outside %s gives one warning that names the key', (_name, write) =>
  withCluster(async (kv) => {
    const warn = spyOnWarnings();
    for (const read of [(tx) => tx.get('stock/tea'), (tx) => tx.range({ prefix: 'stock/' })]) {
      const order = async (tx) => {
        await read(tx);
        await write(kv);
        tx.put('order', 'tea');
      };
      await expect(kv.transact(order, { attemptsMax: 4 })).rejects.toMatchObject({ code: 'CONFLICT' });
      expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('reads stock/tea'), 'KvorumWarning');
      warn.mockClear();
    }
  }),
);

test('conflicts with other calls of the same client give no warning', () =>
  withCluster(async (kv) => {
    const warn = spyOnWarnings();
    let runs = 0;
    const order = kv.transact(async (tx) => {
      await tx.get('stock');
      await kv.put('log', `${++runs}`);
      await kv.clock.sleep(20);
      tx.put('stock', '0');
    });
    while (runs < 4) await kv.increment('stock');
    await order;
    expect(warn).not.toHaveBeenCalled();
  }));
