// Tests how much history a test cluster retains.

import { expect, test } from 'vitest';
import type { KvorumError } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

test.each([
  ['short', 'COMPACTED'],
  ['production', 'Ada'],
] as const)('with the history %s, a read of a deleted value gives %s after four minutes', async (history, expected) => {
  await using cluster = await testCluster({ nodes: 1, history });
  const kv = cluster.client();
  const { revision } = await kv.put('user', 'Ada');
  await kv.delete('user');
  for (let minute = 0; minute < 4; minute++) await cluster.advance(60_000).then(() => kv.put('other', ''));
  const read = kv.get('user', { revision }).then((entry) => entry?.text());
  expect(await read.catch((error: KvorumError) => error.code)).toBe(expected);
});

test('an unknown history is refused', () =>
  expect(testCluster({ history: 'long' as never })).rejects.toThrow("history must be 'short' or 'production'"));
