// What `status` and the metrics report about voters, learners, tolerated failures and space.

import { expect, test } from 'vitest';
import { findClusterProblem, statusLines } from '../../src/cli/commands/status.js';
import { metrics, type MetricSource } from '../../src/server/observability/metrics.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

function metricOf(c: TestCluster, nodeName: string | undefined, name: string): unknown {
  const { node } = c.machines.find((machine) => machine.name === nodeName) ?? expect.fail();
  return metrics[`kvorum_${name}`]?.read({ node } as MetricSource);
}

test('the failures tolerated fall with each voter that is killed or frozen', async () => {
  await using c = await testCluster({ nodes: 5 });
  const kv = c.client();
  await kv.put('a', '1');
  expect(await kv.status()).toMatchObject({ voters: c.nodes, learners: [], failuresTolerated: 2 });
  const [killed, frozen] = c.nodes.filter((node) => node !== c.leader);
  c.kill(killed);
  await c.advance(50);
  expect(await kv.status()).toMatchObject({ unavailable: [killed], failuresTolerated: 1 });
  c.pause(frozen);
  await c.advance(1_100);
  const status = await kv.status();
  expect(status).toMatchObject({ unavailable: [killed, frozen], failuresTolerated: 0, hasQuorum: true });
  expect(findClusterProblem(status)).toBeUndefined();
  expect(statusLines(status, 200).join('\n')).toMatch(new RegExp(`^voters: .*${killed} \\(unavailable\\)`, 'm'));
  const names = ['cluster_voters', 'cluster_voters_available', 'cluster_failures_tolerated'];
  expect(names.map((name) => metricOf(c, c.leader, name))).toEqual([5, 3, 0]);
});

test('a member without a vote tolerates no failure, and the single copy is pointed out', async () => {
  await using c = await testCluster({ nodes: 1 });
  const kv = c.client();
  await c.add();
  await kv.put('a', '1');
  const status = await kv.status();
  expect(status).toMatchObject({ voters: ['n1'], learners: ['n2'], failuresTolerated: 0 });
  expect(statusLines(status, 200).slice(-4)).toEqual([
    'voters: n1',
    'learners: n2',
    'failures tolerated: 0',
    'warning: n1 is the only voter, so an acknowledged write may exist only on its disk',
  ]);
  expect(metricOf(c, 'n1', 'cluster_learners')).toBe(1);
});

test('a running learner is not counted as a spare voter', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await c.add();
  await kv.put('a', '1');
  c.kill(c.nodes.find((node) => node !== c.leader));
  await c.advance(50);
  expect(await kv.status()).toMatchObject({ learners: ['n4'], failuresTolerated: 0 });
});

test('the nodes evaluate the quorum, whichever of them the client reaches', async () => {
  await using c = await testCluster();
  const kv = c.client({ name: 'outside' });
  await kv.put('a', '1');
  const reached = c.nodes.find((node) => node !== c.leader);
  const others = c.nodes.filter((node) => node !== reached);
  for (const node of others) c.cut('outside', node);
  const status = await kv.status();
  expect(status).toMatchObject({ leader: undefined, hasQuorum: true, failuresTolerated: 1 });
  expect(findClusterProblem(status)).toBeUndefined();
  for (const node of others) c.kill(node);
  await c.advance(50);
  expect(findClusterProblem(await kv.status())?.message).toContain('1 of 3 voters available, 2 needed');
});

test('free disk and refused writes are reported until there is space again', async () => {
  await using c = await testCluster({ nodes: 1 });
  const kv = c.client();
  await kv.put('a', '1');
  const { disk } = c.machines[0] ?? expect.fail();
  disk.capacityBytes = disk.usedBytes() + 1_000;
  await c.advance(2_000);
  expect(await errorOf(kv.put('a', '2'))).toMatchObject({ code: 'NO_SPACE' });
  const status = await kv.status();
  const diskFreeBytes = disk.freeBytes();
  expect(status.nodes).toMatchObject([{ diskFreeBytes, refusedWrites: 1 }]);
  expect(findClusterProblem(status)).toMatchObject({
    kind: 'unavailable',
    message: 'the leader refuses writes: the disk is nearly full',
  });
  expect(statusLines(status, 200).slice(-3)).toEqual([
    'n1: no space for writes: the disk is nearly full',
    'n1: writes refused for lack of space or overload: 1',
    expect.stringContaining('dropping history would not free that much'),
  ]);
  expect(metricOf(c, 'n1', 'disk_free_bytes')).toBe(diskFreeBytes);
  expect(metricOf(c, 'n1', 'refuses_writes')).toBe(1);
  expect(metricOf(c, 'n1', 'writes_refused_total')).toContainEqual({ label: 'NO_SPACE', value: 1 });
  disk.capacityBytes = 2 ** 40;
  await c.advance(1_000);
  expect(findClusterProblem(await kv.status())).toBeUndefined();
  expect(metricOf(c, 'n1', 'refuses_writes')).toBe(0);
});
