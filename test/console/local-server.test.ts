// The guards of the local console server: browser rules, the one-time secret, and sending a write only once.

import { once } from 'node:events';
import { createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import {
  startLocalConsole,
  type LocalConsole,
  type LocalConsoleOptions,
} from '../../src/gateway/console/local-server.js';

const cleanups: (() => unknown)[] = [];
afterEach(() => cleanups.splice(0).forEach((cleanup) => cleanup()));

const json = { 'content-type': 'application/json' };

async function start(options: Partial<LocalConsoleOptions>): Promise<LocalConsole> {
  const server = await startLocalConsole({ port: 0, addresses: () => [], ...options });
  cleanups.push(() => server.close());
  return server;
}

/** Stands in for a node. It records its requests, and drops the connection of each write. */
async function startNode(received: IncomingMessage[]): Promise<string> {
  const node = createServer((incoming, response) => {
    received.push(incoming);
    if (incoming.method === 'GET') response.end('{}');
    else incoming.socket.destroy();
  });
  await once(node.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => node.close());
  return `127.0.0.1:${(node.address() as AddressInfo).port}`;
}

async function send(
  { origin }: LocalConsole,
  line: string,
  headers: Record<string, string> = {},
  body = '',
): Promise<{ status: number; text: string }> {
  const [method = '', path = ''] = line.split(' ');
  const sent = request(origin + path, { method, headers, agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return { status: response.statusCode ?? 0, text: Buffer.concat(await response.toArray()).toString() };
}

test('the fault controls obey the browser rules', async () => {
  const injected: string[] = [];
  const controls = {
    nodeIds: ['n1'],
    state: () => ({}),
    inject: (fault: string) => void injected.push(fault),
  };
  const server = await start({ controls, origins: ['http://127.0.0.1:7401'] });
  const statusOf = async (headers: Record<string, string>, body = '{"fault":"kill","node":"n1"}'): Promise<number> =>
    (await send(server, 'POST /console/dev', headers, body)).status;
  expect(await statusOf({ ...json, host: 'rebound.example' })).toBe(421);
  expect(await statusOf({ ...json, origin: 'http://127.0.0.1:8080' })).toBe(403);
  expect(await statusOf({ ...json, 'sec-fetch-site': 'cross-site' })).toBe(403);
  expect(await statusOf({ 'content-type': 'text/plain' })).toBe(415);
  for (const body of ['', 'null', '{"fault":"kill","node":"n9"}', '{"fault":"burn","node":"n1"}'])
    expect(await statusOf(json, body)).toBe(400);
  expect(injected).toEqual([]);
  expect(await statusOf({ ...json, origin: 'http://127.0.0.1:7401' })).toBe(200);
  expect(injected).toEqual(['kill']);
  expect((await send(await start({}), 'POST /console/dev', json, '{}')).status).toBe(404);
});

test('credentials are lent only to a session, and a secret opens one session', async () => {
  const received: IncomingMessage[] = [];
  const address = await startNode(received);
  const urls: string[] = [];
  const server = await start({
    addresses: () => [address],
    token: 'lent',
    onNewLoginUrl: (url) => urls.push(url),
  });
  const [, secret = ''] = server.url().split('#secret=');
  const exchange = (given: string) => send(server, 'POST /console/session', json, JSON.stringify({ secret: given }));
  for (const headers of [{}, { 'kvorum-console-session': secret }])
    expect((await send(server, 'GET /v1/status', headers)).status).toBe(403);
  expect((await exchange('wrong')).status).toBe(403);
  const { session } = JSON.parse((await exchange(secret)).text) as { session: string };
  expect((await exchange(secret)).status).toBe(403);
  expect(urls).toEqual([server.url()]);
  const headers = { 'kvorum-console-session': session, cookie: 'a=b' };
  expect((await send(server, 'GET /v1/status', headers)).status).toBe(200);
  expect(received.map((one) => one.headers)).toEqual([
    { host: address, authorization: 'Bearer lent', connection: 'close' },
  ]);
});

test('a write whose connection breaks is not sent to another node', async () => {
  const received: IncomingMessage[] = [];
  const addresses = [await startNode(received), await startNode(received)];
  const server = await start({ addresses: () => addresses });
  const { status, text } = await send(server, 'PUT /v1/kv?key=a', {}, 'value');
  expect([status, JSON.parse(text)]).toMatchObject([504, { outcome: 'unknown' }]);
  expect(received).toHaveLength(1);
  await send(server, 'GET /v1/status');
  expect(received.map(({ headers }) => headers.host)).toEqual(addresses);
});
