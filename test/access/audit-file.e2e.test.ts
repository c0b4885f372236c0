// A real node with access control on: its metrics need a user, and its audit file holds no secret.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { untilMetricsExpire, waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';

afterAll(cleanUpAll);

async function optionsOf(audit: object) {
  const [port] = await freePorts(1);
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address: `127.0.0.1:${port}` }], audit }, 'test');
  return { nodeId: 'n1', cluster, dataDirectory: temporaryDirectory(), logLevel: 'silent' } as const;
}

test('a node does not start without its audit file', async () => {
  await expect(startServer(await optionsOf({ file: 'missing/audit.log' }))).rejects.toMatchObject({
    code: 'CONFIG',
    message: expect.stringContaining('cannot open the audit file') as unknown,
  });
});

test('metrics need a user, health checks do not, and the audit file records what happened', async () => {
  const options = await optionsOf({ level: 'denied', file: 'audit.log' });
  const server = await startServer({ ...options, audit: { level: 'writes' } });
  onCleanup(() => server.stop());
  const send = (path: string, token?: string, init: RequestInit = {}) =>
    fetch(`http://${server.address}${path}`, {
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      ...init,
    });
  const endpoints = [server.address];
  const setup = await connect({ endpoints, timeoutMs: waitTimeoutMs });
  await setup.access.putUser({ name: 'admin', roles: ['root'], password: 'secret-password' });
  await setup.access.putUser({ name: 'prometheus' });
  const { token: scraper } = await setup.access.createToken('prometheus');
  await setup.close();
  expect((await send('/metrics')).status).toBe(200);
  const login = await send('/v1/login', undefined, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ user: 'admin', password: 'secret-password' }),
  });
  const { token, id } = (await login.json()) as { token: string; id: string };
  const admin = await connect({ endpoints, token, timeoutMs: waitTimeoutMs });
  await admin.access.enable();
  await admin.close();

  const refused = await send('/metrics');
  expect([refused.status, refused.headers.get('www-authenticate')]).toEqual([401, 'Bearer']);
  expect((await send('/metrics', 'secret-guess')).status).toBe(401);
  await untilMetricsExpire();
  expect(await (await send('/metrics', scraper)).text()).toContain('kvorum_audit_records_lost_total 0');
  expect([(await send('/livez')).status, (await send('/readyz')).status]).toEqual([200, 200]);
  const put = { method: 'PUT', body: 'secret-value' };
  expect((await send('/v1/kv/a', token, put)).status).toBe(200);
  expect((await send('/v1/kv/a', scraper, put)).status).toBe(403);
  await server.stop();

  const text = readFileSync(join(options.dataDirectory, 'audit.log'), 'utf8');
  expect(text).not.toMatch(/secret-|kvt_/);
  const ranges = [{ right: 'write', key: 'a' }];
  const expected = [
    { operation: 'login', outcome: 'applied', user: 'admin', tokenId: id },
    { operation: 'changeAccess', user: 'admin', changes: [{ kind: 'enable' }] },
    { operation: 'metrics', outcome: 'denied', reason: 'user' },
    { operation: 'authenticate', outcome: 'denied', reason: 'token' },
    { operation: 'put', outcome: 'applied', user: 'admin', ranges, code: 'OK', revision: 1 },
    { operation: 'put', outcome: 'denied', user: 'prometheus', ranges, reason: 'right' },
  ];
  const records = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
  for (const record of expected) expect(records).toContainEqual(expect.objectContaining(record));
});
