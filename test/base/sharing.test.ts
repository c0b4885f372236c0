import { expect, test, vi } from 'vitest';
import { createObjectCache } from '../../src/base/sharing.js';

test('an object cache computes once for each object, and leaves no trace on it or on its copies', () => {
  const [lengthOnce, otherOnce] = [createObjectCache<number[], number>(), createObjectCache<number[], number>()];
  const compute = vi.fn((key: number[]) => key.length);
  const key = [1, 2];
  expect([lengthOnce(key, compute), lengthOnce(key, compute), otherOnce(key, () => 7)]).toEqual([2, 2, 7]);
  expect(compute).toHaveBeenCalledOnce();
  expect(Reflect.ownKeys(key)).toEqual(['0', '1', 'length']);
  expect(lengthOnce([...key], () => 9)).toBe(9);
});
