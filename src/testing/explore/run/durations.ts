// Collects the TTLs, timeouts and timers that the services use, and derives the length of an outage from them.

import { defaultCallTimeoutMs } from '../../../client/engine/limits.js';
import { outageMsMax, outlastedMsMax } from '../plan.js';

/** The time for the other instances to act after a TTL or a timeout has passed. */
export const reactionMs = 5_000;
/** The TTL of a key is rounded up by as much as this factor. */
const ttlRounding = 1.06;

export class Durations {
  /** The shortest TTL that no outage outlasts. */
  excessiveTtlMs: number | undefined;
  /** The shortest timer that no outage outlasts. */
  excessiveTimerMs: number | undefined;
  /** Whether a rate limiter has a window that no outage outlasts. */
  hasExcessiveWindow = false;
  shortestTtlMs = Infinity;
  private longestLimitMs = defaultCallTimeoutMs;
  private longestTimerMs = 0;
  private longestKeyTtlMs = 0;

  /** A timer may be a timeout, or the interval of a loop that notices an expiry only in its next round. */
  get outageMs(): number {
    const seconds = Math.ceil((this.longestLimitMs + this.longestTimerMs + reactionMs) / 1_000);
    return Math.min(seconds * 1_000, outageMsMax);
  }

  /** How long the services may stay quiet before a timer or an expiry makes them act. */
  get idleMs(): number {
    return this.longestKeyTtlMs + this.longestTimerMs;
  }

  addTtl(ttlMs: number, isOfKey: boolean): void {
    this.shortestTtlMs = Math.min(this.shortestTtlMs, ttlMs);
    if (isOfKey && ttlMs <= outlastedMsMax) this.longestKeyTtlMs = Math.max(this.longestKeyTtlMs, ttlMs);
    if (ttlMs <= outlastedMsMax * ttlRounding) this.longestLimitMs = Math.max(this.longestLimitMs, ttlMs);
    else this.excessiveTtlMs = Math.min(this.excessiveTtlMs ?? Infinity, ttlMs);
  }

  /** The end of a rate limiter's window deletes no key, so it matters only to the length of an outage. */
  addRateWindow(windowMs: number): void {
    if (windowMs < outageMsMax) this.longestLimitMs = Math.max(this.longestLimitMs, windowMs);
    else this.hasExcessiveWindow = true;
  }

  addTimeout(timeoutMs: number): void {
    if (timeoutMs <= outlastedMsMax) this.longestLimitMs = Math.max(this.longestLimitMs, timeoutMs);
  }

  isLongestTimer(delayMs: number): boolean {
    return delayMs > this.longestTimerMs && delayMs <= outlastedMsMax;
  }

  addTimer(delayMs: number): void {
    if (this.isLongestTimer(delayMs)) this.longestTimerMs = delayMs;
    if (delayMs > outlastedMsMax) this.excessiveTimerMs = Math.min(this.excessiveTimerMs ?? Infinity, delayMs);
  }
}
