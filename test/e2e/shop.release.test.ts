// Runs examples/shop under chaos, and changes three keys behind its back to prove that its audit can fail.

import { afterAll, expect, test } from 'vitest';
import { cleanUpAll, connectTo, untilPrints } from './processes.js';
import { auditOutput, opened, startShop } from './shop-command.js';

afterAll(cleanUpAll);

test('after chaos, the audit of the shop finds three planted errors and no others', async () => {
  // The fault that outlasts a lease postpones all others, and can take half a minute. Up to nine kills also
  // precede the first restart. A slow machine needs more than two minutes to get there.
  const shop = startShop(['--chaos', '--seconds', '240'], ['--seed', '2']);
  await untilPrints(shop, opened);
  const kv = await connectTo(opened.exec(shop.stderr())?.[1]?.split(',') ?? []);
  await kv.transact((tx) => {
    tx.put('order/orders/planted', '{}');
    tx.increment('inventory/stock/tea', 1);
    tx.increment('payment/revenue', 7);
  });
  await kv.close();

  const { code, stdout: summary, stderr } = await shop.result;
  expect(summary, stderr).toContain('Your test failed: check. No guarantee of kvorum was violated.');
  for (const kind of ['app-kill', 'app-restart', 'app-pause']) expect(summary).toContain(kind);
  const stdout = auditOutput(shop.out);
  expect(stdout).toMatch(/^FAILED orders: \d+ placed = [1-9]\d* completed/m);
  for (const reason of ['out of stock', 'insufficient funds', 'no carrier']) expect(stdout).toContain(reason);
  const errors = [...stdout.matchAll(/^ +(.+): expected (\S+), found (\S+)$/gm)];
  expect(errors.map(([, what, expected, found]) => [what, Number(found) - Number(expected)])).toEqual([
    ['stored orders', 1],
    ['tea in stock', 1],
    ['revenue', 7],
  ]);
  expect(code).toBe(16);
});
