// The order in which a fair queue serves its groups.

import { expect, test } from 'vitest';
import { FairQueue } from '../../src/base/fair-queue.js';

/** The first letter of an item is its group. */
function queueWith(...items: string[]): FairQueue<string> {
  const queue = new FairQueue<string>();
  for (const item of items) queue.add(item.charAt(0), item);
  return queue;
}

test('groups are served round-robin, also across calls', () => {
  const queue = queueWith('a1', 'a2', 'a3', 'b1', 'c1', 'c2');
  expect([queue.take(2), queue.take(10), queue.size]).toEqual([['a1', 'b1'], ['c1', 'a2', 'c2', 'a3'], 0]);
});

test('taking the matching items keeps the order of the others', () => {
  const queue = queueWith('a1', 'a2', 'b1', 'c2', 'c3');
  expect(queue.takeMatching((item) => item.endsWith('1'))).toEqual(['a1', 'b1']);
  expect([queue.size, queue.countInGroup('b'), queue.take(10)]).toEqual([3, 0, ['a2', 'c2', 'c3']]);
});
