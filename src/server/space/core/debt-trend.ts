// Detects that the garbage collector's debt keeps growing. A debt that rises and falls with each compaction does not
// count. Neither does one that grows while the whole history does not, as happens while writers are slowed down.

import type { Millis } from '../../../base/env.js';
import { mebibyte } from '../../../base/settings.js';

/** Why the debt keeps growing: a backup or a snapshot blocks the collector, or the store hardly deletes. */
export type DebtCause = 'backup' | 'snapshot' | 'store';

interface Sizes {
  readonly debtBytes: number;
  /** The debt and the retained history. */
  readonly historyBytes: number;
}

/** Each period is represented by its lowest sizes. It includes at least one automatic compaction. */
const trendPeriodMs: Millis = 120_000;
const periodsMin = 2;
const growthBytesMin = 64 * mebibyte;

export class DebtTrend {
  /** `undefined` unless the debt has grown for long enough, and by enough. */
  cause: DebtCause | undefined;
  private lastBlocker: { readonly cause: DebtCause; readonly atMs: Millis } | undefined;
  private periodStartMs: Millis;
  private lowest: Sizes | undefined;
  /** The periods in which neither size has fallen: the sizes before them, those of the last one, and their number. */
  private streak: { readonly first: Sizes; readonly last: Sizes; readonly periods: number } | undefined;

  constructor(nowMs: Millis) {
    this.periodStartMs = nowMs;
  }

  /** `blocker` is what keeps the collector from working now. */
  sample(debtBytes: number, historyBytes: number, nowMs: Millis, blocker?: DebtCause): void {
    if (blocker !== undefined) this.lastBlocker = { cause: blocker, atMs: nowMs };
    // The trend describes the last complete period, which ends at most one period before now.
    const { cause = 'store', atMs = -Infinity } = this.lastBlocker ?? {};
    const likelyCause = nowMs - atMs <= 2 * trendPeriodMs ? cause : 'store';
    this.cause &&= debtBytes === 0 ? undefined : likelyCause;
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
    this.cause = isGrowing ? likelyCause : undefined;
  }
}

function leastGrowthBytes(before: Sizes, after: Sizes): number {
  return Math.min(after.debtBytes - before.debtBytes, after.historyBytes - before.historyBytes);
}
