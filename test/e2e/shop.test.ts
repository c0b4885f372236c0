// Runs examples/shop with access control and orderly restarts. shop.release.test.ts runs it under chaos.

import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { caFilePaths, identityFilePaths } from '../../src/certificates/file-names.js';
import { connect } from '../../src/client/index.js';
import { iterations } from '../iterations.js';
import { waitTimeoutMs } from '../waiting.js';
import { root } from './doc-examples.js';
import { cleanUpAll, onCleanup, startProgram, untilPrints } from './processes.js';
import { auditOutput, opened, script, startShop } from './shop-command.js';

afterAll(cleanUpAll);

test('the shop rejects a bad duration', async () => {
  const { code, stderr } = await startProgram(process.execPath, [script, '--seconds', '5m'], { cwd: root }).result;
  expect(stderr).toContain('--seconds must be a number from 1 to 3600, not "5m"');
  expect(code).toBe(2);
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
