// The sums of `kvorum du`, and its scan across a compaction.

import { expect, test } from 'vitest';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { SizeScan } from '../../src/cli/commands/du.js';
import { PrefixSizes } from '../../src/cli/prefix-sizes.js';

const options = { prefix: '', separator: '/', depth: 2, limit: 3 };

test('prefixes are summed to the depth, and only the largest are kept', () => {
  const sizes = new PrefixSizes(options);
  const values = { '/r/p/1': 0, 'a/b/1': 1_000, 'a/b/c/2': 1_000, 'a/x': 5_000, 'a/y/1': 0, flat: 0 };
  for (const [key, bytes] of Object.entries(values)) sizes.add(key, bytes);
  for (let at = 1_000; at < 2_000; at++) sizes.add(`z${at}/1`, 0);
  expect(sizes.finish()).toMatchObject({
    total: { keys: 1_006 },
    ungrouped: { keys: 1, bytes: 68 },
    prefixes: [
      { prefix: 'a/', keys: 4, bytes: 7_276 },
      { prefix: 'a/b/', keys: 2, bytes: 2_140 },
      { prefix: 'z1000/' },
    ],
    prefixCount: 1_005,
    largestKeys: [{ key: 'a/x' }, { key: 'a/b/c/2' }, { key: 'a/b/1' }],
  });
});

test('a prefix that lacks its last separator still groups its keys', () => {
  const sizes = new PrefixSizes({ ...options, prefix: 'orders', depth: 1 });
  for (const key of ['orders-old/1', 'orders/1', 'orders/2026/1']) sizes.add(key, 0);
  expect(sizes.finish()).toMatchObject({
    ungrouped: { keys: 0 },
    prefixes: [
      { prefix: 'orders/', keys: 2 },
      { prefix: 'orders-old/', keys: 1 },
    ],
  });
});

test('a scan continues after its last key when its revision is compacted', async () => {
  const keys = ['a/1', 'a/2', 'a/3', 'b/1', 'b/2'];
  function* range({ start = new Uint8Array() }) {
    const rest = keys.filter((key) => key >= Buffer.from(start).toString());
    for (const key of rest.slice(0, 2)) yield { key: Buffer.from(key), value: new Uint8Array() };
    if (rest.length > 2) throw new KvorumError('COMPACTED', 'compacted');
  }
  const sizes = new PrefixSizes(options);
  await new SizeScan(sizes, 'linearizable').run({ range } as unknown as Kvorum);
  expect(sizes.finish().prefixes).toMatchObject([
    { prefix: 'a/', keys: 3 },
    { prefix: 'b/', keys: 2 },
  ]);
});
