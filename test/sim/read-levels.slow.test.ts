// Tests local reads: a client never sees a state older than one it has written or seen, even on a lagging
// follower or after a failover.

import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';

const stale = { consistency: 'serializable', readFrom: 'nearest' } as const;
const levels = [stale, { ...stale, consistency: { maxStalenessMs: 60_000 } } as const];

interface Lagging {
  readonly c: TestCluster;
  readonly follower: string;
  readonly others: readonly string[];
}

/** All nodes hold a = old. One follower is then cut off from its peers, but still serves clients. */
async function withLagging(): Promise<Lagging> {
  const c = await testCluster();
  await c.client({ name: 'first' }).put('a', 'old');
  await c.waitFor(() => c.nodes.every((node) => (c.status(node).revision ?? 0) > 0));
  // Lets the follower serve bounded-staleness reads.
  for (let i = 0; i < 10; i++) await c.client().get('a', { readFrom: 'nearest' });
  const follower = c.nodes.find((node) => node !== c.leader) ?? '';
  const others = c.nodes.filter((node) => node !== follower);
  for (const other of others) {
    c.cut(follower, other);
    c.cut(other, follower);
  }
  return { c, follower, others };
}

function leaveOnly({ c, others }: Lagging, client: string): void {
  for (const other of others) {
    c.cut(client, other);
    c.cut(other, client);
  }
}

test.each(levels)('a lagging follower does not show a client less than it has written: %o', async (level) => {
  const world = await withLagging();
  await using c = world.c;
  const kv = c.client({ name: 'writer' });
  await kv.put('a', 'new');
  for (let i = 0; i < 30; i++) expect((await kv.get('a', level))?.text()).toBe('new');
  leaveOnly(world, 'writer');
  const error = await errorOf(kv.get('a', { ...level, timeoutMs: 3_000 }));
  expect(['TIMEOUT', 'UNAVAILABLE']).toContain(error.code);
  c.heal();
  expect((await kv.get('a', level))?.text()).toBe('new');
});

test("a client that has seen nothing newer gets the follower's state", async () => {
  const world = await withLagging();
  await using c = world.c;
  await c.client().put('a', 'new');
  const kv = c.client({ name: 'stranger' });
  leaveOnly(world, 'stranger');
  expect((await kv.get('a', stale))?.text()).toBe('old');
});

test('a read at any level includes what a watch has delivered', async () => {
  const world = await withLagging();
  await using c = world.c;
  const kv = c.client({ name: 'watcher' });
  await using watch = kv.watch({ key: 'a' });
  await watch.started;
  await c.client().put('a', 'new');
  for await (const batch of watch) if (batch.events.length > 0) break;
  leaveOnly(world, 'watcher');
  const error = await errorOf(kv.get('a', { ...stale, timeoutMs: 3_000 }));
  expect(['TIMEOUT', 'UNAVAILABLE']).toContain(error.code);
});

test('after a failover a client sees what it has written, and reads on', async () => {
  await using c = await testCluster({ nodes: 5 });
  const kv = c.client();
  for (let round = 0; round < 3; round++) {
    await kv.put('a', `${round}`);
    const former = c.leader;
    c.crash(former);
    for (const level of [stale, { consistency: 'leaderLease' } as const]) {
      expect((await kv.get('a', level))?.text()).toBe(`${round}`);
    }
    c.restart(former);
  }
});

test('a leader paused during a read does not serve stale data to a later read (etcd#20418)', async () => {
  await using c = await testCluster();
  const writer = c.client();
  for (let step = 0; step < 12; step++) {
    const name = `reader${step}`;
    const reader = c.client({ name });
    await reader.put('a', 'old');
    const old = c.leader;
    const others = c.nodes.filter((node) => node !== old);
    c.partition([name], others);
    const early = reader.get('a');
    await c.advance(step / 4);
    c.pause(old);
    await writer.put('a', 'new');
    // The leader sees this read together with the acknowledgements for the earlier one.
    const late = reader.get('a');
    await c.advance(5);
    c.resume(old);
    await c.advance(50);
    c.heal();
    expect((await late)?.text()).toBe('new');
    await early;
    await reader.close();
    await c.waitFor(() => c.isReady);
  }
  c.check();
});
