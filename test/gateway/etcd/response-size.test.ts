// A transaction whose response is too large is refused without reading most of that response.

import { expect, test, vi } from 'vitest';
import { testCluster } from '../../../src/testing/index.js';
import { EtcdNode, statusOf } from './harness.js';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

const deleteOf = (key: string) => ({ request_delete_range: { key } });

async function run(keyCount: number, valueBytes: number, rangeCount: number, options = {}, hasWrites = false) {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  const kv = cluster.client();
  for (const part of upTo(10))
    await kv.batch(upTo(keyCount / 10).map((at) => ({ put: `k/${part}/${at}`, value: 'v'.repeat(valueBytes) })));
  const node = new EtcdNode(cluster, cluster.nodes[0] ?? '');
  const query = vi.spyOn(node.backend, 'query');
  const success = upTo(rangeCount).flatMap((at) => [
    { request_range: { key: 'k/', range_end: `l${at}`, ...options } },
    ...(!hasWrites ? [] : at % 2 === 0 ? [{ request_put: { key: `k/new/${at}` } }] : [deleteOf(`k/0/${at}`)]),
  ]);
  const status = await statusOf(node.call('KV.Txn', { success }));
  const results = query.mock.settledResults.map(({ value }) => value as { records?: unknown[] });
  return { status, readCount: results.reduce((sum, { records = [] }) => sum + records.length, 0) };
}

test.for([
  ['many keys', 5_000, 1, {}],
  ['many keys with a limit', 5_000, 1, { limit: 4_500 }],
  ['many keys with a filter', 5_000, 1, { min_mod_revision: 1 }],
  ['many keys at a revision', 5_000, 1, { revision: 10 }],
  ['large values', 100, 10_000, {}],
] as const)('128 ranges of %s are refused after a few of them', async ([, keyCount, valueBytes, options]) => {
  const { status, readCount } = await run(keyCount, valueBytes, 128, options);
  expect(status).toContain('the response is over the limit');
  expect(readCount).toBeLessThanOrEqual(3 * keyCount);
});

test('ranges that alternate with writes are refused after a few of them', async () => {
  const { status, readCount } = await run(100, 20_000, 64, {}, true);
  // The writes have been applied, so the error must be one that leaves the outcome open.
  expect(status).toContain('request timed out');
  expect(readCount).toBeLessThanOrEqual(300);
});

test('ranges that just fit are served', async () => {
  expect((await run(10, 100_000, 66)).status).toBe('OK');
  expect((await run(100, 10_000, 128, { min_mod_revision: 7 })).status).toBe('OK');
});
