// Keys with a TTL count an outage that a majority has measured, and nothing else does.

import { expect, test } from 'vitest';
import { currentFormatSupport, formatLevels } from '../../../src/kv/format-level.js';
import { OutageCounter } from '../../../src/server/replica/outages/counter.js';
import { OutageMeter } from '../../../src/server/replica/outages/meter.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { nodeOf } from '../../access/world.js';

const hourMs = 3_600_000;
const settleMs = 2_500;

/** Restarts the nodes, whose wall clocks move by the given times while they are down. */
async function restartAfter(cluster: TestCluster, ...jumpsMs: (number | 'stays down')[]) {
  for (const node of cluster.nodes) cluster.crash(node);
  for (const [at, jumpMs] of jumpsMs.entries()) {
    if (jumpMs === 'stays down') continue;
    cluster.machines[at]?.jumpWallClock(jumpMs);
    cluster.restart(cluster.nodes[at]);
  }
  await cluster.waitFor(() => cluster.leader);
}

/** The hours that a key with a TTL of ten hours has lost. Its TTL was rounded up by less than half an hour. */
async function hoursLost(cluster: TestCluster, key: string) {
  await cluster.advance(settleMs);
  const remainingMs = (await cluster.client().getTtl(key))?.remainingMs ?? 0;
  return 10 - Math.floor((remainingMs + 60_000) / hourMs);
}

test.for([
  ['all clocks agree', [3, 3, 3], 3],
  ['one node stays down', [3, 'stays down', 3], 3],
  ['one clock is far ahead', [100, 3, 3], 3],
  ['one clock is behind', [3, 1, 3], 3],
  ['one of two clocks is far ahead', [3, 'stays down', 100], 3],
  ['only the first clock has jumped', [100, 0, 0], 0],
  ['only the second clock has jumped', [0, 100, 0], 0],
  ['only the third clock has jumped', [0, 0, 100], 0],
  ['there are two voters', [3, 3], 0],
  ['there is one voter', [3], 0],
  ['two of five clocks have jumped', [100, 0, 100, 0, 0], 0],
] as const)('a TTL counts the outage that a majority has measured: %s', async ([, hours, expected]) => {
  await using cluster = await testCluster({ nodes: hours.length, seed: 1 });
  await cluster.client().put('code', '', { ttlMs: 10 * hourMs });
  await restartAfter(cluster, ...hours.map((each) => (each === 'stays down' ? each : each * hourMs)));
  expect(await hoursLost(cluster, 'code')).toBe(expected);
});

test('an outage ends a TTL, but neither a lease nor a key that was written afterwards', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  await kv.put('claim', '', { lease: await kv.grantLease({ ttlMs: 60_000 }) });
  await kv.put('before', '', { ttlMs: 60_000 });
  // With only two reports, the leader waits for the third, so the next write precedes the entry that counts the outage.
  await restartAfter(cluster, hourMs, hourMs, 'stays down');
  await cluster.client().put('after', '', { ttlMs: 60_000 });
  expect(await kv.get('before')).toBeDefined();
  await cluster.advance(settleMs);
  expect(await Promise.all(['before', 'claim', 'after'].map((key) => kv.count({ prefix: key })))).toEqual([0, 1, 1]);
});

test('an outage counts once, also if a late node and a new leader have measured it', async () => {
  await using cluster = await testCluster({ nodes: 5, seed: 1 });
  await cluster.client().put('code', '', { ttlMs: 10 * hourMs });
  await restartAfter(cluster, 3 * hourMs, 3 * hourMs, 3 * hourMs, 'stays down', 'stays down');
  expect(await hoursLost(cluster, 'code')).toBe(3);
  cluster.crash(cluster.leader);
  for (const late of cluster.machines.slice(3)) {
    late.jumpWallClock(3 * hourMs);
    cluster.restart(late.name);
  }
  expect(await hoursLost(cluster, 'code')).toBe(3);
});

test('consecutive outages add up', async () => {
  await using cluster = await testCluster({ seed: 1 });
  await cluster.client().put('code', '', { ttlMs: 10 * hourMs });
  for (const expected of [2, 4]) {
    await restartAfter(cluster, 2 * hourMs, 2 * hourMs, 2 * hourMs);
    expect(await hoursLost(cluster, 'code')).toBe(expected);
  }
});

test('a clock that was wrong before the outage, or is set while the nodes run, ends no TTL', async () => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  await kv.put('code', '', { ttlMs: 10 * hourMs });
  for (const machine of cluster.machines) machine.jumpWallClock(100 * hourMs);
  await kv.put('other', '');
  expect(await hoursLost(cluster, 'code')).toBe(0);
  await restartAfter(cluster, 0, 0, 0);
  expect(await hoursLost(cluster, 'code')).toBe(0);
});

test.for([true, false])('a restart does not take skipped time for an outage: expireTtls is %s', async (expireTtls) => {
  await using cluster = await testCluster({ seed: 1 });
  await cluster.client().put('code', '', { ttlMs: 10 * hourMs });
  await cluster.skip(3 * hourMs, { expireTtls });
  await restartAfter(cluster, 0, 0, 0);
  expect(await hoursLost(cluster, 'code')).toBe(expireTtls ? 3 : 0);
});

test.for(['partition', 'pause'] as const)('a TTL counts a %s of all nodes', async (fault) => {
  await using cluster = await testCluster({ seed: 1 });
  const kv = cluster.client();
  await kv.put('code', '', { ttlMs: 15_000 });
  if (fault === 'partition') cluster.partition(...cluster.nodes.map((node) => [node]));
  else for (const node of cluster.nodes) cluster.pause(node);
  await cluster.advance(20_000);
  if (fault === 'partition') cluster.heal();
  else for (const node of cluster.nodes) cluster.resume(node);
  await cluster.waitFor(async () => (await kv.get('code')) === undefined, { timeoutMs: 6_000 });
  expect(await kv.count({ prefix: 'code' })).toBe(0);
});

test('a measurement covers neither truncated entries nor a timestamp that a later entry repeats', () => {
  let nowMs = 0;
  const meter = new OutageMeter({ nowMs: () => nowMs, wallMs: () => nowMs });
  meter.recordAppended(7, 500);
  meter.recordAppended(8, 600);
  nowMs = 10_000;
  meter.truncateFrom(8, 500);
  meter.recordAppended(9, 500);
  expect(meter.outage).toEqual({ index: 7, clusterTimeMs: 500, ageMs: 10_000, throughMs: 499 });
});

test('the leader ignores a report that was sent before the outage was counted', () => {
  const clock = { nowMs: () => 0, wallMs: () => 0 };
  const voters = ['n1', 'n2', 'n3'];
  const proposals = [];
  const counter = new OutageCounter(
    {
      nodeId: 'n1',
      formatSupport: currentFormatSupport,
      env: { clock, report: () => undefined },
      stateMachine: { formatLevel: formatLevels.max, leaseCount: () => 1 },
      raft: { role: 'leader', leaderId: 'n1', configuration: { voters, learners: [] }, lastIndex: 10 },
    },
    new OutageMeter(clock),
    { advance: () => undefined, timeMs: 700 },
    { proposeTtlAging: (command) => 10 + proposals.push(command) },
  );
  const reportAt = (appliedIndex: number) => {
    for (const voter of voters)
      counter.receive(voter, { kind: 'outage', clusterTimeMs: 500, ageMs: 9_000, throughMs: 500, appliedIndex });
    counter.tick();
  };
  counter.startLeading();
  reportAt(9);
  expect(proposals).toEqual([]);
  reportAt(10);
  reportAt(10);
  expect(proposals).toEqual([{ kind: 'countOutage', byMs: 8_800, throughMs: 500 }]);
});

test('below the format level of outages, the log has no times, so that the previous release can salvage it', async () => {
  const { commandLevels } = currentFormatSupport;
  const { countOutage } = commandLevels;
  using _level = { [Symbol.dispose]: () => void Object.assign(commandLevels, { countOutage }) };
  Object.assign(commandLevels, { countOutage: formatLevels.max + 1 });
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  await cluster.client().put('k', '');
  await restartAfter(cluster, 0);
  expect(nodeOf(cluster, 'n1').replica.context.wal.recoveredEntriesWallMs).toBeUndefined();
});
