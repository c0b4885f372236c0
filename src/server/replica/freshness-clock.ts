// Records how current the local state is. Each ReadIndex round that a client read or the read barrier
// requested advances the clock. Bounded reads, the readiness check and the watch hub compare its
// age with their own limits. It never replaces a round where a caller needs the writes that preceded its call.

import type { Clock, Millis } from '../../base/env.js';

export class FreshnessClock {
  private readonly clock: Pick<Clock, 'nowMs'>;
  private freshAsOfMs: Millis = -Infinity;

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.clock = clock;
  }

  /** The local state includes every write that completed this long ago. `Infinity` before the first round. */
  get ageMs(): Millis {
    return this.clock.nowMs() - this.freshAsOfMs;
  }

  /**
   * Called when a round is confirmed and its index is applied. `requestedMs` is the time of the request, because
   * the response may have been delayed for any length of time.
   */
  onRoundCompleted(requestedMs: Millis): void {
    this.freshAsOfMs = Math.max(this.freshAsOfMs, requestedMs);
  }
}
