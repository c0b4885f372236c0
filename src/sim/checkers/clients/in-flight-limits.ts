// A simulator check of the leader's in-flight limits: an unresponsive follower must not make the leader's
// memory grow. The check runs when the leader's state changes, not on every send, so an excess is seen at the
// latest with the next entry.

import type { RaftObservation, RaftChecker } from '../raft/node-view.js';
import type { Violations } from '../violations.js';

/** Limits per follower, as in the Raft configuration. */
export interface InFlightLimits {
  readonly inFlightMessagesMax: number;
  readonly inFlightBytesMax: number;
  readonly appendBytesMax: number;
}

/** The allowance for one large entry, because a single entry may exceed the size limit of a message. */
const entryBytesMax = 2 * 1_048_576;

export class InFlightLimitChecker implements RaftChecker {
  private readonly violations: Violations;
  private readonly limits: InFlightLimits;

  constructor(violations: Violations, limits: InFlightLimits) {
    this.violations = violations;
    this.limits = limits;
  }

  observe(now: RaftObservation): void {
    if (now.role !== 'leader') return;
    const { inFlightMessagesMax, inFlightBytesMax, appendBytesMax } = this.limits;
    const bytesMax = inFlightBytesMax + Math.max(appendBytesMax, entryBytesMax);
    for (const { peer, inFlightMessages, inFlightBytes } of now.raft.progress()) {
      if (inFlightMessages <= inFlightMessagesMax && inFlightBytes <= bytesMax) continue;
      const message = `${inFlightMessages} messages with ${inFlightBytes} bytes in flight to ${peer}; the limits are ${inFlightMessagesMax} and ${inFlightBytesMax}`;
      this.violations.add('bounds', now.nodeId, message);
    }
  }
}
