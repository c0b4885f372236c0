// A call whose deadline strikes during a write, after it has lost time to conflicts.

import { expect, test } from 'vitest';
import { testCluster } from '../../src/testing/index.js';

test.for(['update', 'transact'])('%s names the contention, and its outcome stays unknown', async (method) => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.put('k', 'first');
  let attempts = 0;
  const interfere = (): string => {
    if (++attempts <= 2) void kv.put('k', 'other');
    else for (const { disk } of cluster.machines) disk.stuckUntilUs = (cluster.now + 2_000) * 1_000;
    return 'own';
  };
  const options = { timeoutMs: 1_000 };
  const call =
    method === 'update'
      ? kv.update('k', interfere, options)
      : kv.transact((tx) => tx.get('k').then(() => tx.put('k', interfere())), options);
  await expect(call).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
  await expect(call).rejects.toThrow('contention: it conflicted with other writes 2 times');
});
