// Injects random faults into a test cluster, for the simulations of the gateway's protocols.

import type { Prng } from '../../src/base/prng.js';
import type { TestCluster } from '../../src/testing/index.js';

/** Injects one fault at a time for `durationMs`, and calls `onEnded` after it has ended each. */
export async function injectFaults(
  cluster: TestCluster,
  prng: Prng,
  durationMs: number,
  onEnded?: () => void,
): Promise<void> {
  for (const endMs = cluster.now + durationMs; cluster.now < endMs;) {
    await cluster.advance(prng.integer(100, 700));
    const undo = inject(cluster, prng);
    await cluster.advance(prng.integer(50, 1_500));
    undo();
    onEnded?.();
  }
}

/** Returns the function that ends the fault. */
function inject(cluster: TestCluster, prng: Prng): () => void {
  const node = (prng.chance(0.6) ? cluster.leader : undefined) ?? prng.pick(cluster.nodes);
  const others = cluster.nodes.filter((name) => name !== node);
  const kind = prng.pick(['crash', 'kill', 'pause', 'isolate', 'cutFrom', 'cutTo'] as const);
  if (kind === 'isolate') cluster.partition([node], others);
  else if (kind === 'cutFrom') cluster.cut(node, prng.pick(others));
  else if (kind === 'cutTo') cluster.cut(prng.pick(others), node);
  else cluster[kind](node);
  if (kind === 'pause') return () => cluster.resume(node);
  return kind === 'crash' || kind === 'kill' ? () => cluster.restart(node) : () => cluster.heal();
}
