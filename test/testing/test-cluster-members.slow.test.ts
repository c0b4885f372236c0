// Adds, removes and replaces test cluster nodes, under a client that knows only the original ones.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from './test-cluster-fixture.js';

watchUnhandled();

test('every node is replaced, the leader as well, and a client notices nothing', async () => {
  await using c = await testCluster({ seed: 7 });
  const kv = c.client();
  await kv.put('a', 'before');
  for (const node of ['n1', 'n2', 'n3']) {
    const next = await c.replace(node);
    await kv.put(next, 'x');
  }
  expect(c.nodes).toEqual(['n4', 'n5', 'n6']);
  expect((await kv.get('a'))?.text()).toBe('before');
  expect(await kv.count()).toBe(4);
  const states = (): Set<unknown> => new Set(c.nodes.map((node) => c.status(node).stateHash));
  await c.waitFor(() => c.isReady && states().size === 1);
  c.check();
});

test('a lost node is replaced', async () => {
  await using c = await testCluster();
  const lost = c.leader;
  c.crash(lost);
  await c.waitFor(() => c.leader);
  expect(await c.replace(lost)).toBe('n4');
  expect(c.nodes).not.toContain(lost);
  await c.waitFor(() => c.isReady);
  await c.client().put('a', '1');
});

test('a cluster grows from one node and shrinks again', async () => {
  await using c = await testCluster({ nodes: 1 });
  const kv = c.client();
  await kv.put('a', '1');
  expect([await c.add(), await c.add()]).toEqual(['n2', 'n3']);
  const listed = async (): Promise<string[]> => (await kv.members.list()).map(({ id, role }) => `${id} ${role}`);
  await c.waitFor(async () => (await listed()).join() === 'n1 voter,n2 voter,n3 voter');
  await c.remove('n1');
  await c.remove(c.leader);
  expect(c.nodes).toHaveLength(1);
  expect((await kv.get('a'))?.text()).toBe('1');
  const [last] = c.nodes;
  expect(await errorOf(c.remove(last))).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await errorOf(c.remove('n1'))).toMatchObject({
    message: expect.stringContaining('there is no node'),
  });
});

test('a new leader does not count on a member that it has not heard from', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const [old] = [c.leader ?? expect.fail('there is a leader')];
  const [next, dead] = c.nodes.filter((node) => node !== old) as [string, string];
  c.kill(dead);
  await c.advance(10_000);
  await kv.members.transfer(next);
  // After this removal, every quorum would need the dead node.
  expect(await errorOf(kv.members.remove(old))).toMatchObject({ code: 'CONFLICT' });
  await kv.put('a', '1');
});

test('a new leader does not count on a connected member that has not responded', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const old = c.leader ?? expect.fail('there is a leader');
  const [next, paused] = c.nodes.filter((node) => node !== old) as [string, string];
  await kv.put('a', '1');
  // The links of a paused node stay up, so only the missing response reveals it.
  c.pause(paused);
  await kv.members.transfer(next);
  await errorOf(kv.members.remove(old));
  const leader = c.machines.find(({ name }) => name === next)?.node?.raft;
  expect(leader?.configuration.outgoingVoters).toBeUndefined();
  await kv.put('a', '2');
});

test('a leader that has just taken over removes the one before it', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const old = c.leader ?? expect.fail('there is a leader');
  const [next, late] = c.nodes.filter((node) => node !== old) as [string, string];
  await kv.put('a', '1');
  c.kill(late);
  await kv.members.transfer(next);
  const removal = kv.members.remove(old).catch((error: unknown) => error);
  await c.advance(20);
  c.restart(late);
  expect(await removal).toBeUndefined();
});

test('there are seven nodes at most, and a change needs a majority', async () => {
  await using c = await testCluster({ nodes: 7 });
  expect(await errorOf(c.add())).toMatchObject({ code: 'INVALID_ARGUMENT' });
  await using small = await testCluster({ nodes: 2 });
  small.kill('n1');
  expect(await errorOf(small.replace('n1'))).toMatchObject({ code: 'TIMEOUT' });
  expect(small.nodes).toEqual(['n1', 'n2']);
});
