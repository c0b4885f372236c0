// Detects that the garbage collector's debt keeps growing. A debt that rises and falls with each compaction does not
// count. Neither does one that grows while the whole history does not, as happens while writers are slowed down.

import type { Millis } from '../../../base/env.js';
import { mebibyte } from '../../../base/settings.js';

interface Sizes {
  readonly debtBytes: number;
  /** The debt and the retained history. */
  readonly historyBytes: number;
}

/** Each period is represented by its lowest sizes. It includes at least one automatic compaction. */
export const trendPeriodMs: Millis = 120_000;
const periodsMin = 2;
const growthBytesMin = 64 * mebibyte;

export class DebtTrend {
  /** The growth of the debt since it last fell, or 0 while that is too short or too small to count. */
  growthBytes = 0;
  private periodStartMs: Millis;
  private lowest: Sizes | undefined;
  /** The periods in which neither size has fallen: the sizes before them, those of the last one, and their number. */
  private streak: { readonly first: Sizes; readonly last: Sizes; readonly periods: number } | undefined;

  constructor(nowMs: Millis) {
    this.periodStartMs = nowMs;
  }

  /** Called once per heartbeat. */
  sample(debtBytes: number, historyBytes: number, nowMs: Millis): void {
    if (debtBytes === 0) this.growthBytes = 0;
    const last = {
      debtBytes: Math.min(debtBytes, this.lowest?.debtBytes ?? Infinity),
      historyBytes: Math.min(historyBytes, this.lowest?.historyBytes ?? Infinity),
    };
    this.lowest = last;
    if (nowMs - this.periodStartMs < trendPeriodMs) return;
    this.periodStartMs = nowMs;
    this.lowest = undefined;
    const { streak } = this;
    const continues = streak !== undefined && last.debtBytes > 0 && leastGrowthBytes(streak.last, last) >= 0;
    this.streak = continues ? { ...streak, last, periods: streak.periods + 1 } : { first: last, last, periods: 0 };
    const { first, periods } = this.streak;
    const isGrowing = periods >= periodsMin && leastGrowthBytes(first, last) >= growthBytesMin;
    this.growthBytes = isGrowing ? last.debtBytes - first.debtBytes : 0;
  }
}

function leastGrowthBytes(before: Sizes, after: Sizes): number {
  return Math.min(after.debtBytes - before.debtBytes, after.historyBytes - before.historyBytes);
}
