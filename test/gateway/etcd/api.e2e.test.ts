// The etcd API of nodes in this process: a real gRPC client, the JSON gateway, TLS and the `etcd` settings.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { Etcd3, type IOptions } from 'etcd3';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureLocalCertificates } from '../../../src/cli/certificates/local.js';
import { connect } from '../../../src/client/index.js';
import { parseClusterConfig, startServer, type RunningServer } from '../../../src/embedded/index.js';
import { JwtIssuer } from '../../access/jwt-issuer.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../../e2e/processes.js';

let node: RunningServer;
let secondPort: number;

async function startOne(settings: object): Promise<RunningServer> {
  const [port] = await freePorts(1);
  const cluster = parseClusterConfig({ ...settings, members: [{ id: 'n1', address: `127.0.0.1:${port}` }] }, 'test');
  const server = await startServer({
    nodeId: 'n1',
    cluster,
    dataDirectory: temporaryDirectory(),
    logLevel: 'error',
  });
  onCleanup(() => server.stop());
  await until(() => server.status().role === 'leader', 'a leader');
  return server;
}

function clientOf(hosts: string, options: Partial<IOptions> = {}): Etcd3 {
  const client = new Etcd3({
    hosts,
    grpcOptions: { 'grpc.max_receive_message_length': -1, 'grpc.enable_http_proxy': 0 },
    ...options,
  });
  onCleanup(() => client.close());
  return client;
}

const post = (path: string, body: unknown, headers = {}, { address } = node) =>
  fetch(`http://${address}${path}`, {
    method: 'POST',
    body: typeof body === 'string' ? body : JSON.stringify(body),
    headers,
  });
const reply = async (response: Promise<Response>) =>
  [(await response).status, await (await response).json()] as [number, unknown];
const linesOf = async (response: Response) =>
  (await response.text())
    .trimEnd()
    .split('\n')
    .map((line): unknown => JSON.parse(line));

beforeAll(async () => {
  [secondPort = 0] = await freePorts(1);
  node = await startOne({ etcd: { listen: `:${secondPort}`, txnOpsMax: 2 } });
});
afterAll(cleanUpAll);

describe('gRPC', () => {
  test('an etcd client and a native client share keys, revisions and leases, also at the second address', async () => {
    const etcd = clientOf(`127.0.0.1:${secondPort}`);
    const kv = await connect({ endpoints: [node.address] });
    onCleanup(() => kv.close());
    const watcher = await etcd.watch().key('shared').create();
    const [[seen], { revision }] = await Promise.all([once(watcher, 'put'), kv.put('shared', 'native')]);
    expect(seen).toMatchObject({ mod_revision: String(revision), value: Buffer.from('native') });
    await watcher.cancel();
    const lease = etcd.lease(600, { autoKeepAlive: false });
    await lease.put('shared').value('etcd');
    expect(Number((await lease.keepaliveOnce()).TTL)).toBeGreaterThan(500);
    await lease.revoke();
    expect(await kv.get('shared')).toBeUndefined();
  });

  test('a range of several MiB arrives whole', async () => {
    const etcd = clientOf(node.address);
    for (const key of 'abcde') await etcd.put(`large/${key}`).value(Buffer.alloc(1_200_000, key));
    const { kvs } = await etcd.getAll().prefix('large/').exec();
    expect(kvs.map(({ value }) => `${value.length}${value.toString('latin1', value.length - 1)}`)).toEqual(
      [...'abcde'].map((key) => `1200000${key}`),
    );
  });

  test('with TLS it needs a client certificate, and a client that offers both protocols gets HTTP/1.1', async () => {
    const directory = temporaryDirectory();
    const { config, client } = ensureLocalCertificates(directory, ['n1']);
    const { address } = await startOne({ ...config, tls: { folder: join(directory, 'certs') } });
    const [ca, cert, key] = [readFileSync(client.ca), readFileSync(client.cert), readFileSync(client.key)];
    const hosts = `https://${address.replace('127.0.0.1', 'localhost')}`;
    const etcd = clientOf(hosts, { credentials: { rootCertificate: ca, certChain: cert, privateKey: key } });
    await etcd.put('a').value('1');
    await expect(
      clientOf(hosts, { credentials: { rootCertificate: ca } })
        .put('a')
        .value('2')
        .exec(),
    ).rejects.toThrow();
    expect(await etcd.get('a').string()).toBe('1');
    const socket = connectTls({
      host: '127.0.0.1',
      port: Number(address.split(':')[1]),
      ca,
      cert,
      key,
      ALPNProtocols: ['h2', 'http/1.1'],
    });
    onCleanup(() => socket.destroy());
    await once(socket, 'secureConnect');
    expect(socket.alpnProtocol).toBe('http/1.1');
  });
});

describe('JSON gateway', () => {
  test('pages, prefixes and errors', async () => {
    expect(await reply(fetch(`http://${node.address}/version`))).toEqual([
      200,
      { etcdserver: '3.5.30', etcdcluster: '3.5.0' },
    ]);
    expect(await reply(fetch(`http://${node.address}/health`))).toEqual([200, { health: 'true', reason: '' }]);
    expect(await reply(post('/v3alpha/kv/put', { key: btoa('json'), value: btoa('1') }))).toMatchObject([200, {}]);
    expect(await reply(post('/v3beta/kv/range', { key: btoa('json') }))).toMatchObject([
      200,
      { count: '1', kvs: [{ value: btoa('1') }] },
    ]);
    const error = (code: number, message: string) => ({ error: message, code, message });
    const range = { request_range: { key: 'YQ==' } };
    expect(await reply(post('/v3/kv/put', ''))).toEqual([400, error(3, 'etcdserver: key is not provided')]);
    expect(await reply(post('/v3/kv/lease/revoke', { ID: 5 }))).toEqual([
      404,
      error(5, 'etcdserver: requested lease not found'),
    ]);
    expect(await reply(post('/v3/kv/txn', { success: [range, range, range] }))).toEqual([
      400,
      error(3, 'etcdserver: too many operations in txn request'),
    ]);
    for (const length of [2_200_000, 3_200_000]) {
      expect(await reply(post('/v3/kv/range', { key: 'A'.repeat(length) }))).toEqual([
        400,
        error(3, 'etcdserver: request is too large'),
      ]);
    }
    expect((await post('/v3/kv/put', '{}{}')).status).toBe(400);
    expect((await post('/v3/none', {})).status).toBe(404);
    expect((await fetch(`http://${node.address}/v3/kv/range`)).status).toBe(501);
  });

  test('a large range arrives whole, as often as it is requested', async () => {
    const values = ['a', 'b', 'c', 'd'].map((letter) => btoa(letter.repeat(600_000)));
    for (const [at, value] of values.entries()) await post('/v3/kv/put', { key: btoa(`whole/${at}`), value });
    for (let round = 0; round < 2; round++) {
      const response = await post('/v3/kv/range', { key: btoa('whole/'), range_end: btoa('whole0') });
      const { kvs, count } = (await response.json()) as { kvs: { value: string }[]; count: string };
      expect([count, kvs.map(({ value }, at) => value === values[at])]).toEqual(['4', [true, true, true, true]]);
    }
  });

  test('a web page cannot write', async () => {
    expect((await post('/v3/kv/put', { key: btoa('page') }, { origin: 'https://example.com' })).status).toBe(403);
    expect(await (await post('/v3/kv/range', { key: btoa('page') })).json()).not.toHaveProperty('kvs');
  });

  test('a watch response ends with its last watch, and with an error when the node stops', async () => {
    const server = await startOne({});
    for (const value of ['', 'MQ==']) await post('/v3/kv/put', { key: 'YQ==', value }, {}, server);
    await post('/v3/kv/compaction', { revision: 3 }, {}, server);
    const watch = (start_revision: number) =>
      post('/v3/watch', { create_request: { key: 'YQ==', start_revision } }, {}, server);
    expect(await linesOf(await watch(2))).toMatchObject([
      { result: { created: true } },
      { result: { canceled: true, compact_revision: '3' } },
    ]);
    const open = await watch(0);
    await server.stop();
    expect(await linesOf(open)).toMatchObject([
      { result: { created: true } },
      { error: { grpc_code: 14, code: 14, http_code: 503, message: 'etcdserver: server stopped' } },
    ]);
  });
});

describe('settings', () => {
  test('etcd.enabled: false turns the API off', async () => {
    const server = await startOne({ etcd: { enabled: false } });
    expect((await post('/v3/kv/range', { key: 'YQ==' }, {}, server)).status).toBe(404);
    await expect(clientOf(server.address).get('a').exec()).rejects.toThrow();
  });

  test('a node without JWT settings says that it accepts no JWTs', async () => {
    const token = new JwtIssuer('key').issue();
    const message = expect.stringContaining('this node accepts no JWTs') as unknown;
    const response = fetch(`http://${node.address}/v1/kv/a`, { headers: { authorization: `Bearer ${token}` } });
    expect(await reply(response)).toMatchObject([401, { detail: message }]);
    await expect(connect({ endpoints: [node.address], token })).rejects.toMatchObject({ code: 'DENIED', message });
  });

  test.each([
    [{ listen: '2379' }, 'etcd.listen must be host:port or :port'],
    [{ listen: '0.0.0.0:2379' }, '0.0.0.0:2379 can be reached from other machines'],
    [{ txnOpsMax: 0 }, 'etcd.txnOpsMax must be a whole number from 1 to 4,000'],
    [{ progress: 1 }, 'the fields are enabled, listen, advertise, metrics, txnOpsMax, progressMs, jsonHeartbeat'],
    [{ advertise: '2379' }, 'etcd.advertise must be host:port or :port'],
    [{ advertise: '0.0.0.0:2379' }, 'etcd.advertise must be an address that clients can dial'],
    [{ advertise: { n1: 'bücher:2379' } }, 'etcd.advertise.n1 must be at most 255 ASCII characters'],
  ])('%j is rejected', async (etcd, message) => {
    await expect(startOne({ etcd })).rejects.toThrow(message);
  });
});
