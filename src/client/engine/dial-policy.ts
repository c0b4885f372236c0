// Adapts the dials of one address, so that a fleet does not keep a restarted node busy with dials that it gives up. A limit
// that the program has set is never exceeded.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { ClientLimits } from './limits.js';

/** The longest dial of a slow node, and the longest back-off from a node that the client can do without. */
const slowDialMsMax = 10_000;
const spareBackoffMsMax = 15_000;
/** The back-off from such a node is at most this fraction of its outage, so a quick restart is noticed quickly. */
const outageFraction = 1 / 4;

export class DialPolicy {
  private readonly limits: ClientLimits;
  private readonly givenLimits: Partial<ClientLimits>;
  /** The dials that the node has accepted but not completed in time, since it was last connected. */
  private slowDialCount = 0;
  private downSinceMs: number | undefined;

  constructor(limits: ClientLimits, givenLimits: Partial<ClientLimits>) {
    this.limits = limits;
    this.givenLimits = givenLimits;
  }

  /** The time limit of a dial whose TCP connection is established. A new dial would only queue behind the others. */
  get acceptedDialTimeoutMs(): number {
    return (
      this.givenLimits.dialTimeoutMs ??
      exponentialBackoffMs(this.slowDialCount, this.limits.dialTimeoutMs, slowDialMsMax)
    );
  }

  onSlowDial(): void {
    this.slowDialCount++;
  }

  onReady(): void {
    this.slowDialCount = 0;
    this.downSinceMs = undefined;
  }

  /** Records a failure. Returns the factor that stretches its back-off while the client does not need the node. */
  onFailure(nowMs: number): number {
    this.downSinceMs ??= nowMs;
    if (this.givenLimits.reconnectMsMax !== undefined) return 1;
    const backoffMsMax = exponentialBackoffMs(
      this.slowDialCount,
      outageFraction * (nowMs - this.downSinceMs),
      spareBackoffMsMax,
    );
    return Math.max(1, backoffMsMax / this.limits.reconnectMsMax);
  }
}
