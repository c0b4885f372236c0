// The HTTP API on real sockets, through programs that know nothing of kvorum: a client generated from the OpenAPI
// document, an EventSource, and Node's HTTPS client.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import SwaggerParser from '@apidevtools/swagger-parser';
import { EventSource } from 'eventsource';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ensureLocalCertificates } from '../../../src/cli/certificates/local.js';
import { parseClusterConfig, startServer, type RunningServer } from '../../../src/embedded/index.js';
import type { Json } from './formats.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { root } from '../../e2e/doc-examples.js';
import { cleanUpAll, onCleanup, startProgram, temporaryDirectory } from '../../e2e/processes.js';

async function startNodes(count: number, settings: object = {}): Promise<RunningServer[]> {
  const directory = temporaryDirectory();
  const members = (await freePorts(count)).map((port, at) => ({
    id: `n${at + 1}`,
    address: `127.0.0.1:${port}`,
  }));
  const cluster = parseClusterConfig({ members, ...settings }, 'the test');
  const start = async (nodeId: string): Promise<RunningServer> => {
    const server = await startServer({
      nodeId,
      cluster,
      dataDirectory: join(directory, nodeId),
      logLevel: 'silent',
    });
    onCleanup(() => server.stop());
    return server;
  };
  return Promise.all(members.map(({ id }) => start(id)));
}

let servers: RunningServer[];
const urlOf = (at: number): string => `http://${servers[at]?.address}`;

beforeAll(async () => {
  servers = await startNodes(3);
  for (const at of servers.keys()) await until(async () => (await fetch(`${urlOf(at)}/readyz`)).ok, 'a ready node');
});

afterAll(cleanUpAll);

/** Uses the generated client. The compiler checks it against the generated types. */
const generatedClientUser = `
  import * as api from './api.js';

  declare const process: { argv: string[] };
  api.defaults.baseUrl = process.argv[2];
  const key = 'generated/a b+c&/../é';
  const put = await api.putKey(key, new Blob(['Ada']), { ifNoneMatch: '*', idempotencyKey: 'first' });
  const conflict = await api.putKey(key, new Blob(['Bob']), { ifMatch: '"999"' });
  const value = await api.getKey(key);
  const range = await api.getRange({ prefix: 'generated/', limit: 5, reverse: true });
  const txn = await api.runTransaction({ compare: [{ key, version: { '>': 0 } }], success: [{ increment: 'n', by: 2 }] });
  const lease = await api.grantLease({ ttlMs: 600000 });
  if (put.status !== 200 || value.status !== 200 || range.status !== 200 || txn.status !== 200 || lease.status !== 200)
    throw new Error(JSON.stringify([put, value, range, txn, lease]));
  const changes = await api.getChanges({ key, after: 0 });
  const lock = await api.acquireLock({ name: 'lock', lease: lease.data.id });
  if (changes.status !== 200 || lock.status !== 200) throw new Error(JSON.stringify([changes, lock]));
  const others = [
    await api.keepLease(lease.data.id, {}),
    await api.releaseLock(lock.data.key, lock.data.token),
    await api.revokeLease(lease.data.id),
    await api.getStatus(),
  ];
  console.log(JSON.stringify([
    conflict.status,
    value.data,
    range.data.entries.map((entry) => entry.key === key),
    txn.data.results?.[0]?.entry?.value,
    changes.data.events[0]?.revision === put.data.revision,
    others.map(({ status }) => status),
  ]));
`;

test('the OpenAPI document is valid, and a client generated from it compiles and works', async () => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, 'openapi.json'), await (await fetch(`${urlOf(0)}/v1/openapi.json`)).text());
  expect(await SwaggerParser.validate(join(cwd, 'openapi.json'))).toMatchObject({ openapi: '3.1.0' });
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(join(root, 'node_modules/@oazapfts'), join(cwd, 'node_modules/@oazapfts'));
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
  writeFileSync(join(cwd, 'main.ts'), generatedClientUser);
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await startProgram(process.execPath, args, { cwd }).result;
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  await run(join(root, 'node_modules/oazapfts/dist/cli.js'), 'openapi.json', 'api.ts');
  const options = '--strict --skipLibCheck --target es2022 --module preserve'.split(' ');
  await run(join(root, 'node_modules/typescript/lib/tsc.js'), ...options, 'main.ts');
  expect(JSON.parse(await run('main.js', urlOf(1)))).toEqual([412, 'Ada', [true], '2', true, [200, 200, 200, 200]]);
});

test('with TLS the certificate is the identity, and a caller without one is refused', async () => {
  const directory = temporaryDirectory();
  const { config, client } = ensureLocalCertificates(directory, ['n1']);
  const [server] = await startNodes(1, { ...config, tls: { folder: join(directory, 'certs') } });
  const whoami = (options: RequestOptions): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      get(`https://${server?.address}/v1/whoami`, { ...options, agent: false }, resolve).on('error', reject);
    });
  const [ca, cert, key] = [client.ca, client.cert, client.key].map((path) => readFileSync(path));
  expect(await json(await whoami({ ca, cert, key }))).toMatchObject({
    principal: expect.stringContaining('/user/'),
  });
  expect((await whoami({ ca })).resume().statusCode).toBe(403);
});

test('http.enabled turns the API off, and nothing else', async () => {
  const [server] = await startNodes(1, { http: { enabled: false } });
  expect((await fetch(`http://${server?.address}/v1/whoami`)).status).toBe(404);
  expect((await fetch(`http://${server?.address}/livez`)).status).toBe(200);
});

test('HEAD has no body and opens no stream, and an oversized value gets its 413', async () => {
  await fetch(`${urlOf(0)}/v1/kv/head`, { method: 'PUT', body: 'Ada' });
  const head = await fetch(`${urlOf(0)}/v1/kv/head`, { method: 'HEAD' });
  expect([head.headers.get('content-length'), await head.text()]).toEqual(['3', '']);
  expect(await (await fetch(`${urlOf(0)}/v1/watch`, { method: 'HEAD' })).text()).toBe('');
  const large = await fetch(`${urlOf(0)}/v1/kv/head`, { method: 'PUT', body: new Uint8Array(3_000_000) });
  expect(await large.json()).toMatchObject({ status: 413, code: 'TOO_LARGE', outcome: 'none' });
});

test('an EventSource sees every event once when its node stops and it reconnects to another', async () => {
  let connections = 0;
  const source = new EventSource(`${urlOf(0)}/v1/watch?prefix=events/&after=0`, {
    fetch: (url, init) => fetch(String(url).replace(urlOf(0), urlOf(connections++ === 0 ? 0 : 1)), init),
  });
  onCleanup(() => source.close());
  const seen: unknown[] = [];
  source.addEventListener('changes', ({ data }) => {
    seen.push(...(JSON.parse(data as string) as Json).events.map(({ key }) => key));
  });
  const keys = Array.from({ length: 20 }, (_, at) => `events/${at}`);
  for (const [at, key] of keys.entries()) {
    if (at === 10) {
      await until(() => seen.length > 0, 'the first event');
      await servers[0]?.stop();
    }
    const init = { method: 'PUT', body: 'v', headers: { 'idempotency-key': key } };
    await until(async () => (await fetch(`${urlOf(2)}/v1/kv/${key}`, init)).ok, 'the write');
  }
  await until(
    () => seen.length >= keys.length,
    'all events',
    () => seen,
  );
  expect([seen, connections > 1]).toEqual([keys, true]);
});
