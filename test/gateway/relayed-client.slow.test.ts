// Native clients that cannot connect to the leader, as behind a port forward or a load balancer.

import { describe, expect, test } from 'vitest';
import { ClientEngine } from '../../src/client/engine/engine.js';
import { formatLevels } from '../../src/kv/format-level.js';
import { testCluster, type TestCluster } from '../../src/testing/cluster/test-cluster.js';
import { FakeCluster } from '../client/fake-cluster.js';
import { FakeWorld, type FakeLink, type FakeNode } from '../client/fake-world.js';
import { putRequest } from '../client/harness.js';
import { followerOf } from './backends.js';

/** A client that can reach one follower only. */
function confinedClient(cluster: TestCluster) {
  const [leader = '', follower] = [cluster.leader, followerOf(cluster)];
  const kv = cluster.client({ name: 'outside' });
  cluster.partition(
    ['outside'],
    cluster.nodes.filter((name) => name !== follower),
  );
  return { kv, leader, follower };
}

describe('a client that reaches one follower', () => {
  test('writes, locks, reads at every level and takes backups', async () => {
    await using cluster = await testCluster();
    const { kv } = confinedClient(cluster);
    const lease = await kv.lease({ ttlMs: 2_000 });
    await kv.put('a', '1', { lease });
    await kv.withLock('job', (lock) => kv.put('guarded', 'x', { guard: lock }));
    await kv.transact(async (tx) => tx.put('b', (await tx.get('a'))?.text() ?? ''));
    await expect(kv.put('b', '2', { ifAbsent: true })).rejects.toMatchObject({ code: 'CONFLICT' });
    await cluster.advance(6_000);
    for (const consistency of ['linearizable', 'leaderLease', 'serializable'] as const)
      expect((await kv.get('a', { consistency }))?.text()).toBe('1');
    let backupBytes = 0;
    for await (const chunk of await kv.backup()) backupBytes += chunk.length;
    expect(backupBytes).toBeGreaterThan(0);
  });

  test('sees and manages the whole cluster', async () => {
    await using cluster = await testCluster();
    const { kv, leader, follower } = confinedClient(cluster);
    const other = cluster.nodes.find((name) => name !== leader && name !== follower) ?? '';
    const leaders: (string | undefined)[] = [];
    kv.on('leader', (node) => leaders.push(node?.id));
    expect(await kv.members.list()).toHaveLength(3);
    expect(await kv.raiseFormat(formatLevels.max)).toBe(formatLevels.max);
    await kv.members.transfer(other);
    cluster.kill(leader);
    const status = await kv.status();
    expect(status).toMatchObject({ leader: other, hasQuorum: true });
    expect(status.nodes.filter(({ reachable }) => !reachable).map(({ id }) => id)).toEqual([leader]);
    expect(leaders.filter((id) => id !== undefined)).toEqual([leader, other]);
  });

  test('opens a session after a long silence', async () => {
    await using cluster = await testCluster();
    await cluster.advance(65_000);
    const { kv } = confinedClient(cluster);
    expect((await kv.increment('n')).value).toBe(1);
  });

  test.each(['crash', 'kill', 'pause'] as const)('applies each write once across a %s of the leader', async (fault) => {
    await using cluster = await testCluster();
    const { kv, leader } = confinedClient(cluster);
    const { revision } = await kv.increment('n');
    const pending = Array.from({ length: 5 }, () => kv.increment('n', 1, { timeoutMs: 2_500 }));
    await cluster.waitFor(() => (cluster.status(leader).revision ?? 0) > revision);
    cluster[fault](leader);
    expect((await Promise.all(pending)).map(({ value }) => value).sort()).toEqual([2, 3, 4, 5, 6]);
    expect((await kv.get('n'))?.text()).toBe('6');
  });

  test('connects to the leader as soon as it can', async () => {
    await using cluster = await testCluster();
    const { kv, leader } = confinedClient(cluster);
    await kv.put('a', '1');
    let address: string | undefined;
    kv.on('leader', (node) => (address = node?.address));
    cluster.heal();
    await cluster.waitFor(() => address?.startsWith(leader));
    cluster.partition(['outside'], [leader]);
    expect((await kv.increment('n', 1, { timeoutMs: 20_000 })).value).toBe(1);
    expect(address?.startsWith(leader)).toBe(false);
  });
});

test('a client behind a load balancer leaves a node that does not reach the leader', () => {
  const world = new FakeWorld(1);
  const cluster = new FakeCluster(world, 3);
  // The followers know no leader, so only the third connection is of use.
  for (const node of cluster.nodes) node.isCutOff = node !== cluster.leader;
  const order = [...cluster.nodes.filter((node) => node !== cluster.leader), cluster.leader];
  const targets = new Map<FakeLink, FakeNode | undefined>();
  world.nodes.set('balancer:7401', {
    accept: () => 'accept',
    onOpen: (link) => targets.set(link, order[targets.size]).get(link)?.onOpen(link),
    onFrame: (link, frame) => targets.get(link)?.onFrame(link, frame),
    onClosed: (link) => targets.get(link)?.onClosed(link),
  });
  const engine = new ClientEngine(world.env, { endpoints: ['balancer:7401'], endpointsOnly: true });
  world.handler = engine.networkHandler;
  engine.start();
  world.run(20_000);
  expect(targets.size).toBe(1);
  const results: unknown[] = [];
  engine.submit(putRequest('a', '1'), 10_000, (result) => results.push(result));
  world.run(10_000);
  expect(results).toMatchObject([{ kind: 'written', code: 'OK' }]);
  expect(targets.size).toBe(3);
});
