// How long a client waits for a slow node, and how far it backs off from one that it does not need.

import { expect, test } from 'vitest';
import type { ClientLimits } from '../../src/client/engine/limits.js';
import type { ClusterNode } from './fake-cluster.js';
import { Harness } from './harness.js';

function afterLongOutage(limits: Partial<ClientLimits> = {}) {
  const { world, cluster } = new Harness({ limits });
  const [spare, other] = cluster.nodes.filter((node) => node !== cluster.leader) as [ClusterNode, ClusterNode];
  spare.crash();
  world.run(60_000);
  const countDials = (durationMs: number): number => {
    const before = world.links.length;
    world.run(durationMs);
    return world.links.slice(before).filter(({ address }) => address === spare.address).length;
  };
  return { world, spare, other, countDials };
}

test('a node that is not needed is dialed rarely, but is found again', () => {
  const { world, spare, countDials } = afterLongOutage();
  expect(countDials(60_000)).toBeLessThan(15);
  spare.restart();
  world.run(16_000);
  expect(spare.links.size).toBe(1);
});

test('it is dialed every second once another node is lost, or if the program has set that limit', () => {
  const [needed, limited] = [afterLongOutage(), afterLongOutage({ reconnectMsMax: 1_000 })];
  needed.other.crash();
  for (let second = 0; second < 10; second++)
    for (const { countDials } of [needed, limited]) expect(countDials(1_010)).toBeGreaterThan(0);
});

test.each([
  ['grows for a node that accepts', 'accept', {}, [3_000, 6_000, 10_000]],
  ['stays for an address that is silent', 'silent', {}, [3_000]],
  ['stays if the program has set it', 'accept', { dialTimeoutMs: 3_000 }, [3_000]],
] as const)('the time limit of a dial %s', (_title, response, limits, expectedMs) => {
  const { world, engine } = new Harness({ endpoints: ['slow:1'], limits });
  const ignore = (): void => undefined;
  world.nodes.set('slow:1', { accept: () => response, onOpen: ignore, onFrame: ignore, onClosed: ignore });
  const reasons = Array.from({ length: 20 }, () => (world.run(3_100), engine.describe()));
  expect([...new Set(reasons)]).toEqual(expectedMs.map((ms) => `slow:1: no response within ${ms} ms`));
});
