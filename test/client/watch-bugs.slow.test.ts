// Regression tests for watch bugs reported in other systems, on a cluster in virtual time.

import { expect, test } from 'vitest';
import type { Watch } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

/** Revisions of the events through one of them, in the order in which they are given. */
async function revisionsThrough(watch: Watch, last: number): Promise<number[]> {
  const revisions: number[] = [];
  for await (const { revision, events, more } of watch) {
    revisions.push(...events.map(() => revision));
    if (revision >= last && !more) return revisions;
  }
  throw new Error(`the watch ended before revision ${last}`);
}

const from = (first: number, last: number): number[] => Array.from({ length: last - first + 1 }, (_, at) => first + at);

function followersOf(cluster: TestCluster): string[] {
  return cluster.nodes.filter((node) => node !== cluster.leader);
}

test('etcd#17529, #17247: a watcher that catches up during writes gets every change once', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  const value = 'v'.repeat(5_000);
  for (let i = 0; i < 100; i++) await kv.put('k', value);
  const watches = Array.from({ length: 20 }, () => kv.watch({ startRevision: 1 }));
  const seen = Promise.all(watches.map((watch) => revisionsThrough(watch, 300)));
  await Promise.all(Array.from({ length: 200 }, () => kv.put('k', value)));
  for (const revisions of await seen) expect(revisions).toEqual(from(1, 300));
  cluster.check();
});

test('etcd#15271: a watch does not go back in time on a lagging node', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  const watch = cluster.client().watch({ startRevision: 1 });
  const seen = revisionsThrough(watch, 60);
  for (let i = 1; i <= 60; i++) {
    await kv.put('k', String(i));
    const [one = '', other = ''] = followersOf(cluster);
    // One node lags, then the other fails, so its watchers move to the lagging one.
    if (i === 10) cluster.partition([one], [cluster.leader ?? '', other]);
    if (i === 40) {
      cluster.heal();
      cluster.crash(other);
      await cluster.advance(20);
      cluster.restart(other);
    }
  }
  expect(await seen).toEqual(from(1, 60));
  cluster.check();
});

test('etcd#15220: a position is never ahead of what was given', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  const watch = kv.watch({ prefix: 'k/', startRevision: 1 });
  for (let i = 0; i < 30; i++) await kv.put(i % 3 === 0 ? `k/${i}` : `other/${i}`, 'v'.repeat(9_000));
  await cluster.advance(5_000);
  for (let taken = 0; taken < 10; taken++) {
    const { value } = await watch.next();
    const next = 3 * (taken + 1) + 1;
    expect(value?.revision).toBe(next - 3);
    if (taken < 9) expect(watch.position?.revision).toBeLessThan(next);
  }
  await cluster.waitFor(() => watch.position?.revision === 30);
  watch.close();
});

test('etcd#18089, #19179: a delete is delivered although its revision is compacted immediately', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await kv.put('k', '1');
  const watch = kv.watch({ key: 'k' });
  await watch.started;
  const { revision } = await kv.delete('k');
  await kv.compact(revision);
  await cluster.advance(1_000);
  expect((await watch.next()).value).toMatchObject({
    kind: 'changes',
    events: [{ kind: 'delete', revision }],
  });
  // A later watcher gets an empty snapshot.
  const late = kv.watch({ key: 'k', startRevision: revision });
  expect((await late.next()).value).toMatchObject({ kind: 'resync', revision, events: [], more: false });
  for (const each of [watch, late]) each.close();
});

test('etcd#20221: a watch that starts in the future gets no earlier changes', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await kv.put('k', '1');
  const watch = kv.watch({ startRevision: 20 });
  await watch.started;
  for (let i = 2; i <= 25; i++) {
    await kv.put('k', String(i));
    if (i === 10) {
      const [follower] = followersOf(cluster);
      cluster.crash(follower);
      cluster.restart(follower);
    }
  }
  expect(await revisionsThrough(watch, 25)).toEqual(from(20, 25));
});

test('etcd#8980, #8615: a node that hangs is left for another', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  const watch = kv.watch({ startRevision: 1 });
  const seen = revisionsThrough(watch, 20);
  for (let i = 1; i <= 20; i++) {
    await kv.put('k', String(i));
    if (i % 5 !== 0) continue;
    const node = followersOf(cluster)[(i / 5) % 2];
    cluster.pause(node);
    await cluster.advance(10_000);
    cluster.resume(node);
  }
  expect(await seen).toEqual(from(1, 20));
  cluster.check();
});
