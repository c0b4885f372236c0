// Random scenarios in test clusters: services increment counters while nodes fail, restart and are
// partitioned. Every acknowledged increment must count once, replicas must agree, and a replay must be
// identical.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { type KvorumClient, KvorumError } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { injectFaults } from '../sim/random-faults.js';
import { iterations } from '../iterations.js';

interface Outcome {
  readonly hash: string;
  /** Increments by the outcome of their write. */
  readonly acknowledged: number;
  readonly unknown: number;
  readonly counted: number;
}

/** Increments the counter repeatedly until it is stopped. */
async function count(
  kv: KvorumClient,
  tally: { acknowledged: number; unknown: number },
  c: TestCluster,
  untilMs: number,
): Promise<void> {
  while (c.now < untilMs) {
    try {
      const entry = await kv.get('counter');
      await kv.put('counter', `${Number(entry?.text() ?? 0) + 1}`, { ifRevision: entry?.modRevision ?? 0 });
      tally.acknowledged++;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.outcome === 'unknown') tally.unknown++;
    }
    await c.advance(25);
  }
}

async function scenario(seed: number): Promise<Outcome> {
  const random = new Prng(seed);
  await using c = await testCluster({ nodes: random.pick([3, 3, 5]), seed });
  const tally = { acknowledged: 0, unknown: 0 };
  const clients = Array.from({ length: 3 }, () => c.client({ timeoutMs: random.pick([30, 100, 2_000]) }));
  const untilMs = c.now + 20_000;
  const counting = Promise.all(clients.map((kv) => count(kv, tally, c, untilMs)));
  await injectFaults(c, random, untilMs);
  await counting;
  await c.waitFor(() => c.isReady);
  const counted = Number((await clients[0]?.get('counter', { timeoutMs: 10_000 }))?.text() ?? 0);
  await c.waitFor(() => new Set(c.nodes.map((node) => c.status(node).stateHash)).size === 1);
  c.check();
  return { hash: c.hash(), counted, ...tally };
}

describe('random scenarios', () => {
  const seeds = Array.from({ length: iterations(10, 2) }, (_, index) => index + 1);
  const outcomes: Outcome[] = [];

  test.each(seeds)('count each acknowledged increment once, and replay identically: seed %i', async (seed) => {
    const outcome = await scenario(seed);
    outcomes.push(outcome);
    expect(outcome.counted).toBeGreaterThanOrEqual(outcome.acknowledged);
    expect(outcome.counted).toBeLessThanOrEqual(outcome.acknowledged + outcome.unknown);
    if (seed <= iterations(3, 1)) expect(await scenario(seed)).toEqual(outcome);
  });

  test('include both successful increments and failures', () => {
    expect(outcomes).toHaveLength(seeds.length);
    expect(outcomes.reduce((sum, { acknowledged }) => sum + acknowledged, 0)).toBeGreaterThan(150 * seeds.length);
    expect(outcomes.reduce((sum, { unknown }) => sum + unknown, 0)).toBeGreaterThan(0);
  });
});
