// The comparison with the previous release reports every value that differs.

import { expect, test } from 'vitest';
import { addObservation, listDifferences, type Observations } from './differences.js';

function observe(value: unknown): Observations {
  const observations: Observations = new Map();
  addObservation(observations, 'put', value);
  return observations;
}

const compare = (before: unknown, after: unknown): string[] => listDifferences(observe(before), observe(after));

test('a changed, added or removed value is reported with its path', () => {
  expect(compare({ codes: ['A', 'B'], gone: [], same: 1 }, { codes: ['A', 'C'], added: 0, same: 1 })).toEqual([
    'put.codes.1: "B" → "C"',
    'put.gone: "[]" → undefined',
    'put.added: undefined → 0',
  ]);
});

test('a step cannot overwrite the observation of another', () => {
  expect(() => addObservation(observe(1), 'put', 2)).toThrow('two observations have the path put');
});
