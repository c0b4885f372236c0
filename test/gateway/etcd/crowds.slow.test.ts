// A fleet that renews its leases, or queues for one mutex, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import { ReadTurns } from '../../../src/server/api/read-turns.js';
import { ShortPages } from '../../../src/server/api/short-pages.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { bytes, EtcdNode, pairs, statusOf } from './harness.js';

let cluster: TestCluster;
let node: EtcdNode;

beforeEach(async () => {
  cluster = await testCluster({ seed: 4 });
  node = new EtcdNode(cluster, followerOf(cluster));
});
afterEach(async () => {
  vi.restoreAllMocks();
  await cluster.close();
});

const oldest = { key: 'lock/', range_end: 'lock0', limit: 1, sort_target: 'CREATE', sort_order: 'ASCEND' } as const;
const joinQueue = (key: string, options = {}) =>
  node.call('KV.Txn', { success: [{ request_put: { key, value: bytes('own') } }, { request_range: oldest }] }, options);

test("an applied transaction waits for its turn to read until its client's deadline", async () => {
  const { clock, timers } = node.backend.env;
  await node.put('lock/holder', 'first');
  vi.spyOn(ShortPages.prototype, 'hasBudget', 'get').mockReturnValue(false);
  const noTurn = vi.spyOn(ReadTurns.prototype, 'peek').mockReturnValue(undefined);
  timers.set(20_000, () => noTurn.mockRestore());
  const impatient = statusOf(joinQueue('lock/impatient', { deadlineMs: clock.nowMs() + 10_000 }));
  for (const { responses } of await Promise.all(Array.from({ length: 50 }, (_, at) => joinQueue(`lock/${at}`))))
    expect(pairs(responses[1]?.response_range?.kvs)).toEqual(['lock/holder=first']);
  expect(await impatient).toMatch(/timed out/);
});

test('the read of a cancelled call leaves the queue', async () => {
  await node.put('lock/holder');
  vi.spyOn(ShortPages.prototype, 'hasBudget', 'get').mockReturnValue(false);
  vi.spyOn(ReadTurns.prototype, 'peek').mockReturnValue(undefined);
  const serve = vi.spyOn(node.server, 'serveUnary');
  node.backend.env.timers.set(1_000, () => serve.mock.lastCall?.[2].cancel());
  expect(await statusOf(node.call('KV.Range', oldest))).not.toBe('OK');
});

test('a sorted range with a limit holds only its result', async () => {
  // Each key is older than all that precede it, so each is the best so far.
  await Promise.all(Array.from({ length: 300 }, (_, at) => node.put(`lock/${999 - at}`, 'v'.repeat(1_000))));
  const small = new EtcdNode(cluster, cluster.leader, { bufferedBytesMax: 25_000 });
  for (const limit of [1, 3, 20]) {
    const { kvs, count, more } = await small.call('KV.Range', { ...oldest, limit });
    expect(pairs(kvs)).toEqual(Array.from({ length: limit }, (_, at) => `lock/${999 - at}=${'v'.repeat(1_000)}`));
    expect([count, more]).toEqual([300, true]);
  }
});

test.each(['native', 'HTTP', 'etcd'] as const)(
  'a loop of renewals through the %s API does not wait for the renewals of other clients',
  async (api) => {
    const { backend } = node;
    const { ID } = await node.call('Lease.LeaseGrant', { TTL: 60 });
    const [kv, other] = [await cluster.client(), await cluster.client()];
    const stream = node.open('Lease.LeaseKeepAlive');
    const operation = { kind: 'keepLeases', leaseIds: [Number(ID)] } as const;
    let doneCount = 0;
    const renew = {
      native: () => void kv.keepLeaseAlive(Number(ID)).then(() => doneCount++),
      HTTP: () =>
        void backend.execute({ kind: 'write', operation }, { principal: anonymousPrincipal }).then(() => doneCount++),
      etcd: () => void stream.send({ ID }),
    }[api];
    const otherStream = node.open('Lease.LeaseKeepAlive');
    for (let count = 0; count < 200; count++) {
      backend.env.timers.set(25 * count, () => void other.keepLeaseAlive(Number(ID)).catch(() => undefined));
      backend.env.timers.set(25 * count + 12, () => void otherStream.send({ ID }));
    }
    await cluster.advance(1_000);
    const startMs = cluster.now;
    for (let count = 0; count < 30; count++) {
      renew();
      while (doneCount + stream.responses.length === count) await cluster.advance(1);
    }
    // In virtual time, a write through a follower takes about 2 ms.
    expect((cluster.now - startMs) / 30).toBeLessThan(5);
  },
);

test('listings that share a scan share their response only if it is the same', async () => {
  await Promise.all(Array.from({ length: 200 }, (_, at) => node.put(`services/${100 + at}`, 'address')));
  const all = { key: 'services/', range_end: 'services0' };
  const max_mod_revision = (await node.call('KV.Range', { key: 'services/249' })).kvs[0]?.mod_revision;
  const serve = vi.spyOn(node.server, 'serveUnary');
  const requests = [all, all, { ...all, max_mod_revision }, { ...all, keys_only: true }];
  const responses = await Promise.all(requests.map((request) => node.call('KV.Range', request)));
  expect(responses.map(({ kvs }) => pairs(kvs).at(-1))).toEqual(
    ['299=address', '299=address', '249=address', '299='].map((pair) => `services/${pair}`),
  );
  expect(new Set(serve.mock.settledResults.map(({ value }) => value as unknown)).size).toBe(3);
});
