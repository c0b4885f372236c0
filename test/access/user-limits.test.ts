// The limits of a user on one node: rates, connections and streams.

import { expect, onTestFinished, test } from 'vitest';
import { connectError } from '../../src/client/calls/call-errors.js';
import type { AccessUserLimits, KvorumError } from '../../src/client/index.js';
import { ConnectionSlots } from '../../src/gateway/etcd/auth/connection-slots.js';
import { watchRequestAfter } from '../../src/gateway/http/watch-queue.js';
import { backendOf } from '../gateway/backends.js';
import { EtcdNode, statusOf } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { accessWorld, codeOf, readWrite } from './world.js';

async function limitedWorld(limits: AccessUserLimits, isEnabled = true) {
  const world = await accessWorld({ nodes: 1, isEnabled });
  const ada = await world.user('ada', readWrite('a/'));
  await ada.kv.put('a/1', 'v');
  await world.admin.access.putUser({ name: 'ada', roles: ['ada'], limits });
  return { ...world, ...ada };
}

const overloaded = (limit: string) => ({
  code: 'OVERLOADED',
  outcome: 'none',
  message: expect.stringContaining(limit) as unknown,
});
const soon = { timeoutMs: 200 };

test('requests over the rate are refused, and other users are not affected', async () => {
  const { cluster, admin, kv } = await limitedWorld({ requestsPerSecond: 2 });
  const burst = async () => (await Promise.all([1, 2, 3].map(() => codeOf(kv.get('a/1', soon))))).sort();
  expect(await burst()).toEqual(['OK', 'OK', 'OVERLOADED']);
  await expect(kv.put('a/2', 'v', soon)).rejects.toMatchObject(overloaded('requestsPerSecond (2)'));
  expect(await admin.get('a/2', soon)).toBeUndefined();
  await cluster.advance(3_000);
  expect(await burst()).toEqual(['OK', 'OK', 'OVERLOADED']);
});

test('a write over the byte rate delays later writes, but no reads and no keep-alives', async () => {
  const { cluster, admin, kv } = await limitedWorld({ writeBytesPerSecond: 1_000 });
  const lease = await kv.lease({ ttlMs: 2_000 });
  await kv.put('a/large', 'v'.repeat(8_000), { lease });
  await expect(kv.put('a/2', 'v', soon)).rejects.toMatchObject(overloaded('writeBytesPerSecond (1000)'));
  expect(await codeOf(kv.get('a/1', soon))).toBe('OK');
  const delayed = codeOf(kv.put('a/2', 'v', { timeoutMs: 20_000 }));
  await cluster.advance(6_000);
  expect([await admin.get('a/2'), (await admin.get('a/large'))?.version]).toEqual([undefined, 1]);
  expect(await delayed).toBe('OK');
  expect((await admin.get('a/large'))?.version).toBe(1);
});

test('limits apply only while access control is on, to connections that were open before too', async () => {
  const { cluster, admin, kv, token } = await limitedWorld({ requestsPerSecond: 1, connections: 1 }, false);
  await Promise.all([1, 2, 3].map(() => kv.get('a/1', soon)));
  await admin.access.enable();
  const second = cluster.client({ name: 'second', token });
  const error = (await second.get('a/1', { timeoutMs: 1_000 }).catch((found: unknown) => found)) as KvorumError;
  expect(error).toMatchObject(overloaded('connections (1)'));
  expect(connectError(error, 1_000, { description: '', endpoints: {} })).toMatchObject(overloaded('connections (1)'));
  await kv.close();
  expect(await codeOf(second.get('a/1'))).toBe('OK');
});

test('a stream over the limit is refused until another one closes', async () => {
  const { cluster, token } = await limitedWorld({ streams: 1 });
  const backend = backendOf(cluster, 'n1');
  const principal = await backend.authenticate(token, '');
  const watch = async () => {
    let result: KvorumError | 'begun' | undefined;
    const request = watchRequestAfter([{ start: 'a/', end: 'a0' }], 0);
    const handle = backend.watch(request, principal, 1_024, {
      onEvents: () => (result = 'begun'),
      onEnd: (error) => (result = error),
    });
    await cluster.waitFor(() => result !== undefined);
    return { handle, result };
  };
  const first = await watch();
  expect(first.result).toBe('begun');
  expect((await watch()).result).toMatchObject(overloaded('streams (1)'));
  first.handle.close();
  expect((await watch()).result).toBe('begun');
});

test('an etcd connection counts once for its user until it closes, and a JSON call while it runs', async () => {
  const { cluster, kv, token } = await limitedWorld({ connections: 1 });
  await kv.close();
  await cluster.advance(100);
  const node = new EtcdNode(cluster, 'n1');
  const range = (connectionSlots?: ConnectionSlots) =>
    statusOf(node.call('KV.Range', { key: 'a/1' }, { token, connectionSlots }));
  const [first, second] = [new ConnectionSlots(), new ConnectionSlots()];
  const refused = '8 etcdserver: too many requests';
  expect([await range(), await range(first), await range(first)]).toEqual(['OK', 'OK', 'OK']);
  expect([await range(second), await range()]).toEqual([refused, refused]);
  await node.open('Lease.LeaseKeepAlive', { token, connectionSlots: second }).send({ ID: 1n }).take(1);
  first.close();
  expect(await range(second)).toBe('OK');
});

test('an HTTP request at a limit gets 429 at once, unless it is a keep-alive', async () => {
  const http = await HttpCaller.start();
  onTestFinished(() => http.close());
  const { access } = http.cluster.client({ name: 'setup' });
  await access.putUser({ name: 'anonymous', roles: ['root'], limits: { requestsPerSecond: 1 } });
  await access.enable();
  await http.cluster.advance(200);
  const { id } = (await http.post('/leases', { ttlMs: 60_000 })).json;
  const { status, headers, json } = await http.get('/kv/a');
  expect([status, headers['retry-after']]).toEqual([429, '1']);
  expect(json['detail']).toContain('requestsPerSecond (1)');
  const kept = await http.post(`/leases/${String(id)}/keep?timeoutMs=200`, {});
  expect(kept.json).toEqual({ id, ttlMs: 60_000 });
});
