// Decides from the utilization of the main thread whether the leader is busy enough to spread its reads.

import type { EventLoopTimes } from '../../base/env.js';

const busyUtilization = 0.7;
/** The periods over which the utilization is averaged, in heartbeats. */
const heartbeatsToStart = 5;
const heartbeatsToEnd = 100;

export class LeaderLoad {
  isBusy = false;
  /** One for each heartbeat since `isBusy` last changed, as far back as the current period reaches. */
  private samples: EventLoopTimes[] = [];

  /**
   * Call it once per heartbeat. Spreading divides the leader's load by at most `memberCount`, so it ends only when
   * that multiple of the remaining load would not start it again.
   */
  sample(now: EventLoopTimes, memberCount: number): void {
    if (this.samples.push(now) <= (this.isBusy ? heartbeatsToEnd : heartbeatsToStart)) return;
    const start = this.samples.shift() ?? now;
    const activeMs = now.activeMs - start.activeMs;
    const utilization = activeMs / (activeMs + now.idleMs - start.idleMs);
    const isBusy = utilization * (this.isBusy ? memberCount : 1) >= busyUtilization;
    if (isBusy !== this.isBusy) this.samples = [now];
    this.isBusy = isBusy;
  }
}
