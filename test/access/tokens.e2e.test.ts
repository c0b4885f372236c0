// Tokens and certificates over real sockets: the upgrade header, token functions, and a login.

import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ensureLocalCertificates } from '../../src/cli/certificates/local.js';
import { connect, type ConnectOptions, type KvorumClient } from '../../src/client/index.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { ChangingCluster } from '../e2e/changing-cluster.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';

async function startNode(isSecure: boolean): Promise<ConnectOptions> {
  const directory = temporaryDirectory();
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const { config, client } = ensureLocalCertificates(directory, ['n1']);
  const security = isSecure ? { ...config, tls: { folder: join(directory, 'certs') } } : {};
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address }], ...security }, 'the test');
  const server = await startServer({
    nodeId: 'n1',
    cluster,
    dataDirectory: join(directory, 'n1'),
    logLevel: 'silent',
  });
  onCleanup(() => server.stop());
  return { endpoints: [address], timeoutMs: waitTimeoutMs, ...(isSecure ? { tls: client } : {}) };
}

async function open(options: ConnectOptions): Promise<KvorumClient> {
  const kv = await connect(options);
  onCleanup(() => kv.close());
  return kv;
}

let plain: ConnectOptions;
let admin: KvorumClient;

beforeAll(async () => {
  plain = await startNode(false);
  const { access } = await open(plain);
  await access.putRole({ name: 'a', grants: [{ prefix: 'a/', read: true, write: true }] });
  await access.putUser({ name: 'ada', roles: ['a'], password: 'secret' });
  await access.putUser({ name: 'admin', roles: ['root'] });
  admin = await open({ ...plain, token: `${(await access.createToken('admin')).token}\n` });
  await admin.access.enable();
});
afterAll(cleanUpAll);

test('connect needs a user, and no error repeats the token', async () => {
  await expect(connect(plain)).rejects.toMatchObject({ code: 'DENIED' });
  const secret = 'f'.repeat(64);
  for (const [token, code] of [
    [`kvt_${'0'.repeat(16)}_${secret}`, 'DENIED'],
    [secret, 'INVALID_ARGUMENT'],
  ]) {
    await expect(connect({ ...plain, token })).rejects.toMatchObject({
      code,
      message: expect.not.stringContaining(secret) as string,
    });
  }
});

test('a client with a token function continues its watch with a fresh login', async () => {
  const guest = await open({ ...plain, lazy: true });
  const ids: string[] = [];
  const token = async (): Promise<string> => {
    const login = await guest.access.login('ada', 'secret');
    ids.push(login.id);
    return login.token;
  };
  const ada = await open({ ...plain, token });
  await using watch = ada.watch({ prefix: 'a/' });
  await watch.started;
  await admin.access.revokeToken((await ada.access.whoami()).tokenId ?? '');
  await admin.put('a/1', '');
  expect((await watch.next()).value).toMatchObject({ events: [{ keyText: 'a/1' }] });
  await until(() => ids.length > 1, 'a second login');
  await ada.put('a/2', '');
});

test("a token wins over a certificate, and shares the leases of its user's certificate", async () => {
  const secure = await startNode(true);
  const me = await open(secure);
  const lease = await me.grantLease({ ttlMs: 600_000 });
  await me.access.replace({ users: [{ name: 'me', roles: ['root'] }, { name: 'ada' }], roles: [] });
  await me.access.enable();
  const byToken = async (user: string) => open({ ...secure, token: (await me.access.createToken(user)).token });
  await (await byToken('me')).put('a', '1', { lease });
  await expect((await byToken('ada')).get('a')).rejects.toThrow('the user "ada" lacks read access');
  const bad = `kvt_${'0'.repeat(16)}_${'0'.repeat(64)}`;
  await expect(connect({ ...secure, token: bad })).rejects.toMatchObject({ code: 'DENIED' });
});

test('a node joins a cluster that has access control on, and enforces its table', async () => {
  const cluster = await ChangingCluster.begin(2);
  const options = { endpoints: cluster.endpoints, timeoutMs: waitTimeoutMs };
  const { access } = await open(options);
  await access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await access.createToken('admin');
  const root = await open({ ...options, token });
  await root.access.enable();
  await cluster.join('n2');
  const { address } = await until(async () => (await root.members.list()).find(({ id }) => id === 'n2'), 'n2 to join');
  const viaNewNode = { ...options, endpoints: [address], endpointsOnly: true };
  await (await open({ ...viaNewNode, token })).put('a', '1');
  await expect(connect(viaNewNode)).rejects.toMatchObject({ code: 'DENIED' });
});
