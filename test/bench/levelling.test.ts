// Tests the verdict of `npm run bench:run -- sustained`.

import { expect, test } from 'vitest';
import { keepsGrowing } from '../../bench/sustained/levelling.js';

const slack = 16;
const seriesOf = (valueAt: (index: number) => number) => Array.from({ length: 360 }, (_, index) => valueAt(index));
const sawtooth = (index: number) => 100 + 10 * (index % 10);

test('space that returns in steps levels off', () => {
  expect(keepsGrowing(seriesOf(sawtooth), slack)).toBe(false);
});

test('one dip in the middle of a run is not growth', () => {
  expect(keepsGrowing(seriesOf(sawtooth).with(180, 5), slack)).toBe(false);
});

test('a series that is still settling levels off', () => {
  const settling = seriesOf((index) => 1_000 * (1 - Math.exp(-index / 120)));
  expect(keepsGrowing(settling, slack)).toBe(false);
});

test('a leak is found, whatever the first sample and despite a dip at the end', () => {
  const leak = seriesOf((index) => sawtooth(index) + index / 4);
  expect(keepsGrowing(leak, slack)).toBe(true);
  expect(keepsGrowing(leak.with(0, 0), slack)).toBe(true);
  expect(keepsGrowing(leak.with(350, 5), slack)).toBe(true);
});

test('tall steps do not hide a slow leak', () => {
  const leak = seriesOf((index) => 2 * sawtooth(index) + index / 5);
  expect(keepsGrowing(leak, slack)).toBe(true);
});
