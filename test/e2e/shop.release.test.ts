// Runs examples/shop under chaos, and changes three keys behind its back to prove that its audit can fail.
// Runs it again with access control and orderly restarts.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { caFilePaths, identityFilePaths } from '../../src/certificates/file-names.js';
import { connect } from '../../src/client/index.js';
import { iterations } from '../iterations.js';
import { waitTimeoutMs } from '../waiting.js';
import { root } from './doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, startProgram, temporaryDirectory, untilPrints } from './processes.js';

afterAll(cleanUpAll);

const script = 'examples/shop/shop.js';
const opened = /KVORUM_ENDPOINTS=(\S+)\n/;

function startShop(flags: readonly string[], chaosFlags: readonly string[] = []) {
  const out = join(temporaryDirectory(), 'out');
  const shop = startProgram(process.execPath, [script, ...flags, '--', '--out', out, ...chaosFlags], { cwd: root });
  // The script passes SIGTERM on to `kvorum chaos`.
  onCleanup(() => shop.child.kill() && shop.result);
  return { ...shop, out };
}

const auditOutput = (out: string): string => readFileSync(join(out, 'logs', 'check.log'), 'utf8');

test('after chaos, the audit of the shop finds three planted errors and no others', async () => {
  // The fault that outlasts a lease postpones all others, and can take half a minute. The kills and restarts come after it.
  const shop = startShop(['--chaos', '--seconds', '75'], ['--seed', '2']);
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

const restarts = iterations(20, 1);

test(
  'orderly restarts repeat no outside call, and no service can reach the keys of another',
  async () => {
    const shop = startShop(['--access', '--restarts', String(restarts), '--seconds', '1']);
    await untilPrints(shop, opened);
    const [, endpoints = ''] = opened.exec(shop.stderr()) ?? [];
    const certs = join(shop.out, 'data', 'certs');
    const { certificate: cert, key } = identityFilePaths(certs, { kind: 'user', name: 'me' });
    const connectWith = async (token: string | undefined) => {
      const kv = await connect({
        endpoints: endpoints.split(','),
        tls: { ca: caFilePaths(certs).caFile, cert, key },
        token,
        lazy: true,
        timeoutMs: waitTimeoutMs,
      });
      onCleanup(() => kv.close());
      return kv;
    };
    const denied = { code: 'DENIED' };
    const admin = await connectWith(undefined);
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

    const { code, stdout: summary, stderr } = await shop.result;
    expect(summary, stderr).toContain('Your test passed.');
    for (const name of names) {
      const starts = stderr.match(new RegExp(`${name} serves at \\S+ as the user ${name}\n`, 'g'));
      expect(starts?.length).toBeGreaterThan(restarts);
    }
    const stdout = auditOutput(shop.out);
    expect(stdout).toMatch(/^ok +orders: \d+ placed = [1-9]\d* completed.*\nok +stock.*\nok +money/m);
    expect(stdout).toMatch(/^ok +approvals: [1-9]\d* approved, [1-9]\d* timed out\nok +reports: [1-9]\d* written$/m);
    expect(stdout).toMatch(/^ok +calls: [1-9]\d+ outside calls, 0 repeated$/m);
    expect(code).toBe(0);
  },
  restarts * waitTimeoutMs + 180_000,
);
