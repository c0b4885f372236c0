// TTL leases as the callers of the HTTP and etcd APIs see them.

import { afterEach, beforeEach, expect, test } from 'vitest';
import { accessWorld, readWrite } from '../access/world.js';
import { followerOf } from './backends.js';
import { EtcdNode, statusOf } from './etcd/harness.js';
import { HttpCaller, isolate } from './http/caller.js';

let http: HttpCaller;
beforeEach(async () => void (http = await HttpCaller.start()));
afterEach(() => http.close());

test('neither API revokes a TTL lease, even on a node that has not applied its grant', async () => {
  const { cluster } = http;
  const kv = cluster.client();
  const node = followerOf(cluster);
  isolate(cluster, node);
  await kv.put('cart', '', { ttlMs: 600_000 });
  const { leaseId } = (await kv.get('cart')) ?? expect.unreachable();
  const pending = http.begin('DELETE', `/leases/${leaseId}`, { node });
  await cluster.advance(10);
  cluster.heal();
  const { status, text } = await http.settle(pending);
  expect([status, text]).toEqual([400, expect.stringContaining('delete the key')]);
  const revoking = new EtcdNode(cluster, node).call('Lease.LeaseRevoke', { ID: BigInt(leaseId) });
  expect(await statusOf(revoking)).toMatch(/^3 .*is a TTL lease.*delete the key/);
  expect(await kv.get('cart')).toBeDefined();
});

test('TTL leases are labelled, and do not fill the pages of locks', async () => {
  const kv = http.cluster.client();
  await kv.batch(Array.from({ length: 205 }, (_, at) => ({ put: `k${at}`, value: '', ttlMs: 60_000 * 1.05 ** at })));
  const { lease } = await kv.lock('report');
  expect((await http.get('/locks')).json).toMatchObject({ locks: [{ name: 'report' }], next: null });
  expect((await http.get('/leases?kind=ordinary&limit=1')).json).toMatchObject({
    leases: [{ id: lease.id }],
    more: false,
  });
  expect((await http.get('/leases?kind=ttl')).json['leases']).toMatchObject(Array(205).fill({ holdsTtlKeys: true }));
});

test("the HTTP API rounds a key's TTL up", async () => {
  expect((await http.put('/kv/a?ttlMs=0.5', '')).status).toBe(200);
  expect((await http.put('/ttl?key=a&ttlMs=1.5', '')).status).toBe(200);
  expect((await http.post('/txn', { success: [{ put: 'b', value: '', ttlMs: 2.5 }] })).status).toBe(200);
  for (const key of ['a', 'b']) expect((await http.get(`/ttl?key=${key}`)).json['remainingMs']).toBeCloseTo(1_000, -3);
});

test("an etcd client reads its TTL lease's time left without the right to read all its keys", async () => {
  const { cluster, admin } = await accessWorld({ nodes: 1 });
  await admin.access.putRole({ name: 'web', ...readWrite('c/') });
  await admin.access.putUser({ name: 'anonymous', roles: ['web'] });
  await cluster.client().put('c/1', '', { ttlMs: 60_000 });
  await admin.access.putRole({ name: 'web' });
  const ID = BigInt((await admin.get('c/1'))?.leaseId ?? 0);
  const node = new EtcdNode(cluster, 'n1');
  expect((await node.call('Lease.LeaseTimeToLive', { ID })).TTL).toBeGreaterThan(50);
  expect(await statusOf(node.call('Lease.LeaseTimeToLive', { ID, keys: true }))).toMatch(
    /^(3|7) etcdserver: (permission denied|user name is empty)/,
  );
});
