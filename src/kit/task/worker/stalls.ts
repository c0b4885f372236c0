// Detects whether this process has stopped running for a while. A worker that loses its lease without a stall
// has lost contact with the cluster, which says nothing about its tasks. After a stall, one of them may have
// blocked the event loop.

import type { Kvorum } from '../../../client/index.js';

export class StallDetector {
  readonly #clock: Kvorum['clock'];
  readonly #ttlMs: number;
  #lastTickAtMs: number;
  #lastStallAtMs = -Infinity;
  #cancelTimer: () => void;

  constructor(clock: Kvorum['clock'], ttlMs: number) {
    this.#clock = clock;
    this.#ttlMs = ttlMs;
    this.#lastTickAtMs = clock.nowMs();
    this.#cancelTimer = this.#scheduleTick();
  }

  /** Whether a stall within the last TTL was long enough to endanger the lease. */
  get hasStalled(): boolean {
    return this.#recordTick() - this.#lastStallAtMs < this.#ttlMs;
  }

  stop(): void {
    this.#cancelTimer();
  }

  #recordTick(): number {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#lastTickAtMs > this.#ttlMs / 2) this.#lastStallAtMs = nowMs;
    this.#lastTickAtMs = nowMs;
    return nowMs;
  }

  #scheduleTick(): () => void {
    return this.#clock.setTimer(this.#ttlMs / 5, (isClosed) => {
      this.#recordTick();
      if (!isClosed) this.#cancelTimer = this.#scheduleTick();
    });
  }
}
