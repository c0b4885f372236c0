// The read barrier for new watches. One ReadIndex runs at a time for the whole node. Callers that arrive meanwhile
// share the next one, because one that began before a request arrived may miss writes that preceded the request.

import type { Clock, Millis } from '../../../base/env.js';

/** Callers whose deadlines are this close time out together, which limits the rate of retries. */
const deadlineSlackMs = 100;

interface Waiter {
  readonly deadlineMs: Millis;
  resolve(): void;
  reject(error: unknown): void;
}

export class SharedReadBarrier {
  private readonly clock: Clock;
  private readonly timeoutMs: Millis;
  private readonly readIndex: (timeoutMs: Millis) => Promise<unknown>;
  /** The callers of the next ReadIndex, oldest first. A stream has at most one. */
  private waiters: Waiter[] = [];
  private isRunning = false;

  constructor(clock: Clock, timeoutMs: Millis, readIndex: (timeoutMs: Millis) => Promise<unknown>) {
    this.clock = clock;
    this.timeoutMs = timeoutMs;
    this.readIndex = readIndex;
  }

  /**
   * Resolves once this node has applied every write that completed before the call. Rejects like `readIndex`, at
   * most `timeoutMs` after the call.
   */
  wait(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiters.push({ deadlineMs: this.clock.nowMs() + this.timeoutMs, resolve, reject });
      if (!this.isRunning) void this.run();
    });
  }

  /** Each ReadIndex has the deadline of its oldest caller. If it times out, the later callers share the next. */
  private async run(): Promise<void> {
    this.isRunning = true;
    for (let oldest = this.waiters[0]; oldest !== undefined; oldest = this.waiters[0]) {
      const sharing = this.waiters.splice(0);
      try {
        await this.readIndex(Math.max(1, Math.ceil(oldest.deadlineMs - this.clock.nowMs())));
        for (const waiter of sharing) waiter.resolve();
      } catch (error) {
        const cutoffMs = this.clock.nowMs() + deadlineSlackMs;
        const isTimeout = oldest.deadlineMs <= cutoffMs;
        const retrying: Waiter[] = [];
        for (const waiter of sharing) {
          if (isTimeout && waiter.deadlineMs > cutoffMs) retrying.push(waiter);
          else waiter.reject(error);
        }
        this.waiters = retrying.concat(this.waiters);
      }
    }
    this.isRunning = false;
  }
}
