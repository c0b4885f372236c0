// `raiseRevision` on a simulated cluster: tokens, stamps and watches carry on across the gap, under faults.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';
import { variants } from '../iterations.js';

test.each(variants(1, 2, 3))(
  'revisions never decrease after raiseRevision, whichever nodes crash: seed %d',
  async (seed) => {
    await using cluster = await testCluster({ seed });
    const kv = cluster.client({ timeoutMs: 60_000 });
    const watch = kv.watch({ prefix: 'k/', startAfter: 0, resync: false });
    const written: number[] = [];
    for (let round = 1; round <= 4; round++) {
      written.push((await kv.put(`k/${round}`, 'x')).revision);
      const raising = kv.raiseRevision(round * 2 ** 33 - 5);
      await cluster.advance((seed * round) % 3);
      const victims = round % 2 === 0 ? cluster.nodes : [cluster.leader];
      for (const node of victims) cluster.crash(node);
      for (const node of victims) cluster.restart(node);
      expect(await raising).toBe(round * 2 ** 33);
      // Long enough for the stores to end in the gap.
      await cluster.advance(10_000);
    }
    written.push((await kv.put('k/last', 'x')).revision);
    expect(written).toEqual([0, 1, 2, 3, 4].map((round) => round * 2 ** 33 + 1));
    const seen: number[] = [];
    for await (const { revision, events } of watch) {
      if (events.length > 0) seen.push(revision);
      if (seen.length === written.length) break;
    }
    expect(seen).toEqual(written);
    expect(await kv.count({ prefix: 'k/', revision: 2 ** 33 - 1 })).toBe(1);
    cluster.check();
  },
);

test('fencing tokens are above the raised revision, and a lower one changes nothing', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  expect(await kv.raiseRevision(302)).toBe(2 ** 20);
  expect(await kv.raiseRevision(7)).toBe(2 ** 20);
  const lock = await kv.lock('job');
  expect(lock.token).toBeGreaterThan(2 ** 20);
  await expect(kv.raiseRevision(Number.MAX_SAFE_INTEGER)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
});
