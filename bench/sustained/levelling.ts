// Decides whether a series of measurements has levelled off.

/** Fewer samples cannot show a trend. */
export const samplesMin = 9;

/**
 * Each third of the series is represented by its lowest value, because space returns in steps. The series still grows
 * if the last third exceeds the middle one by more than `slack`, by more than a tenth, and by more than half of the
 * rise before. The last condition lets a series pass that is still settling after its start.
 */
export function keepsGrowing(series: readonly number[], slack: number): boolean {
  const third = Math.floor(series.length / 3);
  const lowest = (from: number, to?: number): number => Math.min(...series.slice(from, to));
  const [first, middle, last] = [lowest(0, third), lowest(third, -third), lowest(-third)];
  return last - middle > Math.max(slack, middle / 10, (middle - first) / 2);
}
