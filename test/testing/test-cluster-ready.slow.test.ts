// When a control of the test cluster resolves, the next call meets no effect of it.

import { describe, expect, test } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { watchUnhandled } from './test-cluster-fixture.js';

watchUnhandled();

async function backupOf(kv: KvorumClient): Promise<Uint8Array[]> {
  const chunks = [];
  for await (const chunk of await kv.backup()) chunks.push(chunk);
  return chunks;
}

type Control = (c: TestCluster, kv: KvorumClient) => Promise<unknown>;

const controls: [name: string, nodes: number, control: Control][] = [
  ['restore', 1, async (c, kv) => c.restore(await backupOf(kv))],
  ['restore', 3, async (c, kv) => c.restore(await backupOf(kv))],
  ['two additions', 1, (c) => c.add().then(() => c.add())],
  ['the removal of the leader', 4, (c) => c.remove(c.leader)],
  ['the replacement of the leader', 3, (c) => c.replace(c.leader)],
];

describe.each(controls)('after %s, starting from %i nodes', (_, nodes, control) => {
  test('all nodes and clients are ready, and a failure is tolerated', async () => {
    await using c = await testCluster({ nodes });
    const [kv, idle] = [c.client(), c.client()];
    await kv.put('a', '1');
    await control(c, kv);
    expect(c.isReady).toBe(true);
    const [entry, status] = await Promise.all([kv.get('a'), idle.status(), idle.put('b', '1')]);
    expect(entry?.text()).toBe('1');
    expect(status.nodes.map(({ reachable }) => reachable)).toEqual(c.nodes.map(() => true));
    expect(status.voters).toHaveLength(c.nodes.length);
    if (c.nodes.length > 1) c.kill(c.leader);
    await kv.put('c', '1');
  });
});

test('backups can be restored again and again in any order, and no revision is reused', async () => {
  await using c = await testCluster({ nodes: 1 });
  const kv = c.client();
  await kv.put('from', 'original');
  const original = await backupOf(kv);
  await c.restore(original);
  let { revision } = await kv.put('from', 'restored');
  const backups = { original, restored: await backupOf(kv) };
  for (const name of ['original', 'original', 'restored', 'restored', 'original'] as const) {
    await c.restore(backups[name]);
    const entry = await kv.get('from');
    expect(entry?.text()).toBe(name);
    expect(entry?.modRevision).toBeGreaterThan(revision);
    ({ revision } = await kv.put('from', 'a test'));
  }
});

test('members can be changed before and after a restore', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.put('a', '1');
  await c.replace('n3');
  await c.restore(await backupOf(kv));
  await c.remove(await c.add());
  expect(c.nodes).toEqual(['n1', 'n2', 'n4']);
});

test('a change does not wait for hosts that are down, paused, cut off or closed', async () => {
  await using c = await testCluster({ nodes: 5 });
  const [kv, closed] = [c.client(), c.client()];
  await kv.put('a', '1');
  const backup = await backupOf(kv);
  await closed.close();
  for (const name of ['paused', 'cut']) await c.client({ name }).get('a');
  c.pause('paused');
  c.partition(['cut'], c.nodes);
  let startMs = c.now;
  await c.restore(backup);
  expect(c.now - startMs).toBeLessThan(5_000);

  c.heal();
  c.kill(c.nodes.find((node) => node !== c.leader));
  startMs = c.now;
  await c.add();
  expect(c.now - startMs).toBeLessThan(5_000);
});
