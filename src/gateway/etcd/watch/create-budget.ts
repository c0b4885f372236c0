// Limits the watches that all streams together create in one event-loop tick. A shared read barrier releases
// thousands of streams at once, and creating all their watches in that tick would delay heartbeats.

import type { Timers } from '../../../base/env.js';

const createsPerTickMax = 256;

export class WatchCreationBudget {
  private readonly timers: Timers;
  /** Oldest first. A stream has at most one waiter, and there are none while the budget lasts. */
  private readonly waiters: (() => void)[] = [];
  private usedThisTickCount = 0;

  constructor(timers: Timers) {
    this.timers = timers;
  }

  /** Returns `undefined` if a watch may be created now, and otherwise a promise that resolves when it may. */
  take(): Promise<void> | undefined {
    if (this.usedThisTickCount === createsPerTickMax) return new Promise((resolve) => this.waiters.push(resolve));
    if (this.usedThisTickCount++ === 0) this.timers.defer(() => this.refill());
    return undefined;
  }

  private refill(): void {
    const admitted = this.waiters.splice(0, createsPerTickMax);
    this.usedThisTickCount = admitted.length;
    if (this.usedThisTickCount > 0) this.timers.defer(() => this.refill());
    for (const admit of admitted) admit();
  }
}
