// Measures a rate as a moving average, in which the weight of a sample falls with the time that was recorded after it.

import type { Millis } from '../../../base/env.js';

export class RecentRate {
  private readonly memoryMs: Millis;
  private bytes = 0;
  /** It starts with a second without progress, so that one quick sample does not decide the rate. */
  private elapsedMs: Millis = 1_000;
  private waitedMs: Millis = 0;

  constructor(memoryMs: Millis) {
    this.memoryMs = memoryMs;
  }

  get bytesPerSecond(): number {
    return (1_000 * this.bytes) / this.elapsedMs;
  }

  /** Records time in which work was in progress. It counts when that work ends, so the rate holds during a long batch. */
  recordWait(elapsedMs: Millis): void {
    this.waitedMs += elapsedMs;
  }

  record(bytes: number, sinceLastCallMs: Millis): void {
    const elapsedMs = this.waitedMs + sinceLastCallMs;
    this.waitedMs = 0;
    const weight = this.memoryMs / (this.memoryMs + elapsedMs);
    this.bytes = this.bytes * weight + bytes;
    this.elapsedMs = this.elapsedMs * weight + elapsedMs;
  }
}
