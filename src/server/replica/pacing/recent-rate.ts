// Measures a rate as a moving average, in which the weight of a sample falls with the time that was recorded after it.

import type { Millis } from '../../../base/env.js';

export class RecentRate {
  private readonly memoryMs: Millis;
  private bytes = 0;
  /** It starts with a second without progress, so that one quick sample does not decide the rate. */
  private elapsedMs: Millis = 1_000;

  constructor(memoryMs: Millis) {
    this.memoryMs = memoryMs;
  }

  get bytesPerSecond(): number {
    return (1_000 * this.bytes) / this.elapsedMs;
  }

  record(bytes: number, elapsedMs: Millis): void {
    const weight = this.memoryMs / (this.memoryMs + elapsedMs);
    this.bytes = this.bytes * weight + bytes;
    this.elapsedMs = this.elapsedMs * weight + elapsedMs;
  }
}
