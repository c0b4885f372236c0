// Priorities in a whole cluster, in virtual time and with the default timeouts.

import { expect, test } from 'vitest';
import { statusLines } from '../../../src/cli/commands/status.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import type { Machine } from '../../../src/sim/world/machine/machine.js';
import { watchUnhandled } from '../../testing/test-cluster-fixture.js';

watchUnhandled();

const settleMs = 30_000;

function machineOf(c: TestCluster, name: string | undefined): Machine {
  return c.machines.find((machine) => machine.name === name) ?? expect.fail(`there is no machine ${name}`);
}

/** Restarts the node with a priority. */
async function givePriority(c: TestCluster, name: string, priority: number): Promise<void> {
  Object.assign(machineOf(c, name)['plan'], { priority });
  c.kill(name);
  c.restart(name);
  await c.waitFor(() => c.isReady);
}

/** Gives a follower a priority, and returns its name. */
async function preferFollower(c: TestCluster, priority = 1): Promise<string> {
  const name = c.nodes.find((node) => node !== c.leader && machineOf(c, node)['plan'].priority === undefined) ?? '';
  await givePriority(c, name, priority);
  return name;
}

/** Returns how long it took. */
async function untilLeads(c: TestCluster, name: string, timeoutMs = 3 * settleMs): Promise<number> {
  const startMs = c.now;
  await c.waitFor(() => c.leader === name, { timeoutMs });
  return c.now - startMs;
}

async function expectStableLeader(c: TestCluster, forMs: number): Promise<void> {
  const leader = await c.waitFor(() => c.leader);
  const { term } = c.status(leader);
  await c.advance(forMs);
  expect({ leader: c.leader, term: c.status(leader).term }).toEqual({ leader, term });
  const { eventCounts } = machineOf(c, leader).node ?? expect.fail();
  expect(eventCounts.countFor('handsOverForPriority')).toBeLessThanOrEqual(1);
}

test('the leadership moves to the highest priority in one transfer, and the status shows the placement', async () => {
  await using c = await testCluster({ nodes: 5, roundTripMs: 80 });
  const kv = c.client();
  const [low, high] = [await preferFollower(c, 1), await preferFollower(c, 7)];
  const termBefore = c.status(c.leader).term ?? 0;
  expect(await untilLeads(c, high)).toBeGreaterThan(settleMs - 2_000);
  await kv.put('a', '1');
  expect(c.status(high).term).toBe(termBefore + 1);
  const status = await kv.status();
  const { priority, roundTrips = [] } = status.nodes.find(({ id }) => id === low) ?? expect.fail();
  expect(priority).toBe(1);
  expect(roundTrips.map(({ durationMs }) => Math.round(durationMs / 10))).toEqual([8, 8, 8, 8]);
  const text = statusLines(status, 200).join('\n');
  expect(text).toContain(`leader priorities: ${low} 1, ${high} 7`);
  expect(text).toMatch(/^round trip from n3: to n4 8\d ms, to n5 8\d ms$/m);
});

test('a member that crashes whenever it leads waits twice as long each time', async () => {
  await using c = await testCluster();
  const preferred = await preferFollower(c);
  await untilLeads(c, preferred);
  const waits: number[] = [];
  for (let crash = 0; crash < 3; crash++) {
    await c.advance(500);
    c.kill(preferred);
    await c.waitFor(() => c.leader);
    c.restart(preferred);
    waits.push(Math.round((await untilLeads(c, preferred, 10 * settleMs)) / settleMs));
  }
  expect(waits).toEqual([1, 2, 4]);
});

test('a member that gave up the leadership for a full disk gets it back only once it has space', async () => {
  await using c = await testCluster();
  const preferred = await preferFollower(c);
  await untilLeads(c, preferred);
  const { disk } = machineOf(c, preferred);
  const freeBytes = disk.freeBytes.bind(disk);
  disk.freeBytes = () => 1_000_000;
  await c.waitFor(() => c.leader !== undefined && c.leader !== preferred, { timeoutMs: settleMs });
  await expectStableLeader(c, 2 * settleMs);
  disk.freeBytes = freeBytes;
  expect(await untilLeads(c, preferred)).toBeGreaterThan(settleMs);
});

test.each(['disk', 'stores'] as const)(
  'an idle member whose %s would hang does not get the leadership',
  async (part) => {
    await using c = await testCluster();
    const preferred = await preferFollower(c);
    await c.advance(5_000);
    machineOf(c, preferred)[part].stuckUntilUs = (c.now + 2 * settleMs) * 1_000;
    await expectStableLeader(c, 2 * settleMs);
    expect(machineOf(c, c.leader).node?.eventCounts.countFor('handsOverForPriority')).toBe(0);
    expect(await untilLeads(c, preferred)).toBeGreaterThan(settleMs - 1_000);
  },
);

test('a member that cannot reach another voter does not get the leadership', async () => {
  await using c = await testCluster();
  const preferred = await preferFollower(c);
  c.partition(
    [preferred],
    c.nodes.filter((node) => node !== preferred && node !== c.leader),
  );
  await expectStableLeader(c, 2 * settleMs);
  c.heal();
  await untilLeads(c, preferred);
});

test('a member that has stopped serving does not get the leadership', async () => {
  await using c = await testCluster();
  machineOf(c, await preferFollower(c)).node?.stopServingClients();
  await expectStableLeader(c, 2 * settleMs);
});

test('a manual transfer stands for ten minutes', async () => {
  await using c = await testCluster({ nodes: 4 });
  const kv = c.client();
  const preferred = await preferFollower(c);
  const [chosen = '', bystander = ''] = c.nodes.filter((node) => node !== preferred && node !== c.leader);
  await kv.members.transfer(chosen);
  // It also binds a later leader that had no part in it.
  await c.advance(1_000);
  machineOf(c, chosen).node?.stateIfServing?.replica['loop'].step({ kind: 'transferLeadership', to: bystander });
  await untilLeads(c, bystander);
  expect((await untilLeads(c, preferred, 700_000)) / 60_000).toBeCloseTo(10, 1);
});

test('during a rollout, the leadership returns only after the last restart', async () => {
  await using c = await testCluster({ nodes: 5 });
  const preferred = await preferFollower(c);
  await untilLeads(c, preferred);
  machineOf(c, preferred).restart(5_000);
  await c.advance(20_000);
  const { leader } = c;
  expect(leader).not.toBe(preferred);
  for (const node of c.nodes.filter((other) => other !== preferred && other !== leader)) {
    machineOf(c, node).restart(5_000);
    await c.advance(20_000);
    expect(c.leader).toBe(leader);
  }
  await untilLeads(c, preferred, settleMs);
});

test('a priority does not move the leadership to a member whose syncs are slow', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const preferred = await preferFollower(c);
  for (const endMs = c.now + 1.5 * settleMs; c.now < endMs; await c.advance(3_000)) {
    machineOf(c, preferred).disk.stuckUntilUs = (c.now + 600) * 1_000;
    await kv.put('a', '1');
  }
  expect(c.leader).not.toBe(preferred);
  await untilLeads(c, preferred);
});
