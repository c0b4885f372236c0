// No user starves another: by many tokens, by request records, by renewing its leases or by watches.

import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { enginesMax } from '../../src/gateway/engine-pool.js';
import { kitLimits } from '../../src/kit/common/limits.js';
import { log } from '../../src/kit/index.js';
// The routes load this module on first use. Loading it here keeps virtual time from passing while they do.
import '../../src/kit/internal.js';
import { Authorizer } from '../../src/server/access/authorizer.js';
import { backendOf, followerOf } from '../gateway/backends.js';
import { EtcdNode, statusOf } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { bytes } from '../kv/helpers.js';
import { accessWorld, codeOf, readWrite } from './world.js';

const put = (key: string) => ({ kind: 'write', operation: { kind: 'put', key, value: bytes('v') } }) as const;
const as = (token: string, headers = {}) => ({ node: 'n1', headers: { authorization: `Bearer ${token}`, ...headers } });

test('all tokens of a user share one session, and each write is authorized by its own token', async () => {
  const { cluster, admin, user } = await accessWorld();
  await user('ada', readWrite('a/'));
  await admin.access.putUser({ name: 'ada', roles: ['ada'], limits: { sessions: 1 } });
  const backend = backendOf(cluster, followerOf(cluster));
  const tokens = await Promise.all(Array.from({ length: enginesMax + 10 }, () => admin.access.createToken('ada')));
  const principals = await Promise.all(tokens.map(({ token }) => backend.authenticate(token, '')));
  await admin.access.revokeToken(tokens[0]?.id ?? '');
  const decided = vi.spyOn(Authorizer.prototype, 'reportDecision');
  onTestFinished(() => decided.mockRestore());
  const results = await Promise.all(
    principals.map((principal) => codeOf(backend.execute(put(`a/${principal.tokenId}`), { principal }))),
  );
  expect([results[0], new Set(results.slice(1)), backend.engineCount]).toEqual(['DENIED', new Set(['OK']), 1]);
  for (const [{ principal }, { keys }] of decided.mock.calls)
    if (keys[0]?.right === 'write') expect(keys[0].start).toBe(`a/${principal.tokenId}`);
  const viaClient = principals.slice(0, 2).map((one) => codeOf(backend.withClient(one, (kv) => kv.put('a/1', 'v'))));
  expect(await Promise.all(viaClient)).toEqual(['DENIED', 'OK']);
});

test('request records cannot be used to store data', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const [ada, reader] = [
    await user('ada', readWrite('a/')),
    await user('bob', { grants: [{ prefix: 'a/', read: true }] }),
  ];
  const hour = Math.floor(backendOf(cluster, 'n1').env.clock.wallMs() / 3_600_000);
  const record = (name: string, at = hour, digit = '0') => `kvorum/requests/${name}/${at}/${digit.repeat(64)}`;
  const store = (keys: string[], value = '{}', kv = ada.kv) =>
    codeOf(kv.txn({ success: keys.map((key) => ({ put: key, value })) }));
  const refused = [
    await codeOf(ada.kv.put(record('ada'), '{}')),
    await codeOf(ada.kv.txn({ success: [{ append: record('ada'), value: 'more' }] })),
    await store(['kvorum/requests/ada/file']),
    await store([record('ada')], 'x'.repeat(257)),
    await store([record('ada', hour + 25)]),
    await store([record('ada'), record('ada', hour, '1')]),
    await store([record('bob')]),
    await store([record('bob')], '{}', reader.kv),
  ];
  expect(refused).toEqual(refused.map(() => 'DENIED'));

  const http = new HttpCaller(cluster);
  const once = { 'idempotency-key': 'k' };
  expect((await http.post('/txn', { success: [{ get: 'a/1' }] }, as(reader.token, once))).status).toBe(200);
  expect((await http.put('/kv/a/1', 'v', as(ada.token, once))).status).toBe(200);
  expect(await admin.count({ prefix: 'kvorum/requests/' })).toBe(1);
  expect(await codeOf(ada.kv.delete({ prefix: 'kvorum/requests/ada/' }))).toBe('OK');
});

test("the kit's routes record their responses for a user with only a prefix", async () => {
  const { cluster, user } = await accessWorld({ nodes: 1 });
  const { kv, token } = await user('ada', readWrite('a/'));
  await log(kv, 'a/log/', { paid: z.number() }).publish({ type: 'paid', data: 0 });
  const http = new HttpCaller(cluster);
  const longId = '"'.repeat(kitLimits.nameBytesMax);
  const requests = [
    ['/kit/events?prefix=a/log/', { type: 'paid', data: 1 }, {}],
    ['/kit/events?prefix=a/log/', { type: 'paid', data: 2, stream: 's', expected: 0 }, { streamVersion: 1 }],
    ['/kit/tasks?prefix=a/jobs/', { input: 1 }, { id: expect.stringMatching(/^\w{32}$/), isNew: true }],
    ['/kit/tasks?prefix=a/jobs/', { input: 1, id: longId }, { id: longId, isNew: true }],
    ['/kit/tasks?prefix=a/jobs/', { input: 1, id: 'j' }, { id: 'j', isNew: true }],
    ['/kit/tasks/j/send?prefix=a/jobs/', { name: 'go' }, { isNew: true }],
    ['/kit/tasks/j/cancel?prefix=a/jobs/', undefined, {}],
  ] as const;
  for (const [at, [target, body, json]] of requests.entries()) {
    const send = () => http.post(target, body, as(token, { 'idempotency-key': `k${at}` }));
    const first = await send();
    expect(first, first.text).toMatchObject({ status: 200, json });
    const repeated = await send();
    expect([repeated.json, repeated.headers['idempotent-replayed']]).toEqual([first.json, 'true']);
  }
});

test("no protocol renews or lists a lease without the right to the lease's keys", async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const [ada, bob] = [await user('ada', readWrite('a/')), await user('bob')];
  const [node, http] = [new EtcdNode(cluster, 'n1'), new HttpCaller(cluster)];
  const { ID } = await node.call('Lease.LeaseGrant', { TTL: 60 }, { token: ada.token });
  const id = Number(ID);
  await ada.kv.put('a/1', 'v', { lease: id });
  const renew = async ({ kv, token }: typeof ada) => {
    const stream = node.open('Lease.LeaseKeepAlive', { token }).send({ ID });
    stream.halfClose();
    const listed = (await node.call('Lease.LeaseLeases', {}, { token })).leases.length;
    const { status } = await http.post(`/leases/${id}/keep`, {}, as(token));
    return [await stream.ended(), status, await codeOf(kv.keepLeaseAlive(id)), listed];
  };
  const refused = ['7 etcdserver: permission denied', 404, 'LEASE_NOT_FOUND', 0];
  expect([await renew(ada), await renew(bob)]).toEqual([['OK', 200, 'OK', 1], refused]);
  await admin.access.putRole({ name: 'ada' });
  expect(await renew(ada)).toEqual(refused);
});

test('an HTTP watch counts as a connection until it ends', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { kv, token } = await user('ada', readWrite('a/'));
  await kv.close();
  await admin.access.putUser({ name: 'ada', roles: ['ada'], limits: { connections: 1 } });
  const http = new HttpCaller(cluster);
  const watch = await http.watch('prefix=a/', as(token));
  expect((await http.get('/watch?prefix=a/', as(token))).status).toBe(429);
  watch.close();
  expect((await http.get('/kv/a/1', as(token))).status).toBe(404);
});

test('new watches count towards the rate of requests, and wait for it', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { kv, token } = await user('ada', readWrite('a/'));
  await kv.put('a/1', 'v');
  await admin.access.putUser({ name: 'ada', roles: ['ada'], limits: { requestsPerSecond: 2 } });
  const startMs = cluster.now;
  const creates = Array.from({ length: 6 }, () => ({ create_request: { key: 'a/2', start_revision: 1 } }));
  const node = new EtcdNode(cluster, 'n1');
  const created = await node
    .open('Watch.Watch', { token })
    .send(...creates)
    .take(6);
  expect(created.map(({ canceled }) => canceled)).toEqual(creates.map(() => false));
  expect(cluster.now - startMs).toBeGreaterThan(1_900);
  expect(await statusOf(node.call('KV.Range', { key: 'a/1' }, { token }))).toBe('OK');
});

test('a token without Bearer is refused, and other schemes are ignored', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { token } = await user('ada');
  await admin.access.putUser({ name: 'anonymous' });
  const http = new HttpCaller(cluster);
  const whoami = (authorization: string) => http.get('/whoami', { node: 'n1', headers: { authorization } });
  for (const header of [token, `Token ${token}`]) {
    const { status, text } = await whoami(header);
    expect([status, text.includes('without the scheme Bearer'), text.includes(token)]).toEqual([401, true, false]);
  }
  expect((await whoami('Basic YTpi')).status).toBe(200);
});
