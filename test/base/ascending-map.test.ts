// Compares `AscendingMap` with the built-in `Map`.

import { expect, test } from 'vitest';
import { AscendingMap } from '../../src/base/ascending-map.js';
import { Prng } from '../../src/base/prng.js';

test.each([0.2, 0.4, 0.6])('behaves like a Map when %f of the steps are insertions', (adding) => {
  const random = new Prng(100 * adding);
  const map = new AscendingMap<{ number: number }>();
  const model = new Map<number, { number: number }>();
  let last = 0;
  for (let step = 0; step < 5_000; step++) {
    if (random.chance(adding)) {
      last += random.integer(1, 3);
      const item = { number: last };
      for (const each of [map, model]) each.set(last, item);
    } else if (random.chance(0.002)) {
      for (const each of [map, model]) each.clear();
    } else {
      const [oldest = 0] = model.keys();
      const number = random.pick([oldest, last, random.integer(oldest - 1, last + 1)]);
      expect(map.get(number)).toBe(model.get(number));
      expect(map.delete(number)).toBe(model.delete(number));
    }
    expect(map.size).toBe(model.size);
    expect(map.first).toBe(model.values().next().value);
    if (step % 50 === 0) expect(map.values()).toEqual([...model.values()]);
  }
});

test('a long-lived entry does not retain the slots of later deleted ones', () => {
  const map = new AscendingMap<object>();
  map.set(0, {});
  for (let number = 1; number < 10_000; number++) {
    map.set(number, {});
    map.delete(number);
  }
  expect(JSON.stringify(map).length).toBeLessThan(1_000);
});

test('keys must ascend, and may restart once the map is empty', () => {
  const map = new AscendingMap<object>();
  map.set(5, {});
  expect(() => map.set(5, {})).toThrow('AscendingMap keys must be inserted in ascending order');
  map.delete(5);
  map.set(1, {});
  expect(map.size).toBe(1);
});
