// Access control over the HTTP API, without sockets: the rights of every route, tokens, logins and the table.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import type { KvorumClient } from '../../src/client/index.js';
import { routes } from '../../src/gateway/http/routes/index.js';
import { Fatal, task } from '../../src/kit/index.js';
// The routes load this module on first use. Loading it here keeps virtual time from passing while they do.
import '../../src/kit/internal.js';
import { HttpCaller, type Options, type Response } from '../gateway/http/caller.js';

const users = ['idle', 'reader', 'writer', 'editor', 'admin'] as const;
type User = (typeof users)[number];

let http: HttpCaller;
let admin: KvorumClient;
const tokens = new Map<User, string>();

const bearer = (token = '', headers = {}): Options => ({
  headers: { authorization: `Bearer ${token}`, ...headers },
});
const as = (user: User, headers = {}): Options => bearer(tokens.get(user), headers);
const certificate = (name: string): Options => ({ identity: { cluster: 'kvorum', kind: 'user', name } });

function send(request: string, options: Options): Promise<Response> {
  const [method = '', target = '', body] = request.split(' ');
  const headers = { 'content-type': 'application/json', ...options.headers };
  return http.send(method, target, { ...options, headers, ...(body === undefined ? {} : { body }) });
}

beforeAll(async () => {
  http = await HttpCaller.start();
  const { access } = http.cluster.client({ name: 'setup' });
  await access.replace({
    roles: [
      { name: 'reader', grants: [{ prefix: 'a/', read: true }] },
      { name: 'writer', grants: [{ prefix: 'a/', write: true }] },
    ],
    users: [
      { name: 'idle' },
      { name: 'reader', roles: ['reader'] },
      { name: 'writer', roles: ['writer'] },
      { name: 'editor', roles: ['reader', 'writer'] },
      { name: 'admin', roles: ['root'] },
    ],
  });
  for (const user of users) tokens.set(user, (await access.createToken(user)).token);
  admin = http.cluster.client({ name: 'admin', token: tokens.get('admin') ?? '' });
  await admin.access.enable();
  await http.cluster.advance(200);
});
afterAll(() => http.close());

test('a service name in Host is accepted only with a valid token, or for a login that no page sends', async () => {
  const host = 'kvorum.default.svc:7401';
  const origin = `http://${host}`;
  expect((await http.get('/whoami', as('idle', { host }))).status).toBe(200);
  expect((await http.get('/whoami', bearer('wrong', { host }))).status).toBe(401);
  for (const authorization of [undefined, 'Basic YTpi'])
    expect((await http.get('/whoami', { headers: { host, authorization } })).status).toBe(421);
  const login = { user: 'idle', password: 'wrong' };
  expect((await http.post('/login', login, { headers: { host } })).status).toBe(401);
  expect((await http.post('/login', login, bearer('wrong', { host, origin }))).status).toBe(421);
});

test("a lock's shared scan shows nothing to a user who may read only its own key", async () => {
  await admin.access.putRole({ name: 'narrow', grants: [{ prefix: 'narrow/1', read: true, write: true }] });
  await admin.access.putUser({ name: 'narrow', roles: ['narrow'] });
  const lock = await admin.lock('narrow');
  const request = () => http.post('/locks', { name: 'narrow', lease: 1, waitMs: 0 }, certificate('narrow'));
  for (const { status } of await Promise.all([request(), request(), request()])) expect(status).toBe(403);
  await lock.release();
  await admin.access.removeUser('narrow');
  await admin.access.removeRole('narrow');
});

const readers: User[] = ['reader', 'editor', 'admin'];
const writers: User[] = ['writer', 'editor', 'admin'];
const editors: User[] = ['editor', 'admin'];

/** A route, a request to it, the users that may send it, and the status that they get. */
const table: readonly (readonly [string, string, readonly User[], number])[] = [
  ['PUT /v1/kv/{key}', 'PUT /kv/a/1 v', writers, 200],
  ['PUT /v1/kv', 'PUT /kv?key=b/1 v', ['admin'], 200],
  ['GET /v1/kv/{key}', 'GET /kv/a/1', readers, 200],
  ['GET /v1/kv', 'GET /kv?key=a/absent', readers, 404],
  ['DELETE /v1/kv/{key}', 'DELETE /kv/a/2', writers, 200],
  ['DELETE /v1/kv', 'DELETE /kv?key=b/1', ['admin'], 200],
  ['PUT /v1/ttl', 'PUT /ttl?key=a/1&ttlMs=600000', editors, 200],
  ['GET /v1/ttl', 'GET /ttl?key=a/1', readers, 200],
  ['DELETE /v1/ttl', 'DELETE /ttl?key=a/1', editors, 200],
  ['POST /v1/txn', 'POST /txn {"success":[{"increment":"a/n"}]}', editors, 200],
  ['POST /v1/txn', 'POST /txn {"failure":[{"get":"b/1"}]}', ['admin'], 200],
  ['GET /v1/range', 'GET /range?prefix=a/', readers, 200],
  ['GET /v1/range', 'GET /range?prefix=a', ['admin'], 200],
  ['GET /v1/tree', 'GET /tree?prefix=a/', readers, 200],
  ['GET /v1/tree', 'GET /tree', ['admin'], 200],
  ['GET /v1/revisions', 'GET /revisions', users, 200],
  ['GET /v1/count', 'GET /count?prefix=a/', readers, 200],
  ['GET /v1/history', 'GET /history?key=a/1', readers, 200],
  ['GET /v1/watch', 'GET /watch?prefix=a/', readers, 200],
  ['GET /v1/changes', 'GET /changes?prefix=a/&after=0&waitMs=0', readers, 200],
  ['POST /v1/leases', 'POST /leases {"ttlMs":60000}', users, 200],
  ['GET /v1/leases', 'GET /leases', users, 200],
  ['GET /v1/leases/{id}', 'GET /leases/999', users, 404],
  ['DELETE /v1/leases/{id}', 'DELETE /leases/999', users, 404],
  ['POST /v1/leases/{id}/keep', 'POST /leases/999/keep {}', users, 404],
  ['POST /v1/locks', 'POST /locks {"name":"a/lock","lease":999}', editors, 404],
  ['DELETE /v1/locks', 'DELETE /locks?key=a/lock/1&token=1', editors, 409],
  ['GET /v1/locks', 'GET /locks', users, 200],
  ['GET /v1/locks', 'GET /locks?name=a/lock', readers, 200],
  ['GET /v1/kit/followers', 'GET /kit/followers?prefix=a/log/', readers, 200],
  ['POST /v1/kit/followers', 'POST /kit/followers {"prefix":"a/log/","follower":"f","skip":"1"}', readers, 409],
  ['GET /v1/kit/tasks', 'GET /kit/tasks?prefix=a/tasks/&state=dead', readers, 200],
  ['GET /v1/kit/task', 'GET /kit/task?prefix=a/tasks/&id=1', readers, 404],
  ['POST /v1/kit/task', 'POST /kit/task {"prefix":"a/tasks/","id":"1","action":"retry"}', readers, 409],
  ['GET /v1/kit/dead-letters', 'GET /kit/dead-letters?prefix=a/tasks/', readers, 200],
  ['POST /v1/kit/dead-letters', 'POST /kit/dead-letters {"prefix":"a/tasks/","action":"retry"}', readers, 200],
  ['POST /v1/kit/group', 'POST /kit/group {"prefix":"a/tasks/","group":"g","action":"cancel"}', readers, 200],
  ['GET /v1/kit/services', 'GET /kit/services?prefix=a/', readers, 200],
  ['GET /v1/kit', 'GET /kit?start=a/&end=a0', readers, 200],
  // These two report a prefix that the user may not read in their response.
  ['GET /v1/kit/overview', 'GET /kit/overview?prefix=a/tasks/', users, 200],
  ['GET /v1/kit/metrics', 'GET /kit/metrics?prefix=a/tasks/', users, 200],
  ['GET /v1/kit/events', 'GET /kit/events?prefix=a/log/', readers, 200],
  ['GET /v1/kit/schedules', 'GET /kit/schedules?prefix=a/tasks/', readers, 200],
  ['POST /v1/kit/events', 'POST /kit/events?prefix=a/log/ {"type":"A","data":1}', readers, 404],
  ['POST /v1/kit/tasks', 'POST /kit/tasks?prefix=a/work/ {"id":"1","input":1}', editors, 200],
  ['GET /v1/kit/tasks/{id}', 'GET /kit/tasks/1?prefix=a/work/', readers, 200],
  ['POST /v1/kit/tasks/{id}/send', 'POST /kit/tasks/1/send?prefix=a/work/ {"name":"a"}', editors, 200],
  ['POST /v1/kit/tasks/{id}/cancel', 'POST /kit/tasks/1/cancel?prefix=a/work/', editors, 200],
  ['GET /v1/status', 'GET /status', users, 200],
  ['GET /v1/usage', 'GET /usage', ['admin'], 200],
  ['GET /v1/whoami', 'GET /whoami', users, 200],
  ['GET /v1/openapi.json', 'GET /openapi.json', users, 200],
  ['GET /v1/access', 'GET /access', ['admin'], 200],
  ['PUT /v1/access', 'PUT /access {"version":999,"users":[],"roles":[]}', ['admin'], 412],
  ['GET /v1/access/self', 'GET /access/self', users, 200],
  ['GET /v1/access/explain', 'GET /access/explain?right=read&key=a/1', users, 200],
  ['GET /v1/access/explain', 'GET /access/explain?right=backup&user=idle', ['admin'], 200],
  ['GET /v1/access/tokens', 'GET /access/tokens', ['admin'], 200],
  ['POST /v1/access/tokens', 'POST /access/tokens {"user":"idle"}', ['admin'], 200],
  ['DELETE /v1/access/tokens/{id}', 'DELETE /access/tokens/0123456789abcdef', ['admin'], 400],
  ['DELETE /v1/login', 'DELETE /login', users, 400],
];

test('the table has every route that needs a user', () => {
  const guarded = routes.filter(({ isLogin }) => isLogin !== true);
  expect(new Set(table.map(([route]) => route))).toEqual(
    new Set(guarded.map(({ method, path }) => `${method} ${path}`)),
  );
});

test.each(table)('%s is open only to users with its rights: %s', async (_route, request, allowed, status) => {
  const ended = new AbortController();
  const statusOf = async (options: Options) => (await send(request, { ...options, signal: ended.signal })).status;
  for (const user of users)
    expect([user, await statusOf(as(user))]).toEqual([user, allowed.includes(user) ? status : 403]);
  expect(await statusOf({})).toBe(401);
  expect(await statusOf(certificate('unknown'))).toBe(403);
  ended.abort();
});

test("a reader sees a dead letter's input, and only an editor changes it", async () => {
  const jobs = task(admin, 'a/jobs/', { input: z.string() });
  const worker = jobs.work(() => Promise.reject(new Fatal('broken'))).on('error', () => undefined);
  await expect((await jobs.start('secret', { id: '1' })).result()).rejects.toThrow('broken');
  await worker.close();
  const show = (user: User) => send('GET /kit/task?prefix=a/jobs/&id=1', as(user));
  const discard = (user: User) => send('POST /kit/dead-letters {"prefix":"a/jobs/","action":"discard"}', as(user));
  expect([(await show('writer')).status, (await discard('reader')).status]).toEqual([403, 403]);
  const overview = async (user: User) => (await send('GET /kit/overview?prefix=a/jobs/', as(user))).json;
  expect(await overview('reader')).toMatchObject({ summaries: [{ dead: 1 }], unreadable: [] });
  expect(await overview('writer')).toMatchObject({ summaries: [], unreadable: [{ code: 'DENIED' }] });
  expect((await show('reader')).json).toMatchObject({ task: { state: 'dead' }, input: { text: '"secret"' } });
  expect((await discard('editor')).json).toMatchObject({ changed: 1 });
});

test('a route that the node serves by itself needs a user', async () => {
  expect((await http.get('/whoami')).json['code']).toBe('UNAUTHENTICATED');
  expect((await http.get('/whoami', certificate('unknown'))).json['detail']).toContain('"unknown" does not exist');
});

test('a bad bearer token never falls back to the certificate', async () => {
  const forged = tokens.get('admin')?.replace(/.{8}$/, 'aaaaaaaa');
  for (const token of ['', 'nonsense', forged]) {
    const { status, headers, json } = await http.get('/whoami', {
      ...certificate('admin'),
      ...bearer(token),
    });
    expect([status, headers['www-authenticate'], json['code']]).toEqual([401, 'Bearer', 'UNAUTHENTICATED']);
  }
  expect((await http.get('/whoami', { ...certificate('admin'), ...as('idle') })).json['user']).toBe('idle');
  const basic = { ...certificate('admin'), headers: { authorization: 'Basic YTpi' } };
  expect((await http.get('/whoami', basic)).json['user']).toBe('admin');
});

test('a login gives a token, and a logout ends it and its watch', async () => {
  await admin.access.setPassword('reader', 'hunter2');
  const wrong = await http.post('/login', { user: 'reader', password: 'wrong' });
  expect(wrong.status).toBe(401);
  expect((await http.post('/login', { user: 'unknown', password: 'wrong' })).json).toEqual(wrong.json);
  const malformed = await http.post('/login', '{"user":"reader","password":hunter2}');
  expect(malformed.json['detail']).toBe('the body is not JSON: line 1, column 29');

  const { json } = await http.post('/login', { user: 'reader', password: 'hunter2' }, bearer('expired'));
  const login = bearer(String(json['token']));
  const watch = await http.watch('prefix=a/', login);
  expect((await http.send('DELETE', '/login', login)).json).toEqual({ id: json['id'] });
  expect((await http.get('/kv/a/1', login)).status).toBe(401);
  await http.until(() => watch.hasEnded);
});

test('the access table survives a round trip, and is replaced by compare-and-set', async () => {
  const { json: before, headers } = await http.get('/access', as('admin'));
  const binary = { name: 'binary', grants: [{ prefixBase64: '/w==', read: true, write: false }], verbs: [] };
  const roles = [binary, ...(before['roles'] as unknown[])];
  const put = (body: object, more = {}) => send(`PUT /access ${JSON.stringify(body)}`, as('admin', more));
  expect((await put({ ...before, isEnabled: false })).status).toBe(400);
  expect((await put({ ...before, users: [{ name: 'x', password: 'p' }] })).status).toBe(400);
  expect((await put({ ...before, users: [] })).status).toBe(400);
  const { version } = (await put({ ...before, roles })).json;
  expect((await http.get('/access', as('admin'))).json).toEqual({ ...before, roles, version });
  expect((await put(before)).status).toBe(412);
  expect((await put({ ...before, version: undefined }, { 'if-match': headers['etag'] })).status).toBe(412);
});

test('idempotency records need no grant, are separate for each user, and are swept', async () => {
  const put = (user: User) => http.put('/kv/a/once', 'v', as(user, { 'idempotency-key': 'k' }));
  const responses = [await put('writer'), await put('writer'), await put('editor')];
  expect(responses.map(({ status, headers }) => [status, headers['idempotent-replayed']])).toEqual([
    [200, undefined],
    [200, 'true'],
    [200, undefined],
  ]);
  expect((await http.get('/range?prefix=kvorum/requests/editor/', as('writer'))).status).toBe(403);
  const remove = await http.send('DELETE', '/kv/a/once', as('editor', { 'idempotency-key': 'd' }));
  expect(remove.json['deleted']).toBe(1);

  const records = async () => (await http.get('/count?prefix=kvorum/requests/', as('admin'))).json['count'];
  expect(await records()).toBe(3);
  http.clockOffsetMs = 3 * 3_600_000;
  http.apiOf(http.cluster.leader);
  await http.cluster.waitFor(async () => (await records()) === 0, { timeoutMs: 10_000 });
});

test('clients that must retry a login get different delays of 1 to 8 seconds', async () => {
  let guessCount = 0;
  const guess = () => send(`POST /login {"user":"guessed","password":"wrong${guessCount++}"}`, {});
  for (let failures = 0; failures < 5; failures++) expect((await guess()).status).toBe(401);
  const responses = await Promise.all(Array.from({ length: 100 }, guess));
  expect(responses.filter(({ status, json }) => status !== 429 || json.retryable !== true)).toEqual([]);
  const delays = new Set(responses.map(({ headers }) => headers['retry-after']));
  expect([...delays].sort()).toEqual(['1', '2', '3', '4', '5', '6', '7', '8']);
});
