// Counts the writes that this node could not serve, by reason. A write that its own condition, arguments or rights
// reject is not a failure of the node, and neither is one that a follower redirects to the leader.

import type { Millis } from '../../base/env.js';
import type { ErrorCode } from '../../base/errors.js';
import type { Proposals } from './proposals.js';

/** A write that has waited this long counts as failed, whatever becomes of it. */
const stalledWriteMs: Millis = 5_000;

export class WriteFailures {
  readonly countsByReason = { no_space: 0, overloaded: 0, unavailable: 0, leader_lost: 0, stalled: 0 };
  /** The writes that arrived until this time have finished, or were counted as stalled. */
  private checkedUntilMs = -Infinity;

  onRejected(code: ErrorCode): void {
    if (code === 'NO_SPACE') this.countsByReason.no_space++;
    else if (code === 'OVERLOADED') this.countsByReason.overloaded++;
    else if (code === 'UNAVAILABLE') this.countsByReason.unavailable++;
  }

  /** Called once per heartbeat. */
  countStalled(nowMs: Millis, proposals: Pick<Proposals, 'countArrivals'>): void {
    this.countsByReason.stalled += proposals.countArrivals(this.checkedUntilMs, nowMs - stalledWriteMs);
    this.checkedUntilMs = nowMs - stalledWriteMs;
  }
}
