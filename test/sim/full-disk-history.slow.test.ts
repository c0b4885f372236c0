// History gives way to a full disk in a whole cluster, whichever voter is short of space.

import { expect, test } from 'vitest';
import { mebibyte } from '../../src/base/settings.js';
import { metrics, type MetricSource } from '../../src/server/observability/metrics.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { entryLimits } from '../../src/wire/limits.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

/** The threshold follows from the size of a flush, so small flushes let a small history matter. */
const groupBytesMax = mebibyte / 8;
const valueBytes = mebibyte / 16;
const versions = 50;
/** Two segments of a test cluster, and the largest flush. */
const lowBytes = 2 * 65_536 + 2 * (2 * groupBytesMax + entryLimits.payloadBytesMax);

function machineOf(c: TestCluster, name: string | undefined): TestCluster['machines'][number] {
  return c.machines.find((machine) => machine.name === name) ?? expect.fail();
}

async function startCluster(nodes: number): Promise<TestCluster> {
  const c = await testCluster({ nodes });
  for (const machine of c.machines) {
    Object.assign(machine['config'].store, { groupBytesMax });
    c.kill(machine.name);
    c.restart(machine.name);
  }
  await c.waitFor(() => c.isReady);
  return c;
}

/** Writes one version a second, and then leaves a node `freeBytes`, plus the space of what it compacts. */
async function fillDisk(c: TestCluster, name: string | undefined, freeBytes: number): Promise<void> {
  const kv = c.client();
  for (let version = 0; version < versions; version++) {
    await kv.put('doc', new Uint8Array(valueBytes));
    await c.advance(1_000);
  }
  const machine = machineOf(c, name);
  machine.disk.freeBytes = () => freeBytes + (machine.node?.stateMachine?.prunedRevision ?? 0) * valueBytes;
}

function metricOf(c: TestCluster, name: string): unknown {
  return metrics[`kvorum_${name}`]?.read({ node: machineOf(c, c.leader).node } as MetricSource);
}

test('the leader drops just enough history for a follower, once that history is a minute old', async () => {
  await using c = await startCluster(3);
  const kv = c.client();
  await kv.put('ready', '');
  const { leader } = c;
  const follower = c.nodes.find((node) => node !== leader);
  await fillDisk(c, follower, lowBytes - 1);
  const warning = async () => (await kv.status()).nodes.find(({ id }) => id === leader)?.trouble;
  await c.advance(5_000);
  expect(await warning()).toContain('once it is a minute old');
  expect(metricOf(c, 'history_drops_total')).toBe(0);

  await c.advance(70_000);
  const { disk, node } = machineOf(c, follower);
  expect(disk.freeBytes()).toBeGreaterThanOrEqual(1.25 * lowBytes);
  expect(disk.freeBytes()).toBeLessThan(1.5 * lowBytes + 2 * valueBytes);
  const oldest = node?.stateMachine?.compactedRevision ?? 0;
  expect(await errorOf(kv.get('doc', { revision: oldest - 1 }))).toMatchObject({ code: 'COMPACTED' });
  expect(await kv.get('doc', { revision: oldest })).toBeDefined();
  expect(await warning()).toMatch(
    new RegExp(`the history from \\S+Z to \\S+Z \\(revisions 0 to ${oldest - 1}\\) was dropped .* node ${follower} `),
  );
  expect(metricOf(c, 'history_drops_total')).toBeGreaterThan(0);
  expect(c.leader).toBe(leader);
});

test('a shortage that history did not cause costs none, and its failed writes are counted', async () => {
  await using c = await startCluster(1);
  const kv = c.client();
  await fillDisk(c, 'n1', lowBytes / 2);
  await c.advance(65_000);
  expect(await errorOf(kv.put('a', '1'))).toMatchObject({ code: 'NO_SPACE' });
  expect(await kv.get('doc', { revision: 1 })).toBeDefined();
  const [{ trouble, warnings, spaceShortageKind } = expect.unreachable()] = (await kv.status()).nodes;
  expect(trouble).toContain('dropping history would not free that much');
  expect([warnings, spaceShortageKind]).toEqual([[{ kind: 'historyOnLowDisk', message: trouble }], 'disk']);
  expect(metricOf(c, 'writes_failed_total')).toContainEqual({ label: 'no_space', value: 1 });
});
