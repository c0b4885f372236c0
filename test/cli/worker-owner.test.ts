// The owner that `kvorum task show` adds to a running task.

import { expect, test } from 'vitest';
import { findWorkerOwner } from '../../src/cli/commands/kit/task-workers.js';
import { TaskKeys } from '../../src/kit/task/stored/layout.js';
import { testCluster } from '../../src/testing/index.js';

test('a frozen follower delays the owner of a worker by only a second of virtual time', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await kv.put(`${new TaskKeys('jobs/').workers}w1`, '', { lease: await kv.lease({ ttlMs: 60_000 }) });
  const { leader } = await kv.status();
  cluster.pause(cluster.nodes.find((name) => name !== leader) ?? '');
  const startMs = kv.clock.nowMs();
  expect(await findWorkerOwner(kv, 'jobs/', 'w1')).toMatchObject({ user: 'anonymous' });
  expect(kv.clock.nowMs() - startMs).toBeLessThan(1_500);
});
