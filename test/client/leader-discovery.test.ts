// The client quickly finds a reachable leader after any history of dead or hung nodes, silently dropped
// connections, late notices and rejections by deposed leaders.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { iterations } from '../iterations.js';
import type { FakeCluster } from './fake-cluster.js';
import { Harness } from './harness.js';

/**
 * The leader may become known only after another node's silence is detected, which takes 2 s. Detecting the
 * leader's own silence takes 4 s more; a long-lived connection is then redialed immediately.
 */
const foundWithinMs = 6_500;

test('a reachable leader is found in time after any sequence of faults', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 31 - 1 }), (seed) => {
      expect(findingMs(seed), `seed ${seed}`).toBeLessThan(foundWithinMs);
    }),
    {
      numRuns: iterations(400),
      examples: [
        // Later writes use a silent connection on which the session's first write was abandoned.
        [161_178_753],
        // Two nodes are silent, one after the other.
        [866_217_165],
        // The session's first write is abandoned on a silent leader while later writes wait for it.
        [2_135_672_312],
        // Writes wait for the cluster time of a frozen leader.
        [508_153_623],
      ],
    },
  );
});

/** Milliseconds from the election to the end of writes that a few callers wait for. */
function findingMs(seed: number): number {
  const prng = new Prng(seed);
  const harness = new Harness({ seed });
  const { world, cluster } = harness;
  world.latencyMs = () => prng.integer(1, 8);
  harness.put('before', 'before');
  world.run(prng.integer(0, 3_000));
  for (let steps = prng.integer(0, 8); steps > 0; steps--) {
    hurt(cluster, harness, prng);
    if (prng.chance(0.5)) harness.put('meanwhile', `m${steps}`, prng.integer(10, 20_000));
    world.run(prng.chance(0.2) ? prng.integer(1_000, 30_000) : prng.integer(0, 500));
  }
  const calls = [harness.put('early', 'early', 100_000)];
  const living = cluster.nodes.slice();
  // The others, two at least, respond from here on.
  living.splice(prng.integer(0, 3), 1);
  for (const node of living) {
    node.restart();
    node.thaw();
  }
  const electedMs = world.nowMs;
  cluster.electLeader(prng.pick(living));
  calls.push(harness.put('late', 'late', 100_000));
  while (calls.some(({ isDone }) => !isDone)) world.run(10);
  // Rarely the first write of their session never arrived, and a copy of theirs is still with a node that
  // hangs.
  const honest = ['OK', 'SESSION_EXPIRED unknown'];
  for (const { verdict } of calls) expect(honest, `seed ${seed}`).toContain(verdict);
  return world.nowMs - electedMs;
}

function hurt(cluster: FakeCluster, { world }: Harness, prng: Prng): void {
  const node = prng.pick(cluster.nodes);
  switch (prng.integer(0, 7)) {
    case 0:
      if (cluster.leader === node) cluster.electLeader(undefined);
      node.crash();
      return;
    case 1:
      node.isFrozen = true;
      return;
    case 2:
      cluster.electLeader(prng.chance(0.5) ? node : undefined);
      return;
    case 3:
      node.breakLinks();
      return;
    case 4:
      node.restart();
      return;
    case 5:
    case 6:
      for (const link of world.openLinks) {
        if (prng.chance(0.5)) link.dead ??= prng.pick(['silent', 'refuses'] as const);
      }
      return;
    default:
  }
}
