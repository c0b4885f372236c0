// What other clients see while one of them deletes large ranges.

import { expect, onTestFinished, test, vi } from 'vitest';
import type { KvorumClient } from '../../../src/client/index.js';
import { kvLimits } from '../../../src/kv/commands.js';
import { KeyIndex } from '../../../src/kv/key-index/key-index.js';
import { Proposals } from '../../../src/server/api/proposals.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { accessWorld, readWrite } from '../../access/world.js';
import { followerOf } from '../../gateway/backends.js';
import { EtcdNode } from '../../gateway/etcd/harness.js';
import { HttpCaller } from '../../gateway/http/caller.js';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** Every range misses the key index, and the store takes this long for it. */
function slowDownRanges(cluster: TestCluster, ms: number): void {
  const spies = [
    vi.spyOn(KeyIndex.prototype, 'slice').mockReturnValue(undefined),
    vi.spyOn(KeyIndex.prototype, 'countedPart').mockImplementation(({ start }) => ({ start, end: start, count: 0 })),
  ];
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()));
  for (const { stores } of cluster.machines) stores.rangeReadMs = ms;
}

/** Starts deletes that take half a second each to apply. The object says whether they have ended. */
function startSlowDeletes(cluster: TestCluster, kv: KvorumClient, count: number): { isDone: boolean } {
  slowDownRanges(cluster, 500);
  const job = { isDone: false };
  const success = upTo(count).map((at) => ({ delete: { start: `old/${at}a`, end: `old/${at}b` } }));
  kv.txn({ success }, { timeoutMs: 60_000 }).then(
    () => (job.isDone = true),
    () => undefined,
  );
  return job;
}

test.for([false, true])('a lock outlasts a slow delete: access control is %s', async (isEnabled) => {
  const { cluster, admin, user } = await accessWorld({ isEnabled });
  const lock = await (await user('holder', readWrite('locks/'))).kv.lock('locks/a', { ttlMs: 1_000 });
  const job = startSlowDeletes(cluster, admin, 8);
  await cluster.advance(3_500);
  expect([job.isDone, lock.isHeld]).toEqual([false, true]);
  await cluster.waitFor(() => job.isDone);
  await cluster.advance(1_500);
  expect([lock.isHeld, await admin.count({ prefix: 'locks/' })]).toEqual([true, 1]);
});

test('a lock outlasts the grants that pile up behind a slow delete', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const lock = await cluster.client().lock('locks/a', { ttlMs: 2_000 });
  const others = upTo(3).map(() => cluster.client());
  for (const kv of others) await kv.put('opens the session', '');
  const job = startSlowDeletes(cluster, cluster.client(), 10);
  await cluster.advance(100);
  for (const kv of others) upTo(500).forEach(() => void kv.grantLease({ ttlMs: 60_000 }).catch(() => undefined));
  await cluster.advance(3_500);
  expect([job.isDone, lock.isHeld]).toEqual([false, true]);
});

test('a renewal does not wait for a slow delete in its own entry', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  const id = await kv.grantLease({ ttlMs: 60_000 });
  await kv.keepLeaseAlive(id);
  await kv.put('opens the session', '');
  using onAppended = vi.spyOn(Proposals.prototype, 'onAppended');
  const job = startSlowDeletes(cluster, kv, 8);
  await kv.keepLeaseAlive(id);
  const entries = onAppended.mock.calls.flatMap(([batches]) => batches);
  const kinds = entries.map(({ writes }) => writes.map(({ command }) => command.operation.kind));
  expect([job.isDone, kinds]).toEqual([false, [['keepLeases', 'transaction']]]);
});

test('the HTTP and etcd APIs renew a lease during a slow delete, and report the applied revision', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const [http, etcd] = [new HttpCaller(cluster), new EtcdNode(cluster, followerOf(cluster))];
  const { ID } = await etcd.call('Lease.LeaseGrant', { TTL: 60 });
  const revision = await etcd.put('old/0a');
  const job = startSlowDeletes(cluster, cluster.client(), 8);
  await cluster.advance(300);
  const responses = await etcd.open('Lease.LeaseKeepAlive').send({ ID }, { ID: 7n }).take(2);
  expect(responses).toMatchObject([{ TTL: 60, header: { revision } }, { TTL: 0 }]);
  expect((await http.post(`/leases/${ID}/keep`, {})).json).toMatchObject({ ttlMs: 60_000 });
  expect(job.isDone).toBe(false);
});

test('a renewal behind the revocation of its lease waits, and fails', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  const id = await kv.grantLease({ ttlMs: 60_000 });
  const other = cluster.client();
  await other.put('opens the session', '');
  startSlowDeletes(cluster, cluster.client(), 2);
  await cluster.advance(100);
  const revoking = other.revokeLease(id);
  await cluster.advance(100);
  await expect(kv.keepLeaseAlive(id)).rejects.toMatchObject({ code: 'LEASE_NOT_FOUND' });
  expect(await revoking).toBe(0);
});

test('a renewal gets no response before it is committed', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  const id = await kv.grantLease({ ttlMs: 60_000 });
  startSlowDeletes(cluster, cluster.client(), 8);
  await cluster.advance(300);
  cluster.partition(...cluster.nodes.map((node) => [node]));
  await expect(kv.keepLeaseAlive(id, { timeoutMs: 600 })).rejects.toMatchObject({ outcome: 'unknown' });
});

const keyCount = 1_100;
const prefixOf = (at: number): string => `tenants/${at}/`;
type BulkWrite = (kv: KvorumClient, at: number, leaseIds: number[]) => Promise<unknown>;

test.for<[string, BulkWrite]>([
  ['deletes', (kv, at) => kv.delete({ prefix: prefixOf(at) })],
  [
    'compares',
    (kv, at) =>
      kv.txn({ compare: [{ prefix: prefixOf(at), version: { '>': 0 } }], success: [{ put: `k${at}`, value: '' }] }),
  ],
  ['revocations', (kv, at, leaseIds) => kv.revokeLease(leaseIds[at] ?? 0)],
])('another client waits for only a few large %s, also after small ones', async ([, write]) => {
  const { commandKeysMax } = kvLimits;
  using _limit = { [Symbol.dispose]: () => void Object.assign(kvLimits, { commandKeysMax }) };
  Object.assign(kvLimits, { commandKeysMax: 1_200 });
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const [job, other] = [cluster.client(), cluster.client()];
  const leaseIds: number[] = [];
  for (const at of upTo(10)) {
    const lease = await job.grantLease({ ttlMs: 600_000 });
    leaseIds.push(lease);
    await job.batch(upTo(keyCount).map((n) => ({ put: prefixOf(at) + n, value: '', lease })));
  }
  await Promise.all(upTo(200).map((at) => job.delete({ prefix: `empty/${at}/` })));
  const { revision: before } = await other.put('other', '');
  const writes = Promise.all(upTo(10).map((at) => write(job, at, leaseIds)));
  await cluster.advance(0.3);
  const { revision } = await other.put('other', '');
  await writes;
  expect(revision - before - 1).toBeLessThanOrEqual(4);
  expect((await other.put('other', '')).revision).toBe(before + 12);
});

test("a delete in parts outlasts the client's default timeout, but not its own", async () => {
  const { commandKeysMax } = kvLimits;
  using _limit = { [Symbol.dispose]: () => void Object.assign(kvLimits, { commandKeysMax }) };
  Object.assign(kvLimits, { commandKeysMax: 100 });
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  for (const part of upTo(20)) await kv.batch(upTo(100).map((at) => ({ put: `k/${part}/${at}`, value: '' })));
  slowDownRanges(cluster, 500);
  await expect(kv.delete({ prefix: 'k/' }, { timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  const startMs = cluster.now;
  await kv.delete({ prefix: 'k/' });
  expect([await kv.count({ prefix: 'k/' }), cluster.now - startMs > 10_000]).toEqual([0, true]);
});

test('small range deletes share round trips', async () => {
  await using cluster = await testCluster({ seed: 1, roundTripMs: 50 });
  const kv = cluster.client();
  await kv.batch(upTo(100).map((at) => ({ put: `${prefixOf(at)}a`, value: '' })));
  const startMs = cluster.now;
  await Promise.all(upTo(100).map((at) => kv.delete({ prefix: prefixOf(at) })));
  expect(cluster.now - startMs).toBeLessThan(1_000);
});

test('a quiet HTTP caller on a follower passes the backlog of another connection', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const http = new HttpCaller(cluster);
  const [busy, quiet] = upTo(2).map(() => ({ remote: { address: '127.0.0.1', isLocal: true } }));
  await http.put('/kv/opens', '', quiet);
  slowDownRanges(cluster, 100);
  let doneCount = 0;
  const success = (at: number) => upTo(2).map((n) => ({ delete: { start: `${at}/${n}a`, end: `${at}/${n}b` } }));
  for (const at of upTo(200))
    void http
      .begin('POST', '/txn', {
        ...busy,
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ success: [...success(at), { put: `${at}`, value: 'x'.repeat(20_000) }] }),
      })
      .then(() => doneCount++);
  await cluster.advance(100);
  expect((await http.put('/kv/quiet', '', quiet)).status).toBe(200);
  expect(doneCount).toBeLessThan(12);
});
