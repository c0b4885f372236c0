// Detects that this member's disk was rolled back to an earlier state. The member cannot see that alone,
// because the disk is self-consistent. But a leader never sends a member a commit index above what that
// member has durably acknowledged. If the log ends before it, the member has forgotten its promises, possibly
// including votes, and its log is treated as corrupt.
//
// One such heartbeat may be a bit flip, for which the core closes the link. A second, on a new connection,
// proves the rollback. A leader elected later simply finds the end of the log and sends the rest. If the
// other members were rolled back instead, their leader has a different history, which is also believed only
// the second time. Pure.

import type { Heartbeat } from '../../raft/messages.js';
import type { LogIndex, Term } from '../../raft/types.js';

interface OwnLog {
  readonly currentTerm: Term;
  readonly lastIndex: LogIndex;
}

export class RollbackDetector {
  private wasSuspected = false;
  /** The commit index when a leader last contradicted this member's history. */
  private contradictedAt: LogIndex | undefined;

  /** Whether the heartbeat proves that this member has lost entries that it acknowledged. */
  isProvedBy({ term, leaderCommit }: Heartbeat, { currentTerm, lastIndex }: OwnLog): boolean {
    if (term < currentTerm) return false;
    const isProved = leaderCommit > lastIndex && this.wasSuspected;
    this.wasSuspected = leaderCommit > lastIndex;
    return isProved;
  }

  /**
   * Records a contradiction, and returns whether it is the second at this commit index. If so, the member
   * stops until an operator intervenes. A leader with a different history contradicts it in every heartbeat,
   * and nothing is committed here in between.
   */
  isContradicted({ commitIndex }: { readonly commitIndex: LogIndex }): boolean {
    const isAgain = this.contradictedAt === commitIndex;
    this.contradictedAt = commitIndex;
    return isAgain;
  }
}
