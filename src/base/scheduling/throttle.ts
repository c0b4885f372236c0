// Spaces out work to a rate that may change at any time. Work is charged after it was admitted, so a single item is
// never refused, and the next one waits until the rate has covered it.

import type { Millis } from '../env.js';

/** Unused capacity is saved for this long, so that a late timer loses none. */
const burstMs: Millis = 100;

export class Throttle {
  private bytesPerSecond = Infinity;
  private creditBytes = 0;
  private refilledAtMs: Millis = 0;

  get isLimited(): boolean {
    return this.bytesPerSecond !== Infinity;
  }

  /** `Infinity` removes the limit, and forgives what is not covered yet. */
  setRate(bytesPerSecond: number, nowMs: Millis): void {
    this.refill(nowMs);
    this.bytesPerSecond = Math.max(1, bytesPerSecond);
    if (!this.isLimited) this.creditBytes = 0;
  }

  charge(bytes: number): void {
    if (this.isLimited) this.creditBytes -= bytes;
  }

  /** How long the next item must wait at the present rate; 0 if it may start now. */
  waitMs(nowMs: Millis): Millis {
    this.refill(nowMs);
    return this.creditBytes >= 0 ? 0 : (-1_000 * this.creditBytes) / this.bytesPerSecond;
  }

  private refill(nowMs: Millis): void {
    if (this.isLimited) {
      const bytesPerMs = this.bytesPerSecond / 1_000;
      this.creditBytes = Math.min(this.creditBytes + bytesPerMs * (nowMs - this.refilledAtMs), bytesPerMs * burstMs);
    }
    this.refilledAtMs = nowMs;
  }
}
