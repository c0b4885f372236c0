// What a cluster reports and does when a member responds, but its log or its store hangs.

import { describe, expect, test } from 'vitest';
import { checkRollout } from '../../../src/cli/commands/member-rollout.js';
import { checkFailureTolerance } from '../../../src/cli/doctor/cluster-checks.js';
import type { ClusterObservation } from '../../../src/cli/doctor/observation.js';
import type { KvorumClient } from '../../../src/client/index.js';
import { metrics, type MetricSource } from '../../../src/server/observability/metrics.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import type { Machine } from '../../../src/sim/world/machine/machine.js';
import { errorOf } from '../../errors.js';
import { watchUnhandled } from '../../testing/test-cluster-fixture.js';

watchUnhandled();

type Part = 'log' | 'store';
/** In virtual time. */
const rolloutTimeoutMs = 5_000;
const rolloutFlags = { timeout: rolloutTimeoutMs };

function machineOf(c: TestCluster, name: string | undefined): Machine {
  return c.machines.find((machine) => machine.name === name) ?? expect.fail(`there is no machine ${name}`);
}

function hang(c: TestCluster, name: string | undefined, part: Part, forMs: number): void {
  const { disk, stores } = machineOf(c, name);
  (part === 'log' ? disk : stores).stuckUntilUs = (c.now + forMs) * 1_000;
}

function metricOf(c: TestCluster, name: string | undefined, metric: string): unknown {
  return metrics[`kvorum_${metric}`]?.read({ node: machineOf(c, name).node } as MetricSource);
}

function followersOf(c: TestCluster): string[] {
  return c.nodes.filter((node) => node !== c.leader);
}

/** Starts a write every half second, without waiting for it. */
async function writeFor(c: TestCluster, kv: KvorumClient, durationMs: number): Promise<void> {
  for (let ms = 0; ms < durationMs; ms += 500) {
    kv.put('tick', 'x').catch(() => undefined);
    await c.advance(500);
  }
}

function termOf(c: TestCluster): number {
  return Math.max(...c.machines.map(({ node }) => node?.raft?.currentTerm ?? 0));
}

describe.each<[Part, RegExp]>([
  ['log', /a storage call is hung: the \w+ (of|to) .+ has taken \d+ ms so far/],
  ['store', /a storage call is hung: the batch write to the store \S+ has taken \d+ ms so far/],
])('a follower whose %s hangs', (part, ownWarning) => {
  test('is unavailable in the status and the metrics of every node until it works again', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const [sick, healthy] = followersOf(c);
    hang(c, sick, part, 12_000);
    await writeFor(c, kv, 8_000);
    const status = await kv.status();
    expect(status).toMatchObject({ unavailable: [sick], failuresTolerated: 0, hasQuorum: true });
    const troubleOf = (id: string | undefined) => status.nodes.find((node) => node.id === id)?.trouble;
    expect(troubleOf(sick)).toMatch(ownWarning);
    expect(troubleOf(c.leader)).toContain(`node ${sick} is unavailable: a write to its ${part} has taken`);
    expect(troubleOf(healthy)).toBe('');
    expect(c.nodes.map((node) => metricOf(c, node, 'cluster_failures_tolerated'))).toEqual([0, 0, 0]);
    expect(metricOf(c, c.leader, 'cluster_member_available')).toContainEqual({ label: sick, value: 0 });
    expect(metricOf(c, sick, 'storage_call_pending_seconds')).toBeGreaterThan(5);
    expect(metricOf(c, sick, 'storage_calls_hung_total')).toBeGreaterThan(0);
    expect((await kv.members.list()).find(({ id }) => id === sick)?.trouble).toMatch(/^unavailable: /);
    await expect(checkRollout(kv, rolloutFlags)).rejects.toThrow(`repair or replace ${sick} first`);
    await writeFor(c, kv, 6_000);
    const { eventCounts } = machineOf(c, c.leader).node ?? expect.fail();
    expect([eventCounts.countFor('memberUnavailable'), eventCounts.countFor('memberAvailable')]).toEqual([1, 1]);
    expect(await checkRollout(kv, rolloutFlags)).toMatchObject({ unavailable: [], failuresTolerated: 1 });
    expect(c.nodes.map((node) => metricOf(c, node, 'cluster_failures_tolerated'))).toEqual([1, 1, 1]);
  });

  test('can be removed, but the healthy follower cannot', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const [sick = '', healthy = ''] = followersOf(c);
    hang(c, sick, part, 60_000);
    await writeFor(c, kv, 8_000);
    await expect(kv.members.remove(healthy)).rejects.toThrow(`${sick} is unavailable because a write to its ${part}`);
    await kv.members.remove(sick);
    await kv.put('a', '2');
  });
});

describe('on an idle cluster with a hung log', () => {
  test('check-rollout logs one entry, which changes no revision, and refuses', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const before = await checkRollout(kv, rolloutFlags);
    await c.advance(200);
    const [sick] = followersOf(c);
    hang(c, sick, 'log', 60_000);
    await expect(checkRollout(kv, rolloutFlags)).rejects.toThrow(`repair or replace ${sick} first`);
    const after = await kv.status();
    expect(after).toMatchObject({ unavailable: [sick], failuresTolerated: 0 });
    const [was, is] = [before, after].map(({ nodes }) => nodes.find(({ id }) => id === c.leader));
    expect([is?.commitIndex, is?.revision]).toEqual([(was?.commitIndex ?? 0) + 1, was?.revision]);
  });

  test('the removal of the healthy follower is refused', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    await c.advance(200);
    const [sick, healthy = ''] = followersOf(c);
    hang(c, sick, 'log', 60_000);
    // The probe ends after half of this timeout, which is before the follower reports its own hang.
    const error = await errorOf(kv.members.remove(healthy, { timeoutMs: rolloutTimeoutMs }));
    expect(error).toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('the test entry') });
    await kv.put('a', '2');
  });
});

test.each(['follower', 'leader'])('on an idle cluster, check-rollout finds the hung store of a %s', async (role) => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('a', '1');
  await c.advance(1_000);
  const sick = role === 'leader' ? c.leader : followersOf(c)[0];
  hang(c, sick, 'store', 4_000);
  await expect(checkRollout(kv, rolloutFlags)).rejects.toThrow(`repair or replace ${sick} first`);
  await c.advance(2_000);
  expect(await kv.status()).toMatchObject({ unavailable: [], failuresTolerated: 1 });
});

test('the probe of healthy voters waits for no heartbeat', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('a', '1');
  for (const idleMs of [1_000, 1_030, 1_030]) {
    await c.advance(idleMs);
    const startedMs = c.now;
    await checkRollout(kv, rolloutFlags);
    expect(c.now - startedMs).toBeLessThan(50);
  }
});

test('a follower that reports nothing is evaluated by the entries that it stores', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('a', '1');
  const [sick] = followersOf(c);
  const { replica } = machineOf(c, c.leader).node?.stateIfServing ?? expect.fail();
  replica.availability.receive = () => undefined;
  hang(c, sick, 'log', 60_000);
  await writeFor(c, kv, 7_000);
  expect(metricOf(c, c.leader, 'cluster_failures_tolerated')).toBe(0);
  expect(metricOf(c, sick, 'apply_lag_seconds')).toBeGreaterThan(5);
});

test('a shortage of space lowers the failures tolerated, but costs no quorum and blocks no removal', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('a', '1');
  const followers = followersOf(c);
  for (const { disk } of followers.map((name) => machineOf(c, name))) disk.capacityBytes = disk.usedBytes() + 1_000;
  await c.advance(1_000);
  expect(await kv.status()).toMatchObject({ unavailable: [], failuresTolerated: 0, hasQuorum: true });
  expect(metricOf(c, c.leader, 'cluster_failures_tolerated')).toBe(0);
  await expect(checkRollout(kv, rolloutFlags)).rejects.toThrow(`free disk space on ${followers.join(', ')} first`);
  await kv.members.remove(followers[0] ?? '');
});

describe('a leader whose store hangs', () => {
  test('hands over to the member that can apply, and keeps voting', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const [leader, [sick, healthy]] = [c.leader, followersOf(c)];
    const term = termOf(c);
    // The sick follower still applies entries in memory, and by its reports it is the further ahead.
    const { replica } = machineOf(c, leader).node?.stateIfServing ?? expect.fail();
    const receiveStateHash = replica.receiveStateHash.bind(replica);
    replica.receiveStateHash = (peer, frame) => {
      if (peer !== healthy) receiveStateHash(peer, frame);
    };
    hang(c, sick, 'store', 60_000);
    hang(c, leader, 'store', 60_000);
    await writeFor(c, kv, 4_500);
    expect(c.leader).toBe(leader);
    await writeFor(c, kv, 3_000);
    expect([c.leader, termOf(c)]).toEqual([healthy, term + 1]);
    await kv.put('a', '2');
  });

  test('stays while no member can apply, and hands over once one can', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const [leader, [first, second]] = [c.leader, followersOf(c)];
    const term = termOf(c);
    hang(c, leader, 'store', 90_000);
    hang(c, first, 'store', 15_000);
    hang(c, second, 'store', 90_000);
    await writeFor(c, kv, 15_000);
    expect([c.leader, termOf(c)]).toEqual([leader, term]);
    await writeFor(c, kv, 10_000);
    expect(c.leader).toBe(first);
  });
});

describe('leadership does not circle', () => {
  test.each<Part>(['log', 'store'])('when every write to every %s takes 7 s', async (part) => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const term = termOf(c);
    for (let round = 0; round < 4; round++) {
      for (const [i, node] of c.nodes.entries()) hang(c, node, part, 7_000 + 200 * ((i + round) % 3));
      await writeFor(c, kv, 7_500);
    }
    expect(termOf(c)).toBe(term);
  });

  test('when one store after the other stalls for 8 s, as in a long compaction', async () => {
    await using c = await testCluster();
    const kv = c.client();
    await kv.put('a', '1');
    const terms = [];
    for (let round = 0; round < 5; round++) {
      hang(c, c.leader, 'store', 8_000);
      await writeFor(c, kv, 9_000);
      terms.push(termOf(c));
    }
    const [first = 0] = terms;
    expect(terms).toEqual([first, first + 1, first + 1, first + 1, first + 1]);
  });
});

test('followers that cannot reach each other tolerate no failure, and every report names the link', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const [one = '', other = ''] = followersOf(c);
  const link = `the link between ${one} and ${other}`;
  c.cut(one, other);
  await c.advance(7_000);
  const status = await kv.status();
  expect(status).toMatchObject({ unavailable: [], failuresTolerated: 0, hasQuorum: true });
  expect(status.nodes.find(({ id }) => id === c.leader)?.trouble).toBe(`${link} is down`);
  expect(metricOf(c, c.leader, 'cluster_link_down')).toContainEqual({ label: `${one},${other}`, value: 1 });
  const observation = { status, nodes: status.nodes, voters: c.nodes, writeProbe: {} } as unknown as ClusterObservation;
  expect(checkFailureTolerance(observation).problems[0]?.message).toContain(link);
  // The check finds the link even if the leader has not counted it yet.
  const unaware = { members: kv.members, status: async () => ({ ...(await kv.status()), failuresTolerated: 1 }) };
  await expect(checkRollout(unaware as KvorumClient, { timeout: 400 })).rejects.toThrow(`restore ${link} first`);
  c.heal();
  await c.advance(6_000);
  expect(await checkRollout(kv, rolloutFlags)).toMatchObject({ failuresTolerated: 1 });
});
