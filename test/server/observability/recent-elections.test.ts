// Which changes of the leader count towards the `elections` check of `kvorum doctor`.

import { expect, test } from 'vitest';
import { metrics, type MetricSource } from '../../../src/server/observability/metrics.js';
import { RecentElections } from '../../../src/server/observability/recent-elections.js';
import { testCluster } from '../../../src/testing/index.js';

test('a lost leader counts on every voter, and neither the first election nor a transfer does', async () => {
  await using c = await testCluster();
  const kv = c.client();
  const counts = () =>
    c.machines.map(({ node }) => metrics['kvorum_raft_recent_elections']?.read({ node } as MetricSource));
  for (const name of c.nodes) await kv.members.transfer(name);
  await c.advance(1_000);
  expect(counts()).toEqual([0, 0, 0]);
  c.partition(['n3'], ['n1', 'n2']);
  await c.advance(5_000);
  c.heal();
  await c.advance(5_000);
  expect(counts()).toEqual([1, 1, 1]);
});

test('an election counts once, and for 15 minutes', () => {
  let nowMs = 0;
  const elections = new RecentElections({ nowMs: () => nowMs });
  for (const term of [4, 6, 6]) elections.onLeaderKnown(term);
  nowMs = 15 * 60_000 - 1;
  expect(elections.count).toBe(1);
  nowMs++;
  expect(elections.count).toBe(0);
});
