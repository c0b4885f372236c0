// Detects that this member's disk was rolled back to an earlier state. The member cannot see that alone,
// because the disk is self-consistent. But a leader never sends a member a commit index above what that
// member has durably acknowledged. If the log ends before a heartbeat's commit index, the member has
// forgotten its promises, possibly including votes, and its log is treated as corrupt.
//
// One such heartbeat may be a bit flip, for which the Raft core closes the link. A second one, on a new
// connection, proves the rollback. A leader that was elected after the rollback reveals nothing: it simply
// finds the end of the log and sends the rest. If the other members were rolled back instead, their leader
// contradicts this member's history. Such a contradiction also counts only when it is seen twice. This file
// has no side effects.

import type { Heartbeat } from '../../raft/messages.js';
import type { LogIndex, Term } from '../../raft/types.js';

interface LocalLog {
  readonly currentTerm: Term;
  readonly lastIndex: LogIndex;
}

export class RollbackDetector {
  private wasRollbackSuspected = false;
  /** The commit index when a leader last contradicted this member's history. */
  private divergedAtIndex: LogIndex | undefined;

  /** Whether the heartbeat proves that this member has lost entries that it acknowledged. */
  provesRollback({ term, leaderCommit }: Heartbeat, { currentTerm, lastIndex }: LocalLog): boolean {
    if (term < currentTerm) return false;
    const isProved = leaderCommit > lastIndex && this.wasRollbackSuspected;
    this.wasRollbackSuspected = leaderCommit > lastIndex;
    return isProved;
  }

  /**
   * Records that a leader contradicted this member's history, and returns whether this is the second time at
   * this commit index. If so, the member stops until an operator intervenes. A real divergence always repeats
   * at the same index: every heartbeat of that leader shows it, and this member commits nothing in between.
   */
  isDivergenceConfirmed({ commitIndex }: { readonly commitIndex: LogIndex }): boolean {
    const isRepeat = this.divergedAtIndex === commitIndex;
    this.divergedAtIndex = commitIndex;
    return isRepeat;
  }
}
