// No single membership command stops a cluster, and each acts on the member that its name means.

import { describe, expect, test, vi } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

const nowhere = 'typo.sim:7400';

function followersOf(c: TestCluster): [string, string] {
  return c.nodes.filter((node) => node !== c.leader) as [string, string];
}

describe('a move to an address where nothing responds', () => {
  test.each(['follower', 'leader'])('is refused for a %s that the majority needs', async (role) => {
    await using c = await testCluster();
    const kv = c.client();
    const [down, follower] = followersOf(c);
    const moved = role === 'leader' ? (c.leader ?? '') : follower;
    await kv.put('a', '1');
    // The leader has heard from it a moment ago.
    c.kill(down);
    expect(await errorOf(kv.members.move(moved, nowhere))).toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining(
        `the remaining voters are not a majority (1 of 3 voters): bring back or replace ${down}`,
      ),
    });
    await kv.put('a', '2');
  });

  test.each(['move', 'remove'])('is not counted on by the %s that follows at once', async (change) => {
    await using c = await testCluster();
    const kv = c.client();
    const [first, second] = followersOf(c);
    await kv.members.move(first, nowhere);
    const next = change === 'move' ? kv.members.move(second, 'typo2.sim:7400') : kv.members.remove(second);
    expect(await errorOf(next)).toMatchObject({ code: 'CONFLICT' });
    await kv.put('a', '1');
  });

  test('is refused by a new leader if it needs a connected member that has not responded', async () => {
    await using c = await testCluster();
    const kv = c.client();
    const old = c.leader ?? expect.fail('there is a leader');
    const [next, paused] = followersOf(c);
    await kv.put('a', '1');
    // The links of a paused node stay up, so only the missing response reveals it.
    c.pause(paused);
    await kv.members.transfer(next);
    expect(await errorOf(kv.members.move(old, nowhere))).toMatchObject({ code: 'CONFLICT' });
    await kv.put('a', '2');
  });

  test('can be taken back, also for the leader', async () => {
    await using c = await testCluster();
    const kv = c.client();
    const { id, address } = (await kv.members.list()).find(({ isLeader }) => isLeader) ?? expect.fail();
    await kv.members.move(id, nowhere, { timeoutMs: 20_000 });
    await kv.put('a', '1');
    await kv.members.move(id, address);
    await c.waitFor(async () => (await kv.members.list()).every(({ trouble }) => trouble === ''));
    expect(await kv.members.list()).toContainEqual(expect.objectContaining({ id, address }));
  });

  test('is refused for either of two voters, unless the address stays the same', async () => {
    await using c = await testCluster({ nodes: 2 });
    const kv = c.client();
    for (const { id, address } of await kv.members.list()) {
      expect((await errorOf(kv.members.move(id, nowhere))).message).toContain('add a third voter first');
      await kv.members.move(id, address);
    }
    await kv.put('a', '1');
  });
});

/** Keeps the node from applying entries for 30 s, while it goes on receiving them. */
async function stallApplying(c: TestCluster, kv: KvorumClient, name: string): Promise<void> {
  const machine = c.machines.find((one) => one.name === name) ?? expect.fail();
  machine.stores.stuckUntilUs = (c.now + 30_000) * 1_000;
  const backlog = (): number => (machine.node?.raft?.commitIndex ?? 0) - (machine.node?.raft?.appliedIndex ?? 0);
  // As if a lot waited for the store: applying pauses for as long as a batch is being written.
  vi.spyOn(machine.node?.stateMachine ?? expect.fail(), 'activeMemtableBytes', 'get').mockReturnValue(2 ** 30);
  while (backlog() < 3) await kv.put('load', 'x');
}

describe('a member that has its log and has not applied it', () => {
  test('is not handed leadership, and writes go on meanwhile', async () => {
    await using c = await testCluster();
    const kv = c.client({ timeoutMs: 60_000 });
    const [leader, [slow]] = [c.leader, followersOf(c)];
    await stallApplying(c, kv, slow);
    const transfer = errorOf(kv.members.transfer(slow));
    await c.advance(200);
    await kv.put('a', '1', { timeoutMs: 500 });
    expect(await transfer).toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining('it is behind in applying the log'),
    });
    expect(c.leader).toBe(leader);
    await c.advance(20_000);
    await kv.members.transfer(slow);
    expect(c.leader).toBe(slow);
  });

  test('gets no vote, neither by itself nor on request', async () => {
    await using c = await testCluster({ nodes: 1 });
    const kv = c.client();
    const slow = await c.add();
    await stallApplying(c, kv, slow);
    await c.advance(1_500);
    await c.add();
    await c.advance(3_000);
    const roles = async (): Promise<string> => (await kv.members.list()).map(({ role }) => role).join();
    expect((await errorOf(kv.members.promote(slow, { timeoutMs: 2_000 }))).message).toContain('to apply its log');
    expect(await roles()).toBe('voter,newcomer,newcomer');
    await c.advance(30_000);
    expect(await roles()).toBe('voter,voter,voter');
  });
});

test('a transfer to a member that is down holds up no write', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const [down] = followersOf(c);
  await kv.put('a', '1');
  c.kill(down);
  const transfer = errorOf(kv.members.transfer(down));
  await c.advance(200);
  await kv.put('a', '2', { timeoutMs: 500 });
  expect(await transfer).toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('not responding'),
  });
});
