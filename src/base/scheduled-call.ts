// Runs a function once, later, however often that is requested in the meantime.

import type { NodeTimers, Timers } from './env.js';

/**
 * A request has no effect while a call is pending, even if it names an earlier time. The function may request its
 * own next call.
 */
export class ScheduledCall {
  private state: 'idle' | 'pending' | 'halted' = 'idle';
  private readonly run: () => void;

  constructor(callback: () => void) {
    this.run = () => {
      if (this.state === 'halted') return;
      this.state = 'idle';
      callback();
    };
  }

  get isPending(): boolean {
    return this.state === 'pending';
  }

  /** Calls the function after the input that has already arrived has been delivered. */
  defer(timers: Pick<Timers, 'defer'>): void {
    if (this.tryBegin()) timers.defer(this.run);
  }

  /** Calls the function at the end of this event-loop tick. */
  atTickEnd(timers: Pick<NodeTimers, 'atTickEnd'>): void {
    if (this.tryBegin()) timers.atTickEnd(this.run);
  }

  after(timers: Pick<Timers, 'set'>, delayMs: number): void {
    if (this.tryBegin()) timers.set(delayMs, this.run);
  }

  /** Drops the pending call, and ignores all later requests. */
  halt(): void {
    this.state = 'halted';
  }

  private tryBegin(): boolean {
    if (this.state !== 'idle') return false;
    this.state = 'pending';
    return true;
  }
}
