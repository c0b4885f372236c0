// Revocation and expiry reach running watches, waiting reads and connections on every node.

import { expect, test } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { followerOf } from '../gateway/backends.js';
import { accessWorld, codeOf, readWrite, type Cluster } from './world.js';

/** Collects a watch's keys, followed by the code of the error that ends it. */
async function watching(kv: KvorumClient, prefix: string): Promise<string[]> {
  const seen: string[] = [];
  const watch = kv.watch({ prefix });
  await watch.started;
  const read = async (): Promise<void> => {
    for await (const { events } of watch) for (const { keyText } of events) seen.push(keyText);
  };
  void codeOf(read()).then((code) => seen.push(code));
  return seen;
}

const connectionsOf = (cluster: Cluster): number =>
  cluster.machines.reduce((sum, { node }) => sum + (node?.gauges.connections.client ?? 0), 0);

test('a watch ends when it loses its right, before any later change, and others continue', async () => {
  const { cluster, admin, user } = await accessWorld({ isEnabled: false });
  const { kv } = await user('ada', {
    grants: [
      { prefix: 'a/', read: true },
      { prefix: 'b/', read: true },
    ],
  });
  const watches = [await watching(cluster.client(), 'a/'), await watching(kv, 'a/'), await watching(kv, 'b/')];
  await admin.access.enable();
  await admin.put('a/1', '');
  await cluster.advance(200);
  await admin.access.putRole({ name: 'ada', ...readWrite('b/') });
  await admin.batch([
    { put: 'a/2', value: '' },
    { put: 'b/2', value: '' },
  ]);
  await cluster.advance(1_000);
  expect(watches).toEqual([['DENIED'], ['a/1', 'DENIED'], ['b/2']]);
});

test('revoking a token closes its connections on all nodes within a second', async () => {
  const { cluster, admin, user } = await accessWorld();
  const { kv, id } = await user('ada', readWrite('a/'));
  const seen = await watching(kv, 'a/');
  await cluster.advance(500);
  const lost = new Set<string>();
  kv.on('disconnected', (node) => lost.add(node.id));
  await admin.access.revokeToken(id);
  await cluster.advance(1_000);
  expect([lost.size, seen]).toEqual([3, ['DENIED']]);
  expect(await codeOf(kv.put('a/1', ''))).toBe('DENIED');
});

test('an expired token closes its connections', async () => {
  const { cluster, admin } = await accessWorld({ nodes: 1 });
  const kv = cluster.client({
    token: (await admin.access.createToken('admin', { ttlMs: 2_000 })).token,
  });
  await kv.get('a');
  const before = connectionsOf(cluster);
  const seen = await watching(kv, '');
  await cluster.advance(3_000);
  expect([connectionsOf(cluster), seen]).toEqual([before - 1, ['DENIED']]);
});

test('a read that waits while its right is taken away returns nothing', async () => {
  const { admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('a/'));
  const { revision } = await kv.put('a/1', 'old');
  const read = codeOf(kv.get('a/1', { minRevision: revision + 1 }));
  await kv.get('a/1');
  await admin.access.removeRole('ada');
  await admin.put('a/1', 'secret');
  expect(await read).toBe('DENIED');
});

test('a partitioned node stops serving keys, because it cannot learn of a revocation', async () => {
  const { cluster, user } = await accessWorld();
  const { kv } = await user('ada', readWrite('a/'));
  await kv.put('a/1', '');
  const alone = followerOf(cluster);
  await cluster.advance(500);
  cluster.partition([alone, 'ada'], [...cluster.nodes.filter((node) => node !== alone), 'admin']);
  await cluster.advance(10_000);
  expect(await codeOf(kv.get('a/1', { consistency: 'serializable', readFrom: 'nearest' }))).not.toBe('OK');
});

test("a user sees only its own leases, root sees all, and an undo can stay within a user's keys", async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1, isEnabled: false });
  const { kv } = await user('ada', readWrite('a/'));
  const ownerless = await cluster.client().grantLease({ ttlMs: 60_000 });
  await kv.grantLease({ ttlMs: 60_000 });
  await admin.access.enable();
  expect([(await kv.leases()).length, (await admin.leases()).length]).toEqual([1, 2]);
  expect(await codeOf(kv.leaseKeys(ownerless))).toBe('DENIED');
  const { revision } = await admin.batch([
    { put: 'a/1', value: '' },
    { put: 'b/1', value: '' },
  ]);
  expect(await codeOf(kv.undo(revision))).toBe('DENIED');
  expect(await kv.undo(revision, { prefix: 'a/' })).toMatchObject({ keys: 1 });
});

test('a restarted cluster is still closed', async () => {
  const { cluster, user } = await accessWorld();
  const { kv } = await user('ada', readWrite('a/'));
  for (const node of cluster.nodes) cluster.crash(node);
  for (const node of cluster.nodes) cluster.restart(node);
  expect([
    await codeOf(kv.put('a/1', '')),
    await codeOf(kv.put('b/1', '')),
    await codeOf(cluster.client().get('a/1')),
  ]).toEqual(['OK', 'DENIED', 'DENIED']);
  cluster.check();
});
