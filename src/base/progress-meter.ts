// Estimates how far a long task is, and how long its rest will take. For display only.

import type { Millis } from './env.js';

export interface ProgressEstimate {
  /** At most 99, because the total may be an estimate. */
  readonly percent: number;
  /** `undefined` until the speed is known, and while the remaining work does not shrink. */
  readonly leftMs: Millis | undefined;
}

/** The speed is measured over about this long. */
const windowMs: Millis = 20_000;
const sampleIntervalMs: Millis = 250;

export class ProgressMeter {
  /** Oldest first. */
  private readonly samples: { readonly atMs: Millis; readonly remaining: number }[] = [];

  /** `total` may grow between calls. The time left then allows for further growth at the same rate. */
  update(done: number, total: number, nowMs: Millis): ProgressEstimate {
    const { samples } = this;
    const remaining = Math.max(0, total - done);
    if (nowMs - (samples.at(-1)?.atMs ?? -Infinity) >= sampleIntervalMs) samples.push({ atMs: nowMs, remaining });
    while (nowMs - (samples[1]?.atMs ?? nowMs) >= windowMs) samples.shift();
    const elapsedMs = nowMs - (samples[0]?.atMs ?? nowMs);
    const gained = (samples[0]?.remaining ?? 0) - remaining;
    const isSpeedKnown = gained > 0 && elapsedMs >= sampleIntervalMs;
    return {
      percent: Math.min(99, Math.floor((100 * done) / Math.max(1, total))),
      leftMs: isSpeedKnown ? Math.round((remaining * elapsedMs) / gained) : undefined,
    };
  }
}

/** For example `42%, about 3 min left`. */
export function describeProgress({ percent, leftMs }: ProgressEstimate): string {
  if (leftMs === undefined) return `${percent}%, time left unknown`;
  const left = leftMs < 120_000 ? `${Math.max(1, Math.ceil(leftMs / 1_000))} s` : `${Math.round(leftMs / 60_000)} min`;
  return `${percent}%, about ${left} left`;
}
