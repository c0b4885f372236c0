// Membership bugs from other systems that need whole nodes to reproduce, and the effect of changes on
// concurrent writes. Raft-only cases are in test/raft/membership-bugs.test.ts.

import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

/** The leader first. */
function nodesOf(c: TestCluster): [string, string, string, ...string[]] {
  return [c.leader, ...c.nodes.filter((node) => node !== c.leader)] as [string, string, string];
}

/** A new leader rejects changes that depend on a member it has not heard from yet. */
async function untilHeard(c: TestCluster): Promise<void> {
  const raft = c.machines.find(({ name }) => name === c.leader)?.node?.raft;
  await c.waitFor(() => raft?.progress().every(({ hasResponded }) => hasResponded));
}

async function untilEqual(c: TestCluster): Promise<void> {
  await c.waitFor(() => c.isReady && new Set(c.nodes.map((node) => c.status(node).stateHash)).size === 1);
}

test('nats-server#7545: a removal, a partition and kills together lose nothing', async () => {
  await using c = await testCluster({ nodes: 5 });
  const kv = c.client({ timeoutMs: 60_000 });
  const [leader, removed, witness, ...behind] = nodesOf(c);
  await untilHeard(c);
  // The leader tests the voters before a removal. The pause holds that test open after the other voters have passed.
  c.pause(witness);
  const removal = kv.members.remove(removed);
  await c.advance(150);
  c.partition([leader, removed, witness], behind);
  const put = kv.put('a', 'acknowledged');
  await c.advance(20);
  c.resume(witness);
  await put;
  // The leader has not noticed the partition yet, so it starts a change that it cannot commit.
  const machine = c.machines.find(({ name }) => name === witness);
  await c.waitFor(() => machine?.node?.raft?.configuration.outgoingVoters);
  await c.advance(10);
  for (const node of [leader, removed, witness]) c.kill(node);
  c.heal();
  await c.advance(5_000);
  expect(c.leader).toBeUndefined();
  c.restart(witness);
  await removal;
  expect((await kv.get('a'))?.text()).toBe('acknowledged');
  await c.remove(removed);
  c.restart(leader);
  await untilEqual(c);
});

test('nats-server#7567: a node keeps its acknowledgements across a power loss while the leader is paused', async () => {
  await using c = await testCluster();
  const kv = c.client({ timeoutMs: 30_000 });
  const [leader, witness, behind] = nodesOf(c);
  c.partition([leader, witness], [behind]);
  await kv.put('a', 'acknowledged');
  c.crash(witness);
  c.pause(leader);
  c.kill(behind);
  c.heal();
  for (const node of [witness, behind]) c.restart(node);
  expect(await c.waitFor(() => c.leader)).toBe(witness);
  expect((await kv.get('a'))?.text()).toBe('acknowledged');
  c.resume(leader);
  await untilEqual(c);
});

test('etcd#16798: a node is added while a member is down', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const [, down] = nodesOf(c);
  c.kill(down);
  await c.advance(5_000);
  await kv.members.promote(await c.add());
  expect((await kv.members.list()).filter(({ role }) => role === 'voter')).toHaveLength(4);
  await kv.put('a', '1');
});

test('openraft before April 2025: two changes at once leave no joint configuration behind', async () => {
  await using c = await testCluster({ nodes: 5 });
  const [leader, follower, ...staying] = nodesOf(c);
  await untilHeard(c);
  await Promise.all([c.remove(leader), c.remove(follower)]);
  const members = await c.client().members.list();
  expect(members.map(({ id, role }) => [id, role])).toEqual(staying.map((id) => [id, 'voter']));
});

test('replacing a follower, and then the leader, leaves no gap over 100 ms in the writes', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('count', '0');
  let [isWriting, written, gapMs] = [true, 0, 0];
  // Measure each writer separately, so that one cannot hide the other's stall.
  const write = async (): Promise<void> => {
    while (isWriting) {
      const sinceMs = c.now;
      await kv.increment('count');
      gapMs = Math.max(gapMs, c.now - sinceMs);
      written++;
    }
  };
  const writers = Promise.all([write(), write()]);
  const [leader, follower] = nodesOf(c);
  for (const node of [follower, leader]) {
    expect(c.leader).toBe(leader);
    await c.replace(node);
    const before = written;
    await c.waitFor(() => written > before + 100);
  }
  isWriting = false;
  await writers;
  expect(gapMs).toBeLessThanOrEqual(100);
  expect((await kv.get('count'))?.text()).toBe(String(written));
});
