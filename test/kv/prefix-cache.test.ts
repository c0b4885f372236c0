// Which prefixes the prefix cache holds. Depth is limited because every write looks up all prefixes of its
// key, on every node.

import { expect, test } from 'vitest';
import { PrefixCache } from '../../src/kv/prefix-cache.js';

test('a prefix’s keys are cached once it is read, unless it is too deep', () => {
  const known = new PrefixCache(1_000_000);
  for (const depth of [1, 16, 17]) {
    const prefix = 'a/'.repeat(depth);
    const span = { start: prefix, end: `${prefix.slice(0, -1)}0` };
    known.set(span, [`${prefix}1`]);
    known.onWrite(`${prefix}1`, false);
    known.onWrite(`${prefix}2`, true);
    expect(known.getKeys(span)).toEqual(depth > 16 ? undefined : [`${prefix}2`]);
  }
});
