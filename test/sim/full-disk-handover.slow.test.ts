// A leader with a nearly full disk hands over to a voter that has space, and only to such a voter.

import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { iterations } from '../iterations.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

/** Below the threshold, but enough for deletes. */
const fullBytes = 1_000_000;
const ampleBytes = 1e12;

function setFreeBytes(c: TestCluster, names: readonly (string | undefined)[], freeBytes: number): void {
  for (const { name, disk } of c.machines) if (names.includes(name)) disk.freeBytes = () => freeBytes;
}

const termOf = (c: TestCluster): number => Math.max(...c.machines.map(({ node }) => node?.raft?.currentTerm ?? 0));

test('three full disks that regain a little space now and then do not pass the leadership around', async () => {
  await using c = await testCluster({ nodes: 3 });
  await c.waitFor(() => c.isReady);
  const term = termOf(c);
  for (let round = 0; round < 15; round++) {
    setFreeBytes(c, c.nodes, fullBytes);
    await c.advance(4_000);
    setFreeBytes(c, c.nodes, ampleBytes);
    await c.advance(2_000);
  }
  // The first leader may notice its own shortage before the others report theirs.
  expect(termOf(c) - term).toBeLessThanOrEqual(2);

  setFreeBytes(c, c.nodes, fullBytes);
  await c.advance(2_000);
  const enlarged = c.nodes.find((node) => node !== c.leader);
  setFreeBytes(c, [enlarged], ampleBytes);
  await c.advance(35_000);
  expect(c.leader).toBe(enlarged);
});

test('a single full leader hands over at once, each time', async () => {
  await using c = await testCluster({ nodes: 3 });
  await c.waitFor(() => c.isReady);
  for (let round = 0; round < iterations(8, 4); round++) {
    const { leader } = c;
    setFreeBytes(c, [leader], fullBytes);
    await c.advance(1_000);
    expect(c.nodes.filter((node) => node !== leader)).toContain(c.leader);
    setFreeBytes(c, [leader], ampleBytes);
    await c.advance(35_000);
  }
});
