// Runs examples/shop under chaos, and changes three keys behind its back to prove that its audit can fail.
// Runs it again with access control and rolling restarts.

import { afterAll, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { isFullRun, iterations } from '../iterations.js';
import { waitTimeoutMs } from '../waiting.js';
import { root } from './doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, pressCtrlC, startProgram, untilPrints } from './processes.js';

afterAll(cleanUpAll);

const script = 'examples/shop/shop.js';

test.runIf(isFullRun)('after chaos, the audit of the shop finds three planted errors and no others', async () => {
  const shop = startProgram(process.execPath, [script, '--chaos', '--seconds', '3600'], {
    cwd: root,
    ownGroup: true,
  });
  const opened = /KVORUM_ENDPOINTS=(\S+)\n/;
  await untilPrints(shop, opened);
  const kv = await connectTo(opened.exec(shop.stdout())?.[1]?.split(',') ?? []);
  await kv.transact((tx) => {
    tx.put('order/orders/planted', '{}');
    tx.increment('inventory/stock/tea', 1);
    tx.increment('payment/revenue', 7);
  });
  await kv.close();
  await untilPrints(shop, /from all processes[^]*from the cluster[^]*from its callers/);
  pressCtrlC(shop);

  const { code, stdout, stderr } = await shop.result;
  expect(stderr).toBe('');
  expect(stdout).toMatch(/service kills: [1-9]\d*, node kills: [1-9]/);
  expect(stdout).toMatch(/^FAILED orders: \d+ placed = [1-9]\d* completed/m);
  for (const reason of ['out of stock', 'insufficient funds', 'no carrier']) expect(stdout).toContain(reason);
  const errors = [...stdout.matchAll(/^ +(.+): expected (\S+), found (\S+)$/gm)];
  expect(errors.map(([, what, expected, found]) => [what, Number(found) - Number(expected)])).toEqual([
    ['stored orders', 1],
    ['tea in stock', 1],
    ['revenue', 7],
  ]);
  expect(code).toBe(1);
});

const restarts = iterations(20, 2);

test(
  'rolling restarts repeat no outside call, and no service can reach the keys of another',
  async () => {
    const args = [script, '--access', '--restarts', String(restarts), '--seconds', '3600'];
    const shop = startProgram(process.execPath, args, { cwd: root, ownGroup: true });
    const opened = /as the users (.+); KVORUM_TOKEN=(\S+)\n.*KVORUM_ENDPOINTS=(\S+)\n/;
    await untilPrints(shop, opened);
    const [, users, adminToken, endpoints = ''] = opened.exec(shop.stdout()) ?? [];
    expect(users).toBe('user, order, inventory, payment');
    const connectWith = async (token: string | undefined) => {
      const kv = await connect({
        endpoints: endpoints.split(','),
        token,
        lazy: true,
        timeoutMs: waitTimeoutMs,
      });
      onCleanup(() => kv.close());
      return kv;
    };
    const denied = { code: 'DENIED' };
    await expect((await connectWith(undefined)).get('payment/revenue')).rejects.toMatchObject(denied);

    const admin = await connectWith(adminToken);
    const names = ['user', 'order', 'inventory', 'payment'];
    for (const name of names) {
      const kv = await connectWith((await admin.access.createToken(name)).token);
      await kv.get(`${name}/probe`);
      for (const other of names.filter((each) => each !== name)) {
        await expect(kv.get(`${other}/probe`)).rejects.toMatchObject(denied);
        for (const prefix of [`${other}/`, `${other}/events/e/`, `${other}/events/c/other/`, `services/${other}/`]) {
          await expect(kv.put(`${prefix}probe`, '')).rejects.toMatchObject(denied);
        }
      }
    }
    for (let number = 1; number <= restarts; number++) await untilPrints(shop, new RegExp(`restart ${number} of`));
    pressCtrlC(shop);

    const { code, stdout, stderr } = await shop.result;
    expect(stderr).toBe('');
    expect(stdout).toMatch(/^ok +orders: \d+ placed = [1-9]\d* completed.*\nok +stock.*\nok +money/m);
    expect(stdout).toMatch(/^ok +calls: [1-9]\d+ outside calls, 0 repeated$/m);
    expect(code).toBe(0);
  },
  restarts * waitTimeoutMs + 180_000,
);

test('the shop rejects a bad duration', async () => {
  const { code, stderr } = await startProgram(process.execPath, [script, '--seconds', '5m'], { cwd: root }).result;
  expect(stderr).toContain('--seconds must be a number from 1 to 3600, not "5m"');
  expect(code).toBe(2);
});
