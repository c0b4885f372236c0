// The comparison with the previous release passes only if the differences are exactly the listed ones.

import { expect, test } from 'vitest';
import { addObservation, findSurprises, type Change, type Observations } from './differences.js';

function observe(value: unknown): Observations {
  const observations: Observations = new Map();
  addObservation(observations, 'put', value);
  return observations;
}

const compare = (before: unknown, after: unknown, changes: Record<string, Change> = {}): string[] =>
  findSurprises(observe(before), observe(after), [{ reason: 'a test', changes }]);

test('a changed, added or removed value is reported with its path', () => {
  expect(compare({ codes: ['A', 'B'], gone: [], same: 1 }, { codes: ['A', 'C'], added: 0, same: 1 })).toEqual([
    'put.codes.1: "B" → "C"',
    'put.gone: "[]" → undefined',
    'put.added: undefined → 0',
  ]);
});

test('a listed difference passes only with exactly its values', () => {
  expect(compare(1, 2, { put: [1, 2] })).toEqual([]);
  expect(compare(1, 3, { put: [1, 2] })).toEqual(['put: 1 → 3', 'put: 1 → 2 is listed, but did not occur']);
  expect(compare(1, 1, { put: [1, 2] })).toEqual(['put: 1 → 2 is listed, but did not occur']);
});

test('only a star in a listed path matches other text', () => {
  const [before, after] = [
    { a: { x: 1 }, b: { x: 1 }, bax: 1 },
    { a: { x: 2 }, b: { x: 2 }, bax: 2 },
  ];
  expect(compare(before, after, { '*.x': [1, 2] })).toEqual(['put.bax: 1 → 2']);
});

test('a step cannot overwrite the observation of another', () => {
  expect(() => addObservation(observe(1), 'put', 2)).toThrow('two observations have the path put');
});
