// Passes the results of an engine's requests to their callers, a limited number per event-loop tick. Thousands may
// complete or time out together, and each caller then builds a response or its next request.

import type { Timers } from '../base/env.js';
import { ScheduledCall } from '../base/scheduled-call.js';

export const completionsPerTickMax = 512;
/** Below this number the count runs on across ticks, which saves a callback in most of them. */
const uncountedCompletions = 64;

export class CompletionQueue {
  private readonly timers: Pick<Timers, 'defer'>;
  /** Bounded by the limits on the calls of the APIs, which last until their result is passed on. */
  private readonly queued: (() => void)[] = [];
  private readonly sliceCall = new ScheduledCall(() => this.runSlice());
  private count = 0;
  private isClosed = false;

  constructor(timers: Pick<Timers, 'defer'>) {
    this.timers = timers;
  }

  /** Calls `complete` now or in a later tick, in the order of these calls. */
  add(complete: () => void): void {
    if (this.isClosed) return complete();
    if (++this.count > uncountedCompletions) this.sliceCall.defer(this.timers);
    if (this.count > completionsPerTickMax || this.queued.length > 0) this.queued.push(complete);
    else complete();
  }

  /** From now on nothing waits, because the timers of a stopped node may not run. */
  close(): void {
    this.isClosed = true;
    for (const complete of this.queued.splice(0)) complete();
  }

  private runSlice(): void {
    const due = this.queued.splice(0, completionsPerTickMax);
    this.count = due.length;
    if (this.count > uncountedCompletions) this.sliceCall.defer(this.timers);
    for (const complete of due) complete();
  }
}
