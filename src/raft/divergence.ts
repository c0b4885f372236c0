// Detects divergence: a member has a committed entry that the leader lacks.
//
// Any entry that a member knows to be committed is in the log of the leader of currentTerm: entries of
// earlier terms by Leader Completeness (Figure 3.2), and entries of this term because that leader committed
// them. A leader never removes entries (Leader Append-Only), so a mismatch in a message of currentTerm cannot
// be caused by delay or reordering. It proves that a disk lost synced data (etcd#13509) and that the leader
// is missing acknowledged writes. By Log Matching it is enough to compare the last index that both sides
// know.
//
// One case is not detectable here: a lost vote can elect two leaders in one term, which then give different
// entries the same term. Only the state hashes reveal that.
//
// The member with the conflicting committed entry stops. It cannot be one of those that elected the leader
// after the entry was lost, so the majority's history continues.

import type { AppendEntries, HeartbeatResult, DivergenceNotice } from './messages.js';
import { findLeaderId } from './roles.js';
import type { RaftState } from './state.js';
import type { LogIndex, NodeId, Term } from './types.js';

/**
 * On a follower: whether an AppendEntries of currentTerm conflicts with a locally committed entry. Entries
 * below the log's base cannot be compared and never conflict.
 */
export function appendDiverges(state: RaftState, message: AppendEntries): boolean {
  const { prevLogIndex, prevLogTerm, entries, from } = message;
  const index = Math.min(prevLogIndex + entries.length, state.commitIndex);
  if (index < prevLogIndex) return false;
  const entry = entries[index - prevLogIndex - 1];
  return divergesFromCommitted(state, from, index, entry === undefined ? prevLogTerm : entry.term);
}

/** On a follower: whether the committed entry at `index` has a different term than the leader's. */
export function divergesFromCommitted(state: RaftState, leaderId: NodeId, index: LogIndex, leaderTerm: Term): boolean {
  const { log, currentTerm: term, nodeId: memberId } = state;
  if (index > state.commitIndex) return false;
  const memberTerm = log.termAt(index);
  if (memberTerm === undefined || memberTerm === leaderTerm) return false;
  state.output.divergence = { term, leaderId, memberId, index, memberTerm, leaderTerm };
  return true;
}

/** On the leader: whether the follower reports a committed entry that this log lacks. */
export function heartbeatResultDiverges(state: RaftState, message: HeartbeatResult): boolean {
  const { commitIndex, commitTerm, from } = message;
  const { log } = state;
  const localTerm = log.termAt(commitIndex);
  if (commitIndex <= log.lastIndex && (localTerm === undefined || localTerm === commitTerm)) return false;
  reportDivergence(state, from, commitIndex, commitTerm);
  return true;
}

/** On the leader: reports the divergence locally and notifies the member. */
export function reportDivergence(
  state: RaftState,
  memberId: NodeId,
  index: LogIndex,
  memberTerm: Term | undefined,
): void {
  const { log, currentTerm: term, nodeId: leaderId } = state;
  const leaderTerm = log.termAt(index);
  state.output.divergence = { term, leaderId, memberId, index, memberTerm, leaderTerm };
  state.output.send({
    kind: 'historyDiffers',
    from: leaderId,
    to: memberId,
    term,
    index,
    leaderTerm: leaderTerm ?? 0,
  });
}

/**
 * On the member: handles the leader's report of a divergence. Precondition: the message's term is
 * currentTerm.
 */
export function handleDivergenceNotice(state: RaftState, message: DivergenceNotice): void {
  const { index, leaderTerm, from } = message;
  if (findLeaderId(state) !== from || index > state.commitIndex) return;
  const memberTerm = state.log.termAt(index);
  if (memberTerm === leaderTerm) return;
  state.output.divergence = {
    term: state.currentTerm,
    leaderId: from,
    memberId: state.nodeId,
    index,
    memberTerm,
    leaderTerm: leaderTerm === 0 ? undefined : leaderTerm,
  };
}
