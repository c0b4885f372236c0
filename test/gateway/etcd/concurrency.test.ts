// etcd's Lock and Election services through two nodes, beside the native client, in virtual time.

import { afterAll, beforeAll, expect, test } from 'vitest';
import type { KvorumClient } from '../../../src/client/index.js';
import { EtcdCall } from '../../../src/gateway/etcd/service.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { bytes, EtcdNode, statusOf, text, untilVirtual } from './harness.js';

let cluster: TestCluster;
let node: EtcdNode;
let other: EtcdNode;
let kv: KvorumClient;

beforeAll(async () => {
  cluster = await testCluster({ seed: 7 });
  node = new EtcdNode(cluster, followerOf(cluster));
  other = new EtcdNode(cluster, cluster.leader);
  kv = cluster.client();
});
afterAll(() => cluster.close());

const grant = async (): Promise<number> => Number((await node.call('Lease.LeaseGrant', { TTL: 600 })).ID);
const untilQueued = (name: string, count: number) =>
  cluster.waitFor(async () => (await kv.count({ prefix: `${name}/` })) === count);

/** Starts a call whose result the test polls, since virtual time stands still while it only waits. */
function started<T>(call: Promise<T>): { result?: T; status?: string; ended(): Promise<string | undefined> } {
  const state: ReturnType<typeof started<T>> = {
    ended: () => untilVirtual(cluster, () => state.status !== undefined).then(() => state.status),
  };
  void statusOf(call.then((result) => (state.result = result))).then((status) => (state.status = status));
  return state;
}

function cancellableLock(on: EtcdNode, name: string, lease: number) {
  const call = new EtcdCall({ principal: anonymousPrincipal });
  return Object.assign(started(on.server.serveUnary('Lock.Lock', { name, lease }, call)), { call });
}

test('a native lock and an etcd lock of the same name exclude each other', async () => {
  const native = await kv.lock('both');
  const waiter = started(node.call('Lock.Lock', { name: 'both', lease: await grant() }));
  await untilQueued('both', 2);
  await cluster.advance(1_000);
  expect(waiter.status).toBeUndefined();
  await native.release();
  expect(await waiter.ended()).toBe('OK');

  const second = started(kv.lock('both'));
  await untilQueued('both', 2);
  await cluster.advance(1_000);
  expect(second.status).toBeUndefined();
  await other.call('Lock.Unlock', { key: waiter.result?.key });
  expect(await second.ended()).toBe('OK');
  await second.result?.release();
});

test('a waiter whose lease has ended is not granted the lock, and its successor waits for the holder', async () => {
  const held = await node.call('Lock.Lock', { name: 'expiry' });
  const lease = await grant();
  const expired = started(node.call('Lock.Lock', { name: 'expiry', lease }));
  await untilQueued('expiry', 2);
  const last = started(other.call('Lock.Lock', { name: 'expiry', lease: await grant() }));
  await untilQueued('expiry', 3);
  await node.call('Lease.LeaseRevoke', { ID: BigInt(lease) });
  expect(await expired.ended()).toBe('2 mutex: session is expired');
  await cluster.advance(1_000);
  expect(last.status).toBeUndefined();
  await node.call('Lock.Unlock', { key: held.key });
  expect(await last.ended()).toBe('OK');
  expect(await statusOf(node.call('Lock.Lock', { name: 'expiry', lease }))).toBe(
    '5 etcdserver: requested lease not found',
  );
});

test('a cancelled call leaves the queue, unless a retry through another node has taken over its key', async () => {
  await node.call('Lock.Lock', { name: 'cancel', lease: await grant() });
  const lease = await grant();
  const key = `cancel/${lease.toString(16)}`;
  const first = cancellableLock(node, 'cancel', lease);
  await untilQueued('cancel', 2);
  const retry = cancellableLock(other, 'cancel', lease);
  await cluster.waitFor(async () => (await kv.get(key))?.version === 2);
  first.call.cancel();
  expect(await first.ended()).toBe('1 context canceled');
  expect(await kv.get(key)).toBeDefined();
  retry.call.cancel();
  await retry.ended();
  expect(await kv.get(key)).toBeUndefined();
});

test('an observer sees every leader and every proclaimed value', async () => {
  const name = 'election';
  expect(await statusOf(node.call('Election.Leader', { name }))).toBe('2 election: no leader');
  const observer = node.open('Election.Observe').send({ name });
  await cluster.advance(100);
  const { leader } = await node.call('Election.Campaign', { name, lease: await grant(), value: bytes('a1') });
  const rival = started(other.call('Election.Campaign', { name, lease: await grant(), value: bytes('b1') }));
  await untilQueued(name, 2);
  observer.setWritable(false);
  for (const value of ['a2', 'a3']) await other.call('Election.Proclaim', { leader, value: bytes(value) });
  expect(text((await node.call('Election.Leader', { name })).kv?.value)).toBe('a3');
  expect(rival.status).toBeUndefined();
  await node.call('Election.Resign', { leader });
  expect(await rival.ended()).toBe('OK');
  expect(await statusOf(node.call('Election.Proclaim', { leader, value: bytes('late') }))).toBe(
    '2 election: not leader',
  );
  observer.setWritable(true);
  expect((await observer.take(4)).map(({ kv: seen }) => text(seen?.value))).toEqual(['a1', 'a2', 'a3', 'b1']);
  observer.cancel();
});
