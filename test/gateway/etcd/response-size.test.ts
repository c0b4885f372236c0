// A transaction whose response is too large is refused without reading most of that response.

import { expect, test, vi } from 'vitest';
import { testCluster } from '../../../src/testing/index.js';
import { EtcdNode, statusOf } from './harness.js';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

async function run(keyCount: number, valueBytes: number, rangeCount: number, limit = 0) {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  for (const part of upTo(10))
    await kv.batch(upTo(keyCount / 10).map((at) => ({ put: `k/${part}/${at}`, value: 'v'.repeat(valueBytes) })));
  const node = new EtcdNode(cluster, cluster.nodes[0] ?? '');
  const query = vi.spyOn(node.backend, 'query');
  const success = upTo(rangeCount).map((at) => ({ request_range: { key: 'k/', range_end: `l${at}`, limit } }));
  const status = await statusOf(node.call('KV.Txn', { success }));
  const results = query.mock.settledResults.map(({ value }) => value as { records?: unknown[] });
  return { status, readCount: results.reduce((sum, { records = [] }) => sum + records.length, 0) };
}

test.for([
  ['many keys', 5_000, 1, 0],
  ['many keys with a limit', 5_000, 1, 4_500],
  ['large values', 100, 10_000, 0],
] as const)('128 ranges of %s are refused after a few of them', async ([, keyCount, valueBytes, limit]) => {
  const { status, readCount } = await run(keyCount, valueBytes, 128, limit);
  expect(status).toContain('the response is over the limit');
  expect(readCount).toBeLessThanOrEqual(3 * keyCount);
});

test('ranges that just fit are served', async () => {
  expect((await run(10, 100_000, 66)).status).toBe('OK');
});
