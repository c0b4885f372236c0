// A restored cluster whose members arrive one by one acknowledges only the writes that a majority of them holds.

import { expect, test } from 'vitest';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';

/** Restores a cluster of this size, of which only `n1` runs. */
async function restoreFirstNode(nodes: number): Promise<TestCluster> {
  const c = await testCluster({ nodes, seed: 1 });
  const kv = c.client();
  await kv.put('a', '1');
  const backup = await Array.fromAsync(await kv.backup());
  await kv.close();
  // The call would resolve only once all nodes have joined.
  c.restore(backup).catch(() => undefined);
  await c.advance(1);
  for (const node of c.nodes.slice(1)) c.kill(node);
  await c.advance(5_000);
  return c;
}

async function start(c: TestCluster, ...nodes: string[]): Promise<void> {
  for (const node of nodes) {
    if (c.status(node).state !== 'down') c.kill(node);
    c.restart(node);
  }
  await c.advance(8_000);
}

test.each([
  [2, []],
  [3, []],
  [4, ['n2']],
  [5, ['n2']],
])('of %i listed members, a majority must hold each write', async (nodes, minority) => {
  await using c = await restoreFirstNode(nodes);
  const kv = c.client({ timeoutMs: 3_000 });
  await start(c, ...minority);
  await start(c, 'n1');
  expect((await kv.get('a'))?.text()).toBe('1');
  await expect(kv.put('refused', '1')).rejects.toThrow('the restored cluster accepts writes once');
  expect(await kv.get('refused')).toBeUndefined();

  const last = `n${minority.length + 2}`;
  await start(c, last);
  await kv.put('b', '1');
  // The leader has just heard from this member, so it accepts the write.
  c.pause(last);
  await expect(kv.put('c', '1')).rejects.toMatchObject({ outcome: 'unknown' });
  const waiting = kv.put('d', '1', { timeoutMs: 30_000 });
  c.resume(last);
  await waiting;

  await start(c, ...c.nodes.slice(minority.length + 2));
  expect((await kv.status()).voters?.toSorted()).toEqual(c.nodes);
  c.check();
});

test('a restored cluster that was complete may shrink to one member', async () => {
  await using c = await restoreFirstNode(3);
  await start(c, 'n2', 'n3');
  await c.remove('n2');
  await c.remove('n3');
  await start(c, 'n1');
  await expect(c.client().put('b', '1')).resolves.toBeDefined();
});
