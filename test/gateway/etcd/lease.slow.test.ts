// etcd's Lease service through a follower, in virtual time.

import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { mebibyte } from '../../../src/base/settings.js';
import { inspectionMethod } from '../../../src/client/internal.js';
import { engineBytesMax } from '../../../src/gateway/engine.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { EtcdNode, statusOf, untilVirtual } from './harness.js';

let cluster: TestCluster;
let node: EtcdNode;

beforeAll(async () => {
  cluster = await testCluster({ seed: 4 });
  node = new EtcdNode(cluster, followerOf(cluster));
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

const grant = (TTL: number, ID = 0n) => node.call('Lease.LeaseGrant', { TTL, ID });
const user = (name: string) => ({ principal: { name: `kvorum://test/user/${name}` } });

test('ids and TTLs of grants', async () => {
  expect(await grant(-5, 7n)).toMatchObject({ ID: 7n, TTL: 2 });
  expect(await statusOf(grant(10, 7n))).toBe('9 etcdserver: lease already exists');
  expect((await grant(9_000_000_000)).TTL).toBe(9_000_000_000);
  expect(await statusOf(grant(9_000_000_001))).toBe('11 etcdserver: too large lease TTL');
  for (const ID of [-1n, 2n ** 53n]) {
    expect(await statusOf(grant(10, ID))).toMatch(/^3 kvorum: lease ID/);
    expect(await statusOf(node.call('Lease.LeaseRevoke', { ID }))).toBe('5 etcdserver: requested lease not found');
    expect(await node.call('Lease.LeaseTimeToLive', { ID })).toMatchObject({ ID, TTL: -1 });
  }
});

test('a lease is listed with its keys and its running TTL, and any user can revoke it', async () => {
  const { ID } = await node.call('Lease.LeaseGrant', { TTL: 600 }, user('ada'));
  for (const key of ['b', 'a']) await node.put(key, 'v', { lease: Number(ID) });
  await cluster.advance(2_200);
  expect(await node.call('Lease.LeaseTimeToLive', { ID, keys: true })).toMatchObject({
    TTL: 597,
    grantedTTL: 600,
    keys: ['a', 'b'],
  });
  expect((await node.call('Lease.LeaseTimeToLive', { ID })).keys).toEqual([]);
  expect((await node.call('Lease.LeaseLeases', {})).leases).toContainEqual({ ID });
  await node.call('Lease.LeaseRevoke', { ID }, user('bob'));
  expect((await node.call('KV.Range', { key: 'a', range_end: 'c' })).count).toBe(0);
  expect((await node.call('Lease.LeaseTimeToLive', { ID })).TTL).toBe(-1);
});

test('the keys of a lease count against the memory for responses', async () => {
  const small = new EtcdNode(cluster, followerOf(cluster), { bufferedBytesMax: 1_000 });
  const { ID } = await grant(30);
  await node.put('k'.repeat(2_000), 'v', { lease: Number(ID) });
  expect(await statusOf(small.call('Lease.LeaseTimeToLive', { ID, keys: true }))).toBe(
    '8 etcdserver: too many requests',
  );
  expect(await statusOf(small.call('Lease.LeaseTimeToLive', { ID }))).toBe('OK');
});

test('keep-alives of one tick become one command, are answered in order, and a half-close ends the stream', async () => {
  const [short, long] = [(await grant(30)).ID, (await grant(60)).ID];
  const execute = vi.spyOn(node.backend, 'execute');
  const stream = node.open('Lease.LeaseKeepAlive').send(...[long, -1n, 12_345n, short, long].map((ID) => ({ ID })));
  stream.halfClose();
  expect((await stream.take(5)).map(({ ID, TTL }) => [ID, TTL])).toEqual([
    [long, 60],
    [-1n, 0],
    [12_345n, 0],
    [short, 30],
    [long, 60],
  ]);
  expect([await stream.ended(), execute.mock.calls.length]).toEqual(['OK', 1]);
});

test('keep-alives from 1,000 addresses share one command, and each lease shows its own address', async () => {
  const grants = await Promise.all(Array.from({ length: 1_000 }, () => grant(30)));
  const addresses = grants.map((_grant, at) => `10.0.${at >> 8}.${at & 255}`);
  const execute = vi.spyOn(node.backend, 'execute');
  const streams = grants.map(({ ID }, at) =>
    node.open('Lease.LeaseKeepAlive', { connection: { address: addresses[at] ?? '', isLocal: false } }).send({ ID }),
  );
  await untilVirtual(cluster, () => streams.every(({ responses }) => responses.length === 1));
  for (const stream of streams) stream.halfClose();
  expect(execute.mock.calls.length).toBe(1);
  const ids = grants.map(({ ID }) => Number(ID));
  const owners = await node.backend.withClient(anonymousPrincipal, (kv) => kv[inspectionMethod]().readLeaseOwners(ids));
  expect(ids.map((id) => owners.get(id)?.address)).toEqual(addresses);
});

test('the keep-alives that await a response are bounded over all streams', async () => {
  const stuck = new EtcdNode(cluster, followerOf(cluster));
  let leaseCount = 0;
  vi.spyOn(stuck.backend, 'execute').mockImplementation((command) => {
    if (command.kind === 'write' && command.operation.kind === 'keepLeases')
      leaseCount += command.operation.leaseIds.length;
    return new Promise(() => undefined);
  });
  const streams = Array.from({ length: 12 }, (_stream, index) =>
    stuck
      .open('Lease.LeaseKeepAlive')
      .send(...Array.from({ length: 2_000 }, (_, at) => ({ ID: BigInt(1 + 2_000 * index + at) }))),
  );
  await untilVirtual(cluster, () => leaseCount >= 20_000);
  await cluster.advance(10);
  expect(leaseCount).toBeLessThanOrEqual(20_000 + streams.length);
  for (const stream of streams) stream.cancel();
});

test('a keep-alive overtakes queued writes, and is accepted when no more writes are', async () => {
  const { ID } = await grant(30);
  const put = (valueBytes: number, signal?: AbortSignal) => {
    const operation = { kind: 'put', key: 'k', value: new Uint8Array(valueBytes) } as const;
    return node.backend.execute({ kind: 'write', operation }, { principal: anonymousPrincipal, signal });
  };
  const backlog = new AbortController();
  let write: Promise<{ revision: number }> | undefined;
  // The backlog arrives just before the keep-alive's command, and only its first write is not taken back.
  const execute = vi.spyOn(node.backend, 'execute').mockImplementationOnce((command, call) => {
    execute.mockRestore();
    write = put(mebibyte - 1);
    for (let bytes = mebibyte; bytes < engineBytesMax; bytes += mebibyte)
      put(mebibyte - 1, backlog.signal).catch(() => undefined);
    const renewal = node.backend.execute(command, call);
    backlog.abort();
    return renewal;
  });
  const [response] = await node.open('Lease.LeaseKeepAlive').send({ ID }).take(1);
  expect([response?.TTL, (await write)?.revision]).toEqual([30, (response?.header?.revision ?? NaN) + 1]);
});

test('a keep-alive that fails ends the stream instead of reporting TTL 0', async () => {
  const { ID } = await grant(30);
  vi.spyOn(node.backend, 'execute').mockRejectedValueOnce(new KvorumError('OVERLOADED', 'busy'));
  const stream = node.open('Lease.LeaseKeepAlive').send({ ID }, { ID });
  expect([await stream.ended(), stream.responses]).toEqual(['14 etcdserver: request timed out', []]);
});

test('a keep-alive reports the remaining time, and renews again if none remains', async () => {
  const { ID } = await grant(30);
  const late = (remainingMs: number) =>
    ({
      kind: 'written',
      code: 'OK',
      revision: 1,
      count: 1,
      current: undefined,
      leases: [{ state: 'alive', remainingMs }],
    }) as const;
  vi.spyOn(node.backend, 'execute').mockResolvedValueOnce(late(0)).mockResolvedValueOnce(late(4_100));
  expect(await node.open('Lease.LeaseKeepAlive').send({ ID }).take(1)).toMatchObject([{ TTL: 5 }]);
});

test('the native lease of another user is denied, not reported as missing', async () => {
  await node.backend.execute(
    { kind: 'write', operation: { kind: 'grantLease', leaseId: 99, ttlMs: 60_000 } },
    user('ada'),
  );
  const denied = '7 etcdserver: permission denied';
  expect(await node.open('Lease.LeaseKeepAlive', user('bob')).send({ ID: 99n }).ended()).toBe(denied);
  expect(await statusOf(node.call('Lease.LeaseTimeToLive', { ID: 99n }, user('bob')))).toBe(denied);
});

test('a full lease gives a permanent error', async () => {
  const lease = Number((await grant(600)).ID);
  const puts = (from: number) =>
    Array.from({ length: 128 }, (_, at) => ({ request_put: { key: `${from + at}`.padEnd(4_096, '.'), lease } }));
  for (let from = 0; from < 1_024; from += 128) await node.call('KV.Txn', { success: puts(from) });
  const full = /^9 kvorum: lease \d+ has reached its limit/;
  expect(await statusOf(node.put('one more', '', { lease }))).toMatch(full);
  expect(await statusOf(node.call('KV.Txn', { success: puts(1_024) }))).toMatch(full);
});
