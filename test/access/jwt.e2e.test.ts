// JWTs over real sockets, in all three protocols: refusals, expiry, key rotation and token files.

import { readFileSync } from 'node:fs';
import { connect as connectHttp2, type ClientHttp2Stream } from 'node:http2';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { connect, type KvorumClient } from '../../src/client/index.js';
import type { RunningServer } from '../../src/embedded/index.js';
import { systemClock } from '../../src/server/platform.js';
import { JwtIssuer, jwtSettings, replaceFile, writeJwks } from './jwt-issuer.js';
import { codeOf } from './world.js';
import { until } from '../waiting.js';
import { adminToken, initialAccess, planNodes, type Nodes } from '../e2e/closed-nodes.js';
import { cleanUpAll, onCleanup, runCommand, temporaryDirectory } from '../e2e/processes.js';

const issuer = new JwtIssuer('first');
let nodes: Nodes;
let servers: RunningServer[];
let admin: KvorumClient;
let jwks: string;
let auditFile: string;
let tokenFile: string;

beforeAll(async () => {
  const directory = temporaryDirectory();
  [jwks, auditFile, tokenFile] = [join(directory, 'jwks.json'), join(directory, 'audit'), join(directory, 'token')];
  writeJwks(jwks, issuer);
  nodes = await planNodes(2, { jwt: { ...jwtSettings, jwks }, audit: { file: auditFile } });
  servers = [await nodes.start(0, { initialAccess }), await nodes.start(1, { initialAccess })];
  admin = await nodes.connect({ token: adminToken });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(cleanUpAll);

const follower = (): Promise<string> =>
  until(() => servers.find((server) => server.status().role === 'follower')?.address, 'a follower');

/** Moves the nodes' wall clocks ahead, so that no test waits for a token to expire. */
function skipHours(hours: number): void {
  vi.spyOn(systemClock, 'wallMs').mockImplementation(() => Date.now() + hours * 3_600_000);
}

const expiryAfter = (hours: number): object => ({ exp: Date.now() / 1_000 + hours * 3_600 });

/** Writes the key through a follower with each protocol, and returns the outcomes. */
async function putEverywhere(token: string, key = 'orders/1'): Promise<unknown[]> {
  const address = await follower();
  const headers = { authorization: `Bearer ${token}` };
  const body = JSON.stringify({ key: btoa(key) });
  return Promise.all([
    codeOf(nodes.connect({ token, endpoints: [address], endpointsOnly: true }).then((kv) => kv.put(key, 'x'))),
    fetch(`http://${address}/v1/kv/${key}`, { method: 'PUT', headers, body: 'x' }).then(
      ({ ok, status }) => ok || status,
    ),
    fetch(`http://${address}/v3/kv/put`, { method: 'POST', headers, body }).then(({ ok, status }) => ok || status),
    grpcPut(address, token, key),
  ]);
}

/** Opens a gRPC call. `status` resolves with its code. */
function openCall(
  address: string,
  method: string,
  token: string,
): { stream: ClientHttp2Stream; status: Promise<number> } {
  const session = connectHttp2(`http://${address}`).on('error', () => undefined);
  onCleanup(() => session.destroy());
  const headers = { ':method': 'POST', ':path': `/etcdserverpb.${method}`, 'content-type': 'application/grpc', token };
  const stream = session
    .request(headers)
    .on('error', () => undefined)
    .resume();
  const status = new Promise<number>((resolve) => {
    for (const event of ['response', 'trailers'])
      stream.on(
        event,
        ({ 'grpc-status': code }: Record<string, string | undefined>) => code !== undefined && resolve(Number(code)),
      );
  });
  return { stream, status };
}

const grpcFrame = (...bytes: number[]): Buffer => Buffer.of(0, 0, 0, 0, bytes.length, ...bytes);

function grpcPut(address: string, token: string, key: string): Promise<number> {
  const { stream, status } = openCall(address, 'KV/Put', token);
  stream.end(grpcFrame(0x0a, key.length, ...Buffer.from(key)));
  return status;
}

const accepted = ['OK', true, true, 0];
const unauthenticated = ['DENIED', 401, 401, 16];

test('a JWT has the rights of its user, in every protocol', async () => {
  const token = issuer.issue({ exp: 4_000_000_000 });
  expect(await putEverywhere(token)).toEqual(accepted);
  expect(await putEverywhere(token, 'billing/1')).toEqual(['DENIED', 403, 403, 7]);
  const { user, expiresMs, tokenId = '' } = await (await nodes.connect({ token })).access.whoami();
  expect([user, expiresMs]).toEqual(['orders', 4_000_000_000_000]);
  await until(
    () => new RegExp(`"operation":"login".*"tokenId":"${tokenId}"`).test(readFileSync(auditFile, 'utf8')),
    'the audited login',
  );
});

test('a bad JWT is audited and never becomes another identity', async () => {
  const tokens = [issuer.issue({ aud: 'other' }), issuer.issue({ padding: 'x'.repeat(8_192) })];
  await admin.access.putUser({ name: 'anonymous', roles: ['orders'] });
  for (const token of tokens) expect(await putEverywhere(token)).toEqual(unauthenticated);
  await admin.access.removeUser('anonymous');
  await admin.access.disable();
  await until(async () => (await fetch(`http://${await follower()}/metrics`)).ok, 'the follower to be open');
  for (const token of tokens) expect(await putEverywhere(token)).toEqual(unauthenticated);
  await admin.access.enable();
  const audit = (): string => readFileSync(auditFile, 'utf8');
  await until(() => audit().includes('its audience') && audit().includes('the limit is 8192'), 'the audited refusals');
  for (const token of tokens) expect(audit()).not.toContain(token.slice(-40));
});

test('the streams of a JWT end when it expires, also on a follower', async () => {
  const [token, address] = [issuer.issue(), await follower()];
  const headers = { authorization: `Bearer ${token}` };
  const granted = await fetch(`http://${address}/v3/lease/grant`, {
    method: 'POST',
    headers,
    body: '{"ID": 7, "TTL": 600}',
  });
  expect(granted.status).toBe(200);
  const keepAlive = openCall(address, 'Lease/LeaseKeepAlive', token);
  await new Promise((resolve) => keepAlive.stream.once('data', resolve).write(grpcFrame(0x08, 7)));
  const events = await fetch(`http://${address}/v1/watch?prefix=orders/`, { headers });
  expect(events.status).toBe(200);
  skipHours(2);
  const renewal = new Promise((resolve) =>
    keepAlive.stream.once('data', () => resolve('renewed')).write(grpcFrame(0x08, 7)),
  );
  expect([7, 16]).toContain(await Promise.race([keepAlive.status, renewal]));
  await events.text();
  expect(await putEverywhere(token)).toEqual(unauthenticated);
});

test('a token file keeps locks and watches through expiry, a late renewal and key rotation', async () => {
  replaceFile(tokenFile, `${issuer.issue()}\n`);
  const kv = await nodes.connect({ tokenFile });
  const lock = await kv.lock('orders/lock', { ttlMs: 600_000 });
  const watch = kv
    .watch({ key: 'orders/seen', startAfter: (await kv.put('orders/seen', '')).revision })
    [Symbol.asyncIterator]();
  const expectWorking = async (value: string): Promise<void> => {
    await until(async () => (await codeOf(kv.put('orders/seen', value, { guard: lock }))) === 'OK', value);
    expect((await watch.next()).value).toMatchObject({
      events: [{ entry: { value: new TextEncoder().encode(value) } }],
    });
  };

  replaceFile(tokenFile, issuer.issue(expiryAfter(3)));
  skipHours(2);
  await kv.put('orders/other', 'no call fails', { guard: lock });
  await expectWorking('renewed in time');

  skipHours(4);
  // By now the watch has tried to resume as well.
  for (let attempt = 0; attempt < 3; attempt++) expect(await codeOf(kv.get('orders/seen'))).toBe('DENIED');
  replaceFile(tokenFile, issuer.issue(expiryAfter(5)));
  await expectWorking('renewed late');

  const successor = new JwtIssuer('second');
  const before = (await kv.access.whoami()).tokenId;
  replaceFile(tokenFile, successor.issue(expiryAfter(5)));
  writeJwks(jwks, successor);
  await until(async () => (await kv.access.whoami()).tokenId !== before, 'the login with the new key');
  await expectWorking('rotated');
  expect(lock.isHeld).toBe(true);
});

test('connect reads KVORUM_TOKEN_FILE, and fails at once for an unusable file', async () => {
  replaceFile(tokenFile, adminToken);
  vi.stubEnv('KVORUM_ENDPOINTS', nodes.endpoints.join()).stubEnv('KVORUM_TOKEN_FILE', tokenFile);
  vi.stubEnv('KVORUM_TOKEN', adminToken);
  await expect(connect()).rejects.toThrow('KVORUM_TOKEN and KVORUM_TOKEN_FILE are both set');
  vi.stubEnv('KVORUM_TOKEN', '');
  const kv = await nodes.connect({ endpoints: undefined }).finally(() => vi.unstubAllEnvs());
  expect((await kv.access.whoami()).user).toBe('admin');
  const { endpoints } = nodes;
  await expect(connect({ endpoints, tokenFile, token: adminToken })).rejects.toThrow('not both');
  await expect(connect({ endpoints, tokenFile: adminToken })).rejects.toThrow('must be a path, not a token');
  await expect(connect({ endpoints, tokenFile: `${tokenFile}.missing` })).rejects.toMatchObject({ code: 'CONFIG' });
  await expect(connect({ endpoints, tokenFile: jwks })).rejects.toThrow('it must hold a kvorum token');
});

test('access logout reports that a JWT cannot be revoked', async () => {
  replaceFile(tokenFile, issuer.issue(expiryAfter(5)));
  const environment = { KVORUM_ENDPOINTS: nodes.endpoints.join(), KVORUM_TOKEN_FILE: tokenFile };
  const { code, stderr } = await runCommand(['access', 'logout'], { environment });
  expect([code, stderr]).toEqual([2, expect.stringContaining('a JWT cannot be revoked')]);
});
