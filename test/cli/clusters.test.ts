// Tests named clusters: the precedence of flags, environment and clusters.json, and the errors for an invalid
// file.

import type { Command } from 'commander';
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createProgram } from '../../src/cli/main.js';
import { UsageError } from '../../src/cli/terminal/exit-codes.js';
import { connectionEnvVariables, type ClientFlags } from '../../src/cli/terminal/options.js';
import { caOf, issued } from '../certificates/helpers.js';

const variables = ['ENDPOINTS', 'CA', 'CERT', 'CERT_KEY', 'CLUSTER_NAME'].map((name) => `KVORUM_${name}`);
let directory: string;
let file: string;
const before = { ...process.env };

beforeEach(() => {
  const home = mkdtempSync(join(tmpdir(), 'kvorum-clusters-'));
  directory = join(home, 'kvorum');
  file = join(directory, 'clusters.json');
  mkdirSync(directory);
  for (const name of variables) delete process.env[name];
  process.env['XDG_CONFIG_HOME'] = home;
});
afterEach(() => {
  rmSync(join(directory, '..'), { recursive: true });
  // The object stays the same, because `vi.stubEnv` in other files of this process holds on to it.
  for (const name of [...variables, 'XDG_CONFIG_HOME']) delete process.env[name];
  Object.assign(process.env, before);
});

const save = (clusters: unknown, mode = 0o644): void => {
  writeFileSync(file, typeof clusters === 'string' ? clusters : JSON.stringify(clusters));
  chmodSync(file, mode);
};

/** What `kvorum status` would connect with. */
async function flagsOf(...argv: string[]): Promise<Partial<ClientFlags>> {
  const program = await createProgram(['status'], true);
  const status = program.commands.find((command) => command.name() === 'status') as Command;
  let found: Partial<ClientFlags> = {};
  status.action((flags: ClientFlags) => void (found = flags));
  await program.parseAsync(['status', ...argv], { from: 'user' });
  const { endpoints, ca, cert, key, servername } = found;
  return { endpoints, ca, cert, key, servername } as Partial<ClientFlags>;
}

const shop = { endpoints: ['db1:7401', 'wss://db2:7401'], ca: 'shop/ca.crt', cert: '/me.crt', key: 'me.key' };
const local = ['127.0.0.1:7401', '127.0.0.1:7402', '127.0.0.1:7403'];

describe('a named cluster', () => {
  test("uses the file's settings, with paths relative to the file", async () => {
    save({ shop, other: 5 });
    const found = { ...shop, ca: join(directory, 'shop/ca.crt'), key: join(directory, 'me.key') };
    expect(await flagsOf('--cluster-name', 'shop')).toEqual(found);
    process.env['KVORUM_CLUSTER_NAME'] = 'shop';
    expect(await flagsOf()).toEqual(found);
  });

  test('is overridden by flags, and by variables if its name comes from the environment', async () => {
    save({ shop });
    process.env['KVORUM_CLUSTER_NAME'] = 'shop';
    process.env['KVORUM_ENDPOINTS'] = 'db2:7401';
    process.env['KVORUM_CERT_KEY'] = '/other.key';
    expect(await flagsOf()).toMatchObject({ endpoints: ['db2:7401'], cert: '/me.crt', key: '/other.key' });
    expect(await flagsOf('--endpoints', 'db4:1')).toMatchObject({ endpoints: ['db4:1'], key: '/other.key' });
  });

  test('is refused beside the endpoints of another cluster, in two flags or in two variables', async () => {
    save({ shop });
    await expect(flagsOf('--cluster-name', 'shop', '--endpoints', 'db3:1')).rejects.toThrow(
      /^--endpoints names db3:1, but the cluster shop is at .*: kvorum status --cluster-name shop$/,
    );
    Object.assign(process.env, { KVORUM_ENDPOINTS: 'db1:7401,db3:1', KVORUM_CLUSTER_NAME: 'shop' });
    await expect(flagsOf()).rejects.toThrow('unset either KVORUM_ENDPOINTS or KVORUM_CLUSTER_NAME');
  });

  test('overrides the environment if its name comes from a flag', async () => {
    save({ shop, plain: { endpoints: ['db5:1'] } });
    Object.assign(process.env, { KVORUM_ENDPOINTS: 'db3:1', KVORUM_CA: '/a', KVORUM_CLUSTER_NAME: 'shop' });
    expect(await flagsOf('--cluster-name', 'plain')).toEqual({ endpoints: ['db5:1'] });
    expect(await flagsOf('--cluster-name', 'plain', '--ca', 'b')).toEqual({ endpoints: ['db5:1'], ca: 'b' });
  });

  test('does not affect commands without a cluster name', async () => {
    save('nonsense');
    expect(await flagsOf()).toEqual({ endpoints: local });
  });

  test('must have the certificate of the user that the file names', async () => {
    const { cert } = issued(caOf(), 'user/orders');
    writeFileSync(join(directory, 'own.crt'), cert);
    save({ shop: { endpoints: ['a:1'], cert: 'own.crt', user: 'orders' } });
    expect(await flagsOf('--cluster-name', 'shop')).toMatchObject({ cert: join(directory, 'own.crt') });
    save({ shop: { endpoints: ['a:1'], cert: 'own.crt', user: 'stock' } });
    const message = /clusters.json: shop.user is stock, but .*own.crt identifies user orders$/;
    await expect(flagsOf('--cluster-name', 'shop')).rejects.toThrow(message);
    expect(await flagsOf('--cluster-name', 'shop', '--cert', 'b')).toMatchObject({ cert: 'b' });
  });
});

describe('an invalid clusters.json', () => {
  const key = '-----BEGIN PRIVATE KEY-----\nMIGH';

  test.each<[string, RegExp, unknown]>([
    ['no JSON', /clusters.json cannot be read: .*JSON/, '{'],
    ['an array', /clusters.json must be an object, such as/, [1]],
    ['another cluster', /clusters.json has no cluster shop; it has a, b$/, { a: {}, b: {} }],
    ['none at all', /has no cluster shop; it has none$/, {}],
    ['no object', /clusters.json: shop must be an object; its fields are endpoints, ca/, { shop: 'db1:1' }],
    ['a misspelt field', /: shop has no field certificate; the fields are/, { shop: { certificate: 'a' } }],
    ['no endpoints', /: shop.endpoints must be an array of host:port$/, { shop: {} }],
    ['an empty list', /: shop.endpoints is invalid: .*at least one/, { shop: { endpoints: [] } }],
    ['a wrong port', /: shop.endpoints is invalid: "a:0" is not/, { shop: { endpoints: ['a:1', 'a:0'] } }],
    ['a number', /: shop.ca must be a non-empty string$/, { shop: { ...shop, ca: 1 } }],
    ['a key itself', /: shop.key must be the path of a file/, { shop: { ...shop, key } }],
    ['a user without a proof', /: shop.user requires the field cert/, { shop: { endpoints: ['a:1'], user: 'orders' } }],
    ['a proof that is not there', /: shop.cert cannot be read: ENOENT/, { shop: { ...shop, user: 'orders' } }],
  ])('is rejected: %s', async (_what, message, content) => {
    save(content);
    const failed = flagsOf('--cluster-name', 'shop');
    await expect(failed).rejects.toThrow(UsageError);
    await expect(failed).rejects.toThrow(message);
    await expect(failed).rejects.not.toThrow(/MIGH/);
  });

  test('is reported with an example if it is missing', async () => {
    await expect(flagsOf('--cluster-name', 'shop')).rejects.toThrow(/clusters.json does not exist: .*endpoints/);
  });

  test.skipIf(process.getuid?.() !== 0)('is rejected if another account owns it', async () => {
    save({ shop });
    chownSync(file, 1_234, 0);
    await expect(flagsOf('--cluster-name', 'shop')).rejects.toThrow(/belongs to another account/);
  });

  test.skipIf(process.getuid === undefined)('is rejected if other users can write to it', async () => {
    for (const mode of [0o664, 0o646]) {
      save({ shop }, mode);
      await expect(flagsOf('--cluster-name', 'shop')).rejects.toThrow(/writable by other users.* chmod go-w /);
    }
  });
});

test('a child command connects to the same cluster in the same way', async () => {
  save({ shop });
  process.env['KVORUM_CLUSTER_NAME'] = 'shop';
  const flags = (await flagsOf('--ca', 'ca.crt')) as ClientFlags;
  expect(connectionEnvVariables(flags)).toEqual({
    KVORUM_ENDPOINTS: 'db1:7401,wss://db2:7401',
    KVORUM_CA: join(process.cwd(), 'ca.crt'),
    KVORUM_CERT: '/me.crt',
    KVORUM_CERT_KEY: join(directory, 'me.key'),
    KVORUM_CLUSTER_NAME: undefined,
  });
});

test("a named cluster's server name reaches child commands", async () => {
  save({ shop: { ...shop, servername: 'db.example' } });
  const variables = connectionEnvVariables(await flagsOf('--cluster-name', 'shop'));
  expect(variables).toMatchObject({ KVORUM_SERVERNAME: 'db.example' });
});
