// How long `status` waits for silent nodes, in virtual time.

import dns from 'node:dns';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lookupHost } from '../../src/base/host-lookup.js';
import type { ClusterStatus } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

/** Reads the status with a new client, as a command does. */
async function timeStatus(
  c: TestCluster,
  timeoutMs = 30_000,
): Promise<ClusterStatus & { tookMs: number; reached: string[] }> {
  const startedMs = c.now;
  // The client's dial must time out before the simulated network gives it up.
  const status = await c.client({ name: 'operator', limits: { dialTimeoutMs: 450 } }).status({ timeoutMs });
  const reached = status.nodes.filter(({ reachable }) => reachable).map(({ id }) => id);
  return { ...status, tookMs: c.now - startedMs, reached };
}

function holdLookupOf(c: TestCluster, name: string): void {
  const [host = ''] = c.machines.find((machine) => machine.name === name)?.address.split(':') ?? [];
  const hold = (_host: string, _options: unknown, done: (error: Error) => void): void =>
    onTestFinished(() => done(new Error('EAI_AGAIN')));
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation(hold as never);
  lookupHost(host, {}, () => undefined);
  lookup.mockRestore();
}

function followerOf(c: TestCluster): string {
  return c.nodes.find((name) => name !== c.leader) ?? expect.fail('there is no follower');
}

test.each([[['n1', 'n2', 'n3']], [['n2', 'n3']]])(
  'it waits for %j, without which there is no verdict',
  async (late) => {
    await using c = await testCluster();
    for (const name of late) c.pause(name);
    await c.advance(8_000);
    const status = timeStatus(c);
    await c.advance(10_500);
    for (const name of late) c.resume(name);
    expect((await status).reached).toEqual(c.nodes);
  },
);

test('it gives up at its timeout, and names a pending look-up', async () => {
  await using c = await testCluster();
  for (const name of c.nodes) c.pause(name);
  holdLookupOf(c, 'n1');
  const { nodes, tookMs } = await timeStatus(c);
  expect(tookMs).toBeCloseTo(30_000, -2);
  expect(nodes[0]?.reason).toMatch(/no response within 30000 ms: the DNS look-up of \S+ is still pending$/);
  expect(nodes[1]?.reason).toMatch(/no response within 30000 ms$/);
});

test('it does not wait for nodes that refuse connections', async () => {
  await using c = await testCluster();
  for (const name of c.nodes) c.kill(name);
  expect((await timeStatus(c)).tookMs).toBeLessThan(500);
});

test.each([30_000, 400])(
  'a dead member gets one attempt within %i ms, even while its look-up hangs',
  async (timeoutMs) => {
    await using c = await testCluster();
    const dead = followerOf(c);
    c.pause(dead);
    holdLookupOf(c, dead);
    await c.advance(8_000);
    const { nodes, reached, tookMs } = await timeStatus(c, timeoutMs);
    expect(nodes.map(({ id }) => id)).toEqual(c.nodes);
    expect(reached).toEqual(c.nodes.filter((name) => name !== dead));
    expect(tookMs).toBeLessThan(Math.min(timeoutMs, 2_500) + 100);
  },
);

test('it waits for the look-up of a member that the cluster counts as available', async () => {
  await using c = await testCluster();
  const late = followerOf(c);
  holdLookupOf(c, late);
  const status = timeStatus(c);
  c.partition(['operator'], [late]);
  await c.advance(10_000);
  c.heal();
  expect((await status).reached).toEqual(c.nodes);
});
