// Counts the recent elections that replaced a lost leader, for `kvorum doctor`, which has no history of the metrics.
// The first leader after a start does not count, and neither does a transfer, as in a graceful stop.

import type { Clock, Millis } from '../../base/env.js';
import type { Message } from '../../raft/messages.js';
import type { Term } from '../../raft/types.js';

const windowMs: Millis = 15 * 60_000;
const electionsMax = 1_000;

export class RecentElections {
  private readonly clock: Pick<Clock, 'nowMs'>;
  private readonly timesMs: Millis[] = [];
  private leaderTerm: Term | undefined;
  private transferTerm: Term | undefined;

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.clock = clock;
  }

  get count(): number {
    const sinceMs = this.clock.nowMs() - windowMs;
    return this.timesMs.filter((atMs) => atMs > sinceMs).length;
  }

  /** Only voters receive the messages of a transfer, so a learner counts transfers too. */
  onMessage(message: Message): void {
    if (message.kind === 'timeoutNow') this.transferTerm = message.term + 1;
    else if (message.kind === 'requestVote' && message.leadershipTransfer) this.transferTerm = message.term;
  }

  onLeaderKnown(term: Term): void {
    const isUnplanned = this.leaderTerm !== undefined && term > this.leaderTerm && term !== this.transferTerm;
    this.leaderTerm = term;
    if (isUnplanned && this.timesMs.push(this.clock.nowMs()) > electionsMax) this.timesMs.shift();
  }
}
