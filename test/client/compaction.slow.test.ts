// Regression tests for compaction bugs in other systems, on a cluster in virtual time.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';

const versions = 60;

test.each([0, 1, 5, 40, 500, 2_000, 2_400])(
  'etcd#17780: nothing goes back when all nodes lose power %d ms after a compaction',
  async (afterMs) => {
    await using cluster = await testCluster({ seed: afterMs + 1 });
    const kv = cluster.client();
    for (let i = 1; i <= versions; i++) await kv.put(`a/${i % 7}`, String(i));
    const { revision } = await kv.delete('a/1');
    await kv.compact(revision);
    await cluster.advance(afterMs);
    for (const node of cluster.nodes) cluster.crash(node);
    for (const node of cluster.nodes) cluster.restart(node);
    await cluster.waitFor(() => cluster.isReady);
    const found = await kv.getWithRevision('a/2');
    expect([found.revision, found.entry?.text()]).toEqual([revision, '58']);
    await expect(kv.get('a/2', { revision: revision - 1 })).rejects.toMatchObject({ code: 'COMPACTED' });
    expect((await kv.put('a/1', 'again')).revision).toBe(revision + 1);
    expect(await kv.get('a/1')).toMatchObject({ version: 1, createRevision: revision + 1 });
    cluster.check();
  },
);

test('etcd#18667, #21432: a transaction has one result, however much each node has removed', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  for (let i = 1; i <= versions; i++) await kv.put(`a/${i % 7}`, String(i));
  const { revision } = await kv.delete({ prefix: 'a/' });
  const away = cluster.nodes.find((node) => node !== cluster.leader) ?? '';
  cluster.crash(away);
  await kv.compact(revision);
  // Long enough for the others to have removed it.
  await cluster.advance(10_000);
  cluster.restart(away);
  await kv.txn({
    compare: [{ prefix: 'a/', exists: false }],
    success: [{ get: 'a/1' }, { increment: 'a/1' }, { put: 'a/2', value: 'x', previous: true }],
  });
  await kv.transact(async (scope) => {
    const entries = await scope.range({ prefix: 'a/' });
    scope.put('count', String(entries.length));
  });
  const revisions = (): Set<unknown> => new Set(cluster.nodes.map((node) => cluster.status(node).revision));
  await cluster.waitFor(() => cluster.isReady && revisions().size === 1);
  expect((await kv.get('count'))?.text()).toBe('2');
  cluster.check();
});
