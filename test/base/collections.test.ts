import { expect, test } from 'vitest';
import { appendTo, countBelow } from '../../src/base/collections.js';

test('countBelow agrees with a linear count, with duplicates and at both ends', () => {
  const numbers = [1, 3, 3, 3, 4, 7];
  for (let length = 0; length <= numbers.length; length++) {
    const list = numbers.slice(0, length);
    for (let limit = 0; limit <= 8; limit++) {
      expect(countBelow(list, limit)).toBe(list.filter((number) => number < limit).length);
    }
  }
});

test('appendTo keeps the order of keys and items', () => {
  const lists = new Map<string, string[]>();
  for (const word of ['b1', 'a1', 'b2']) appendTo(lists, word.charAt(0), word);
  expect([...lists.values()]).toEqual([['b1', 'b2'], ['a1']]);
});
