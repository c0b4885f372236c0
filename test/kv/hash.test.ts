// The hash function behind all state hashes. Members compare hashes and records store them, so it must be the
// same on every machine and in every version. The expected values come from the first version.

import { expect, test } from 'vitest';
import { Hash64 } from '../../src/base/hash.js';

const known: readonly (readonly [length: number, hash: string])[] = [
  [0, 'a705262081a18c12'],
  [3, '4639c13cedd180e8'],
  [256, '0f596fd466d849a4'],
  [4096, 'f601be96446fe902'],
  [4097, '195d6d2748611f15'],
  [9001, '17368e988d2b2775'],
];

test.each(known)('%i bytes have their known hash at any offset', (length, expected) => {
  for (const offset of [0, 1, 2]) {
    const all = Uint8Array.from({ length: length + offset }, (_, i) => ((i + 1 - offset) * 31) & 0xff);
    const hash = new Hash64()
      .addText('key')
      .addBytes(all.subarray(offset))
      .addNumber(2 ** 40);
    expect(hash.toHex()).toBe(expected);
  }
});
