// Decides whether a series of measurements has levelled off.

import { percentile } from '../../src/chaos/report/stats.js';

/** Fewer samples cannot show a trend. */
export const samplesMin = 9;

/**
 * Each third of the series is represented by its lower quartile. Space returns in steps, so the peaks show no trend, and
 * the lowest value would let one dip decide. The series still grows if the last third exceeds the middle one by more than
 * `slack`, by more than a tenth of the middle one's lowest value, and by more than half of the rise before. The last
 * condition lets a series pass that is still settling after its start.
 */
export function keepsGrowing(series: readonly number[], slack: number): boolean {
  const third = Math.floor(series.length / 3);
  const first = lowerQuartile(series.slice(0, third));
  const middleValues = series.slice(third, -third);
  const middle = lowerQuartile(middleValues);
  const last = lowerQuartile(series.slice(-third));
  return last - middle > Math.max(slack, Math.min(...middleValues) / 10, (middle - first) / 2);
}

function lowerQuartile(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return percentile(sorted, 0.25);
}
