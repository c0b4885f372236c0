// When the collector's debt counts as growing.

import { expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { DebtTrend } from '../../../src/server/space/core/debt-trend.js';

type Sizes = (second: number) => readonly [debtMebibytes: number, retainedMebibytes: number];

/** The seconds of half an hour in which the debt is reported. */
function reportedSeconds(sizesAt: Sizes): number[] {
  const trend = new DebtTrend(0);
  return Array.from({ length: 1_800 }, (_, second) => second).filter((second) => {
    const [debt, retained] = sizesAt(second);
    trend.sample(debt * mebibyte, (debt + retained) * mebibyte, 1_000 * second);
    return trend.cause !== undefined;
  });
}

test('a debt that keeps growing is reported after a few minutes, and no longer once it is gone', () => {
  const seconds = reportedSeconds((second) => [second < 1_000 ? second : 0, 500]);
  expect([seconds[0], seconds.at(-1)]).toEqual([360, 999]);
});

test('a slow growth is reported once it has added up', () => {
  expect(reportedSeconds((second) => [second / 10, 500])[0]).toBe(840);
});

test.each<[string, Sizes]>([
  ['rises and falls with each compaction', (second) => [600 - 10 * (second % 60), second]],
  ['stays high while writers are slowed down', (second) => [900 + (second % 7), 500]],
  ['grows only as the retained history shrinks', (second) => [second, 2_000 - second]],
  ['falls after one large compaction', (second) => [second < 100 ? 0 : 5_000 - second, second]],
])('a debt that %s is not reported', (_name, sizesAt) => {
  expect(reportedSeconds(sizesAt)).toEqual([]);
});
