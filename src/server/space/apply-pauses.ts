// Pauses a follower's applying between two entries, so that it writes new versions no faster than a given rate.

import type { Millis, NodeEnv, TimerHandle } from '../../base/env.js';
import { Throttle } from '../../base/scheduling/throttle.js';
import { mebibyte } from '../../base/settings.js';

/** A huge entry would otherwise cause one long pause. The pacer lowers the rate to make up for the rest. */
const chargedBytesMax = mebibyte;

export class ApplyPauses {
  pausedMs: Millis = 0;
  private readonly env: Pick<NodeEnv, 'clock' | 'timers'>;
  private readonly resume: () => void;
  private readonly throttle = new Throttle();
  private pause: { readonly sinceMs: Millis; readonly timer: TimerHandle } | undefined;

  constructor(env: Pick<NodeEnv, 'clock' | 'timers'>, resume: () => void) {
    this.env = env;
    this.resume = resume;
  }

  get isPaused(): boolean {
    return this.pause !== undefined;
  }

  setRate(bytesPerSecond: number): void {
    this.throttle.setRate(bytesPerSecond, this.env.clock.nowMs());
    if (this.isPaused) this.checkPause();
  }

  onEntryApplied(writtenBytes: number): void {
    if (!this.throttle.isLimited) return;
    this.throttle.charge(Math.min(writtenBytes, chargedBytesMax));
    this.pauseIfDue();
  }

  halt(): void {
    this.endPause();
    this.throttle.setRate(Infinity, this.env.clock.nowMs());
  }

  private pauseIfDue(): void {
    const sinceMs = this.env.clock.nowMs();
    const waitMs = Math.ceil(this.throttle.waitMs(sinceMs));
    if (waitMs > 0) this.pause ??= { sinceMs, timer: this.env.timers.set(waitMs, () => this.checkPause()) };
  }

  private checkPause(): void {
    this.endPause();
    this.pauseIfDue();
    if (!this.isPaused) this.resume();
  }

  private endPause(): void {
    if (this.pause === undefined) return;
    this.env.timers.clear(this.pause.timer);
    this.pausedMs += this.env.clock.nowMs() - this.pause.sinceMs;
    this.pause = undefined;
  }
}
