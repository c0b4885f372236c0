// Waits until a leadership transfer (§3.10) has completed or timed out, as part of a graceful shutdown. The
// transfer itself is run by the Raft core (raft/transfer.ts).

import type { Millis, TimerHandle, Timers } from '../../base/env.js';

export class LeaderTransferWait {
  private readonly timers: Timers;
  private readonly done: () => void;
  private readonly timer: TimerHandle;
  private isFinished = false;

  /** `done` is called once: after `onLeadershipEnded`, or after `timeoutMs`. */
  constructor(timers: Timers, timeoutMs: Millis, done: () => void) {
    this.timers = timers;
    this.done = done;
    this.timer = timers.set(timeoutMs, () => this.finish());
  }

  onLeadershipEnded(): void {
    // Deferred, because the output of the step that ended the leadership is still being processed.
    this.timers.defer(() => this.finish());
  }

  private finish(): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.timers.clear(this.timer);
    this.done();
  }
}
