// On slow links, a bulk writer delays neither the renewals nor the small writes of another connection to the same follower.

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { RemoteOrigin } from '../../src/base/env.js';
import { ShortPages } from '../../src/server/api/short-pages.js';
import { followerOf } from './backends.js';
import { EtcdNode } from './etcd/harness.js';
import { HttpCaller } from './http/caller.js';

let http: HttpCaller;
let etcd: EtcdNode;

beforeEach(async () => {
  http = await HttpCaller.start();
  const { nodes, machines } = http.cluster;
  etcd = new EtcdNode(http.cluster, followerOf(http.cluster));
  await etcd.put('first');
  const ways = nodes.flatMap((from) => nodes.map((to) => [from, to] as const));
  machines[0]?.['context'].network.throttle(ways, { bytesPerSecond: 2_000_000, bufferBytesMax: 1e8 });
});
afterEach(() => http.close());

const newConnection = (): RemoteOrigin => ({ address: '127.0.0.1', isLocal: true });
const httpPut = async (target: string, body: string, remote: RemoteOrigin) =>
  expect((await http.put(target, body, { remote })).status).toBe(200);

const puts: Record<string, (value: string, connection: RemoteOrigin) => Promise<unknown>> = {
  HTTP: (value, connection) => httpPut('/kv/k', value, connection),
  'HTTP with a TTL': (value, connection) => httpPut('/kv/k?ttlMs=60000', value, connection),
  etcd: (value, connection) => etcd.call('KV.Put', { key: 'k', value: Buffer.from(value) }, { connection }),
};

test.each([
  ['HTTP', 200],
  ['HTTP with a TTL', 200],
  ['etcd', 1],
])('a burst through %s on %i connections succeeds, and slows only itself', async (api, connectionCount) => {
  const { cluster } = http;
  const put = puts[api] ?? expect.unreachable();
  const { ID } = await etcd.call('Lease.LeaseGrant', { TTL: 30 });
  const only = connectionCount === 1 ? newConnection() : undefined;
  const startMs = cluster.now;
  const burst = Promise.all(Array.from({ length: 200 }, () => put('x'.repeat(50_000), only ?? newConnection())));
  await cluster.advance(1_000);
  await put('quiet', newConnection());
  expect((await http.post(`/leases/${ID}/keep`, {})).status).toBe(200);
  expect(cluster.now - startMs).toBeLessThan(2_000);
  await burst;
  expect(cluster.now - startMs).toBeGreaterThan(5_000);
});

test('the connections of one principal share the lease behind a TTL', async () => {
  for (const key of ['a', 'b', 'c']) await httpPut(`/kv/${key}?ttlMs=600000`, 'v', newConnection());
  expect((await etcd.call('Lease.LeaseLeases', {})).leases).toHaveLength(1);
});

test('a range does not wait for the ranges of another connection', async () => {
  // Within their budget, all of these pages would be served in one tick.
  const noBudget = vi.spyOn(ShortPages.prototype, 'hasBudget', 'get').mockReturnValue(false);
  onTestFinished(() => noBudget.mockRestore());
  const range = (connection: RemoteOrigin) => etcd.call('KV.Range', { key: 'a', range_end: 'z' }, { connection });
  const busy = newConnection();
  let doneCount = 0;
  const burst = Promise.all(Array.from({ length: 200 }, () => range(busy).then(() => doneCount++)));
  await range(newConnection());
  expect(doneCount).toBeLessThan(50);
  await burst;
});
