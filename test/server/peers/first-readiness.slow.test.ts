// The readiness of a restarted node that another follower cannot dial yet, as with a stale DNS cache.

import { expect, test, vi } from 'vitest';
import type { ServerNode } from '../../../src/server/node.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';

function nodeOf(c: TestCluster, name: string): ServerNode {
  return c.machines.find((machine) => machine.name === name)?.node ?? expect.fail(`${name} is down`);
}

function readinessOf(c: TestCluster, name: string): Promise<string> {
  let verdict: string | undefined;
  nodeOf(c, name).checkReadiness((reason = 'ready') => (verdict = reason));
  return c.waitFor(() => verdict);
}

function followersOf(c: TestCluster): [string, string] {
  return c.nodes.filter((name) => name !== c.leader) as [string, string];
}

/** The node's dials lead nowhere until the mock is restored. Its existing links stay. */
function loseDials(c: TestCluster, name: string): { mockRestore(): void } {
  return vi.spyOn(nodeOf(c, name).networkHandler, 'onPeerDialed').mockImplementation(() => undefined);
}

test('a restarted node is ready once the voters that it reaches reach it, and is not delayed again', async () => {
  await using c = await testCluster();
  const [restarted, other] = followersOf(c);
  c.kill(restarted);
  const lostDials = loseDials(c, other);
  c.restart(restarted);
  await c.advance(3_000);
  expect(await readinessOf(c, restarted)).toContain(`waiting for ${other} to connect`);
  // The other follower closes the link that it cannot respond to.
  await c.waitFor(() => !nodeOf(c, restarted).isPeerUp(other), { timeoutMs: 15_000 });
  expect(await readinessOf(c, restarted)).toContain(`waiting for ${other} to connect`);
  lostDials.mockRestore();
  await c.waitFor(() => nodeOf(c, other).isPeerUp(restarted));
  expect(await readinessOf(c, restarted)).toBe('ready');

  c.kill(other);
  c.restart(other);
  loseDials(c, other);
  await c.advance(3_000);
  expect(nodeOf(c, restarted).isPeerUp(other)).toBe(true);
  expect(await readinessOf(c, restarted)).toBe('ready');
});

test('the delay ends after 45 s', async () => {
  await using c = await testCluster();
  const [restarted, other] = followersOf(c);
  c.kill(restarted);
  loseDials(c, other);
  c.restart(restarted);
  await c.advance(44_000);
  expect(await readinessOf(c, restarted)).toContain('waiting for');
  await c.advance(2_000);
  expect(await readinessOf(c, restarted)).toBe('ready');
});

test.each(['refuses connections', 'is silent'])('a voter that %s delays nothing', async (fault) => {
  await using c = await testCluster({ nodes: 5 });
  const [restarted, other] = followersOf(c);
  if (fault === 'is silent')
    c.partition(
      [other],
      c.nodes.filter((name) => name !== other),
    );
  else c.kill(other);
  await c.advance(8_000);
  c.kill(restarted);
  c.restart(restarted);
  await c.advance(1_500);
  expect(await readinessOf(c, restarted)).toBe('ready');
});
