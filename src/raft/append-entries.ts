// Handles AppendEntries on a follower. Requests may be stale, duplicated or reordered, so an entry is removed
// only on a real conflict, never because a request ends before it. Acknowledgements wait for the disk, and
// the commit index never passes what the request verified. Source: Raft dissertation §3.5; Figure 2
// "AppendEntries RPC, Receiver implementation" 1-5.

import { assert } from '../base/assert.js';
import { appendDiverges } from './divergence.js';
import { onEntriesAppended, onEntriesTruncated } from './membership.js';
import type { AppendEntries } from './messages.js';
import { sendResult } from './output.js';
import { becomeFollower, newElectionDeadlineMs } from './roles.js';
import type { Follower, RaftState } from './state.js';
import type { LogEntry, LogIndex, NodeId, Term } from './types.js';

/** Handles any message from the leader of currentTerm: follows it and resets the election timer. */
export function followLeader(state: RaftState, leaderId: NodeId): Follower {
  const { role } = state;
  assert(role.name !== 'leader', () => `${leaderId} and ${state.nodeId} are both leaders of term ${state.currentTerm}`);
  if (state.yieldedTermByRival.size > 0) state.yieldedTermByRival.clear();
  if (role.name === 'follower' && role.leaderId !== undefined) {
    assert(
      role.leaderId === leaderId,
      () => `${leaderId} and ${role.leaderId} are both leaders of term ${state.currentTerm}`,
    );
    role.leaderContactMs = state.nowMs;
    role.isLeaderLinkDown = false;
    role.electionDeadlineMs = newElectionDeadlineMs(state);
    return role;
  }
  // "If AppendEntries RPC received from new leader: convert to follower" (Figure 2, Candidates). `votedFor`
  // is kept.
  return becomeFollower(state, state.currentTerm, leaderId);
}

/** AppendEntries RPC, receiver. Precondition: the message's term is currentTerm. */
export function handleAppendEntries(state: RaftState, message: AppendEntries): void {
  const follower = followLeader(state, message.from);
  const { log } = state;
  const lastInMessage = message.prevLogIndex + message.entries.length;
  if (appendDiverges(state, message)) return;
  // Entries through commitIndex are in every later leader's log (Leader Completeness), and the terms compared
  // above matched. A request that ends at or before commitIndex is therefore stale.
  if (lastInMessage <= state.commitIndex) {
    acknowledge(state, message.from, state.commitIndex);
    return;
  }
  // 2. "Reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm".
  if (message.prevLogIndex > state.commitIndex && log.termAt(message.prevLogIndex) !== message.prevLogTerm) {
    reject(state, message.from, message.prevLogIndex, message.prevLogTerm);
    return;
  }
  appendNewEntries(state, message.entries);
  follower.verifiedIndex = Math.max(follower.verifiedIndex, lastInMessage);
  // 5. "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)". That is
  //    the last entry this request verified; later entries in this log may still differ from the leader's.
  commitThrough(state, Math.min(message.leaderCommit, lastInMessage));
  acknowledge(state, message.from, lastInMessage);
}

/**
 * Advances the commit index. Precondition: the leader has committed `index`, and this log matches the
 * leader's through it.
 */
export function commitThrough(state: RaftState, index: LogIndex): void {
  assert(
    index <= state.log.lastIndex,
    () => `commit index ${index} is beyond a log that ends at ${state.log.lastIndex}`,
  );
  state.commitIndex = Math.max(state.commitIndex, index);
}

/**
 * Responds to a stale leader, so that it learns the current term and steps down. The response says nothing
 * about the log: if the sender has since won this term, it would mistake such information for a response to
 * one of its current requests.
 */
export function rejectStaleAppend(state: RaftState, to: NodeId): void {
  // 1. "Reply false if term < currentTerm".
  sendResult(state, {
    kind: 'appendEntriesResult',
    from: state.nodeId,
    to,
    term: state.currentTerm,
    success: false,
    matchIndex: 0,
    hintIndex: 0,
    hintTerm: 0,
  });
}

function appendNewEntries(state: RaftState, entries: readonly LogEntry[]): void {
  const { log, output } = state;
  // Skip entries that are already present: truncating for a duplicate or reordered request would remove later
  // entries.
  const position = entries.findIndex((entry) => {
    return entry.index > state.commitIndex && log.termAt(entry.index) !== entry.term;
  });
  if (position < 0) return;
  const fresh = position === 0 ? entries : entries.slice(position);
  const firstIndex = (fresh[0] as LogEntry).index;
  if (firstIndex <= log.lastIndex) {
    // 3. "If an existing entry conflicts with a new one (same index but different terms), delete the existing
    // entry and all that follow it".
    assert(firstIndex > state.commitIndex, () => `the leader's entry ${firstIndex} conflicts with a committed one`);
    log.truncateSuffix(firstIndex);
    state.persistQueue.onTruncated(firstIndex - 1);
    onEntriesTruncated(state, firstIndex);
    output.truncateSuffix = firstIndex;
  }
  // 4. "Append any new entries not already in the log".
  log.append(fresh);
  output.append(fresh);
  onEntriesAppended(state, fresh);
}

function acknowledge(state: RaftState, to: NodeId, matchIndex: LogIndex): void {
  state.output.sendAfterPersist({
    kind: 'appendEntriesResult',
    from: state.nodeId,
    to,
    term: state.currentTerm,
    success: true,
    matchIndex,
    hintIndex: 0,
    hintTerm: 0,
  });
}

function reject(state: RaftState, to: NodeId, prevLogIndex: LogIndex, prevLogTerm: Term): void {
  const { log } = state;
  // Committed entries are in the leader's log, so the logs match through commitIndex and the hint never needs
  // to be lower.
  const hintIndex = Math.max(state.commitIndex, log.lastIndexAtOrBelow(prevLogIndex, prevLogTerm));
  sendResult(state, {
    kind: 'appendEntriesResult',
    from: state.nodeId,
    to,
    term: state.currentTerm,
    success: false,
    matchIndex: prevLogIndex,
    hintIndex,
    hintTerm: log.termAt(hintIndex) ?? 0,
  });
}
