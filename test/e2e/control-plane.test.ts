// Runs the tests that come with examples/control-plane, and calls its routes on a real node. Only the long form lets
// `explore` finish its search.

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { isFullRun, iterations } from '../iterations.js';
import { testTimeoutMs, until } from '../waiting.js';
import { cleanUpAll, onCleanup, startProgram, startSingleNode, untilPrints } from './processes.js';

const cwd = fileURLToPath(new URL('../../examples/control-plane', import.meta.url));

afterAll(cleanUpAll);

// The whole search takes minutes of CPU time in one process, which shares the cores with the clusters of other tests.
const timeout = testTimeoutMs * iterations(4, 1);

test.each(['guarantees.test.js', 'explore.test.js'])('%s passes', { timeout }, async (file) => {
  const environment = { RUNS: isFullRun ? '' : '12' };
  const result = await startProgram(process.execPath, ['--test-reporter=tap', file], { cwd, environment }).result;
  expect(result.stdout).toMatch(/^# pass [1-9]\d*\n# fail 0$/m);
});

test('a tenant is created, sends an event, gets its webhook and is deleted', async () => {
  const { client, environment } = await startSingleNode();
  const received: unknown[] = [];
  const receiver = createServer((request, response) => {
    void json(request).then((message) => response.end(() => received.push(message)));
  });
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => void receiver.close());
  const webhookUrl = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;

  const server = startProgram(process.execPath, ['server.js', '0'], {
    cwd,
    environment: { ...environment, ADMIN_TOKEN: 'secret' },
  });
  await untilPrints(server, /listening on \S+\n/);
  const url = /listening on (\S+)/.exec(server.stdout())?.[1] ?? '';
  const send = (method: string, path: string, token: string, body?: unknown): Promise<Response> =>
    fetch(url + path, {
      method,
      headers: {
        authorization: `Bearer ${token}`,
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
      },
      body: body === undefined ? null : JSON.stringify(body),
    });
  const statusOf = async (...request: Parameters<typeof send>): Promise<number> => (await send(...request)).status;

  const acme = { name: 'Acme', webhookUrl, callsPerMinute: 3 };
  expect(await statusOf('PUT', '/admin/tenants/acme', 'wrong', acme)).toBe(401);
  expect(await statusOf('PUT', '/admin/tenants/a%2Fb', 'secret', acme)).toBe(400);
  expect(await statusOf('PUT', '/admin/tenants/acme', 'secret', acme)).toBe(200);
  const apiKey = await (await send('POST', '/admin/tenants/acme/keys', 'secret')).text();

  const statuses: number[] = [];
  for (const order of [7, 7, 8, 7]) statuses.push(await statusOf('PUT', '/events/e1', apiKey, { order }));
  expect(statuses).toEqual([202, 202, 409, 429]);
  await until(() => received.length > 0, 'the webhook');
  expect(received[0]).toEqual({ type: 'event', data: { order: 7 } });
  const listing = await send('GET', '/admin/tenants?search=AC', 'secret');
  expect(await listing.json()).toMatchObject({ count: 1, tenants: [{ id: 'acme', ...acme }] });

  expect(await statusOf('DELETE', '/admin/tenants/acme', 'secret')).toBe(200);
  expect(await statusOf('PUT', '/events/e2', apiKey, {})).toBe(401);
  const entries = await client.range().all();
  const left = entries.filter((entry) => /acme/i.test(entry.keyText + Buffer.from(entry.value).toString()));
  expect(left.map(({ keyText }) => keyText)).toEqual([]);

  server.child.kill('SIGTERM');
  expect(await server.result).toMatchObject({ code: 0 });
});
