// `testCluster({ roundTripMs })`: the round trip lies between all nodes, including later ones, and not before clients.

import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

async function measureMs(cluster: TestCluster, call: () => Promise<unknown>): Promise<number> {
  const startMs = cluster.now;
  await call();
  return cluster.now - startMs;
}

test.each([30, 300])(
  'a write takes one round trip of %d ms, also among nodes that joined later',
  async (roundTripMs) => {
    await using cluster = await testCluster({ roundTripMs });
    const kv = cluster.client();
    const writeInRoundTrips = async (): Promise<number> => {
      await kv.put('warm', 'up');
      return (await measureMs(cluster, () => kv.put('a', '1'))) / roundTripMs;
    };
    expect(await writeInRoundTrips()).toBeCloseTo(1.05, 0.9);
    for (const node of cluster.nodes) await cluster.replace(node);
    expect(cluster.nodes).toEqual(['n4', 'n5', 'n6']);
    expect(await writeInRoundTrips()).toBeCloseTo(1.05, 0.9);
  },
);

test('a cluster at the longest round trip fails over and restores a backup', async () => {
  await using cluster = await testCluster({ nodes: 5, roundTripMs: 300 });
  const kv = cluster.client();
  const failed = cluster.leader;
  cluster.crash(failed);
  await kv.put('a', '1');
  cluster.restart(failed);
  const backup: Uint8Array[] = [];
  for await (const chunk of await kv.backup()) backup.push(chunk);
  await cluster.restore(backup);
  expect(await kv.count({ prefix: 'a' })).toBe(1);
});

test('skip lets the writes of a timer that became due finish', async () => {
  await using cluster = await testCluster({ roundTripMs: 150 });
  const kv = cluster.client();
  await kv.put('a', '0');
  let isDone = false;
  kv.clock.setTimer(60_000, () => void kv.put('a', '1').then(() => (isDone = true)));
  await cluster.skip(60_000);
  expect(isDone).toBe(true);
});

test.each([-1, 301, 1.5, '80'])('rejects roundTripMs %j', async (roundTripMs) => {
  await expect(testCluster({ roundTripMs: roundTripMs as number })).rejects.toThrow(
    'roundTripMs must be an integer 0 .. 300',
  );
});
