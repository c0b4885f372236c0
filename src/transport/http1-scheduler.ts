// Starts the HTTP/1.1 requests of the APIs within a time slice per event-loop tick, so that hundreds of busy
// connections delay neither Raft nor new connections. A connection has one request at a time, so the limits on
// connections bound the queue, and its order is round-robin.

import type { Millis } from '../base/env.js';
import { acceptPriority } from './accept-priority.js';

/** This many requests of a tick start without waiting. The rest start in batches of this size. */
export const requestsPerBatch = 16;
/** Within these bounds, a slice is as long as the wait for it, so that other work does not crowd HTTP out. */
const timeSliceMsMin: Millis = 4;
export const timeSliceMsMax: Millis = 16;

export class Http1Scheduler {
  private readonly waiters: (() => void)[] = [];
  /** The requests that have arrived since a slice last emptied the queue. While it is positive, a slice is scheduled. */
  private arrivalCount = 0;

  /** Returns `undefined` if the request may start at once. */
  waitForTurn(): Promise<void> | undefined {
    if (++this.arrivalCount === 1) this.schedule();
    return this.arrivalCount <= requestsPerBatch ? undefined : new Promise((resolve) => this.waiters.push(resolve));
  }

  private schedule(): void {
    const scheduledAtMs = performance.now();
    acceptPriority.defer(() => {
      if (this.waiters.length === 0) this.arrivalCount = 0;
      // From within a promise callback, a `nextTick` callback runs only after all other promise callbacks.
      else void Promise.resolve().then(() => this.runSlice(scheduledAtMs));
    });
  }

  private async runSlice(scheduledAtMs: Millis): Promise<void> {
    const startMs = performance.now();
    const endMs = startMs + Math.min(timeSliceMsMax, Math.max(timeSliceMsMin, startMs - scheduledAtMs));
    do {
      for (const start of this.waiters.splice(0, requestsPerBatch)) start();
      // Requests continue in promise callbacks, whose time must count towards the slice.
      await new Promise((resolve) => process.nextTick(resolve));
    } while (this.waiters.length > 0 && performance.now() < endMs);
    if (this.waiters.length === 0) this.arrivalCount = 0;
    else this.schedule();
  }
}
