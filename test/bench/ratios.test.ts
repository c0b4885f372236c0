// Tests the per-pair ratios of `npm run bench:run -- peers`, and their chart.

import { expect, test } from 'vitest';
import { drawRatios } from '../../bench/plot.js';
import {
  compareRunByRun,
  divideEstimates,
  estimateMedian,
  estimateRatioOfSums,
  rowOf,
  type Pair,
} from '../../bench/ratios.js';
import type { Stats } from '../../bench/systems.js';

function stats(operationsPerSecond: number): Stats {
  const latencies = { p50Ms: 1, p99Ms: 2, p999Ms: 3 };
  return { operations: 10, failed: 1, operationsPerSecond, ...latencies, processorMicroseconds: 50 };
}

const pairOf = (kvorum: number, peer: number): Pair => ({ kvorum: stats(kvorum), peer: stats(peer) });
const workload = { operation: 'put', clients: 64, valueBytes: 256, distribution: 'sequential' } as const;

// The machine became ten times slower after the first pair.
const row = rowOf(workload, 1_000, [pairOf(4_000, 1_000), pairOf(300, 100), pairOf(200, 100)]);

test('ratios are computed per pair, and their median is reported', () => {
  expect(row.rateRatios).toEqual([4, 3, 2]);
  expect(row).toMatchObject({ rateRatio: 3, p99Ratio: 1, processorRatio: 1 });
  expect(row.medians).toMatchObject({ kvorum: { operationsPerSecond: 300, failed: 3 } });
  expect(rowOf(workload, 1, [pairOf(1, 1), pairOf(2, 1)]).rateRatio).toBe(1.5);
});

test('the chart has a dot per pair, further right where kvorum is faster', () => {
  const picture = drawRatios([row], 'a <title> & more');
  expect(picture).toContain('a &#60;title&#62; &#38; more');
  const dots = [...picture.matchAll(/<circle cx="([\d.]+)"/g)].map((match) => Number(match[1]));
  expect(dots).toHaveLength(3);
  expect(dots).toEqual([...dots].sort((a, b) => b - a));
  expect(drawRatios([], 'nothing')).not.toMatch(/NaN|Infinity/);
});

test('the interval of the median of 100 samples spans the ranks 40 to 61', () => {
  const samples = Array.from({ length: 100 }, (_, at) => 100 - at);
  expect(estimateMedian(samples)).toEqual({ value: 50.5, low: 40, high: 61 });
});

test('a ratio of sums weighs pairs by their size, and its interval follows their scatter', () => {
  // The residuals are -1 and 1, so the standard error is 2 / 4.
  const { value, low, high } = estimateRatioOfSums([
    [1, 1],
    [3, 7],
  ]);
  expect([value, low, high]).toEqual([2, 2 - 1.96 / 2, 2 + 1.96 / 2]);
});

test('errors of 3% and 4% give a quotient an error of 5%', () => {
  const around = (value: number, error: number) => ({
    value,
    low: value / Math.exp(error),
    high: value * Math.exp(error),
  });
  const { value, low, high } = divideEstimates(around(6, 0.03), around(3, 0.04));
  expect(value).toBe(2);
  expect(low).toBeCloseTo(around(2, 0.05).low, 6);
  expect(high).toBeCloseTo(around(2, 0.05).high, 6);
});

test('two equal builds that get cheaper with every run are equal when compared run by run', () => {
  const costs = [40, 20, 10];
  expect(compareRunByRun(costs, costs)).toEqual({ ratios: [1, 1, 1], own: [0.5, 0.5] });
  expect(compareRunByRun(costs, [20, 30, 10]).ratios).toEqual([0.5, 1.5, 1]);
});
