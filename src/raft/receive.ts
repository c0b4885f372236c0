// The entry point for Raft messages. It validates a message, checks its sender, applies the term rules common
// to all kinds, and dispatches it. Source: Figure 2 "All Servers"; Raft dissertation §4.2.3, §9.6.

import { assertNever } from '../base/assert.js';
import { KvorumError } from '../base/errors.js';
import { termMax } from '../base/term-limit.js';
import { handleAppendEntries, rejectStaleAppend } from './append-entries.js';
import { handleDivergenceNotice } from './divergence.js';
import {
  handlePreVote,
  handlePreVoteResult,
  handleRequestVote,
  handleRequestVoteResult,
  isDisruptiveVoteRequest,
  rejectStaleVoteRequest,
} from './election.js';
import { handleHeartbeat, handleHeartbeatResult, rejectStaleHeartbeat } from './heartbeat.js';
import type { AppendEntries, Heartbeat, Message } from './messages.js';
import { isMember, isVoter } from './quorum.js';
import { handleReadIndexRequest, handleReadIndexResult } from './reads.js';
import { handleAppendEntriesResult } from './replication.js';
import { becomeFollower, findLeaderId } from './roles.js';
import type { Leader, RaftState } from './state.js';
import { continueTransfer, handleTimeoutNow } from './transfer.js';
import type { NodeId } from './types.js';

/**
 * Processes one message. Throws `PROTOCOL`, before any state changes, if no correct member could have sent
 * it.
 */
export function receive(state: RaftState, message: Message): void {
  checkMessage(state, message);
  if (!isAcceptedSender(state, message)) return;
  if (message.kind === 'preVote') {
    handlePreVote(state, message);
    return;
  }
  // A granted pre-vote carries the proposed term, which no member has entered yet.
  if (message.kind === 'preVoteResult' && message.voteGranted) {
    handlePreVoteResult(state, message);
    return;
  }
  if (message.term > state.currentTerm) {
    if (message.kind === 'requestVote' && isDisruptiveVoteRequest(state, message)) return;
    // "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to follower"
    // (Figure 2).
    becomeFollower(state, message.term, undefined);
  }
  if (message.term < state.currentTerm) receiveStaleTerm(state, message);
  else receiveCurrentTerm(state, message);
}

/**
 * "If a server receives a request with a stale term number, it rejects the request" (§3.3); stale results are
 * dropped.
 */
function receiveStaleTerm(state: RaftState, message: Message): void {
  switch (message.kind) {
    case 'requestVote':
      rejectStaleVoteRequest(state, message.from);
      return;
    case 'appendEntries':
      rejectStaleAppend(state, message.from);
      return;
    case 'heartbeat':
      rejectStaleHeartbeat(state, message.from);
      return;
    case 'preVoteResult':
      // A rejection counts even if it comes from a member with a lower term.
      handlePreVoteResult(state, message);
      return;
    case 'preVote':
    case 'requestVoteResult':
    case 'appendEntriesResult':
    case 'heartbeatResult':
    case 'historyDiffers':
    case 'readIndex':
    case 'readIndexResult':
    case 'timeoutNow':
      return;
    default:
      assertNever(message);
  }
}

function receiveCurrentTerm(state: RaftState, message: Message): void {
  switch (message.kind) {
    case 'preVote':
      return;
    case 'preVoteResult':
      handlePreVoteResult(state, message);
      return;
    case 'requestVote':
      handleRequestVote(state, message);
      return;
    case 'requestVoteResult':
      handleRequestVoteResult(state, message);
      return;
    case 'appendEntries':
      handleAppendEntries(state, message);
      return;
    case 'heartbeat':
      handleHeartbeat(state, message);
      return;
    case 'historyDiffers':
      handleDivergenceNotice(state, message);
      return;
    case 'readIndexResult':
      handleReadIndexResult(state, message);
      return;
    case 'timeoutNow':
      handleTimeoutNow(state, message);
      return;
    case 'appendEntriesResult':
    case 'heartbeatResult':
    case 'readIndex':
      // These are addressed to the leader of this term, and this member may have stepped down.
      if (state.role.name === 'leader') receiveAsLeader(state, state.role, message);
      return;
    default:
      assertNever(message);
  }
}

function receiveAsLeader(
  state: RaftState,
  leader: Leader,
  message: Extract<Message, { kind: 'appendEntriesResult' | 'heartbeatResult' | 'readIndex' }>,
): void {
  const progress = leader.progressByPeer.get(message.from);
  if (progress === undefined) return;
  progress.lastContactMs = state.nowMs;
  progress.hasResponded = true;
  switch (message.kind) {
    case 'appendEntriesResult':
      handleAppendEntriesResult(state, leader, progress, message);
      if (message.success) continueTransfer(state, leader);
      return;
    case 'heartbeatResult':
      handleHeartbeatResult(state, leader, progress, message);
      return;
    case 'readIndex':
      handleReadIndexRequest(state, leader, message);
      return;
    default:
      assertNever(message);
  }
}

/**
 * Whether to accept this kind of message from its sender. A node outside this member's configuration may
 * still lead and request votes: its log may hold a newer configuration that only it can commit (§4.1,
 * §4.2.2). The caller filters out nodes known to be removed. Votes count only from voters, and responses only
 * from peers that this leader tracks.
 */
function isAcceptedSender(state: RaftState, message: Message): boolean {
  switch (message.kind) {
    case 'appendEntries':
    case 'heartbeat':
    case 'preVote':
    case 'requestVote':
      return true;
    case 'historyDiffers':
    case 'readIndexResult':
    case 'timeoutNow':
      return isMember(state.configuration, message.from) || findLeaderId(state) === message.from;
    case 'preVoteResult':
    case 'requestVoteResult':
      return isVoter(state.configuration, message.from);
    case 'appendEntriesResult':
    case 'heartbeatResult':
    case 'readIndex':
      return isMember(state.configuration, message.from) || isRemovedPeer(state, message.from);
    default:
      return assertNever(message);
  }
}

/** Whether this member leads and still replicates to the removed `node`. */
function isRemovedPeer({ role }: RaftState, node: NodeId): boolean {
  return role.name === 'leader' && role.removedPeers.has(node);
}

function checkMessage(state: RaftState, message: Message): void {
  if (message.to !== state.nodeId || message.from === state.nodeId) {
    throw malformedMessageError(
      message,
      `is addressed from ${message.from} to ${message.to}, but arrived at ${state.nodeId}`,
    );
  }
  // The bound is absolute. With a bound on the difference, two members whose terms were far apart could never
  // reconverge.
  if (message.term > termMax) throw malformedMessageError(message, `has a term above the limit of ${termMax}`);
  if (message.kind === 'appendEntries') checkEntries(message);
  if (message.kind === 'appendEntries' || message.kind === 'heartbeat') checkLeader(state, message);
  if (state.role.name === 'leader') checkResult(state, state.role, message);
}

/**
 * "At most one leader can be elected in a given term" (Figure 3.2), so a second one violates the protocol.
 */
function checkLeader(state: RaftState, message: AppendEntries | Heartbeat): void {
  if (message.term < state.currentTerm) return;
  // This also applies to a higher term: had this member acknowledged anything in that term, it would have
  // persisted the term.
  if (message.kind === 'heartbeat' && message.leaderCommit > state.log.lastIndex) {
    throw malformedMessageError(
      message,
      `says that entry ${message.leaderCommit} was acknowledged, but the local log ends at ${state.log.lastIndex}, as if the disk had been rolled back`,
    );
  }
  if (message.term > state.currentTerm) return;
  const leaderId = findLeaderId(state);
  if (leaderId !== undefined && leaderId !== message.from) {
    throw malformedMessageError(message, `claims leadership of a term whose leader is ${leaderId}`);
  }
}

/**
 * Entries must be contiguous from prevLogIndex + 1, with non-decreasing terms no higher than the message's
 * (logcabin#160).
 */
function checkEntries(message: AppendEntries): void {
  let index = message.prevLogIndex;
  let term = message.prevLogTerm;
  for (const entry of message.entries) {
    index++;
    if (entry.index !== index)
      throw malformedMessageError(message, `has entry ${entry.index} where ${index} was expected`);
    if (entry.term < term)
      throw malformedMessageError(message, `has entry ${index} of term ${entry.term} after term ${term}`);
    term = entry.term;
  }
  if (term > message.term) throw malformedMessageError(message, `has an entry of term ${term}, above its own term`);
}

/**
 * Rejects the acknowledgement of a round that was never sent, which would confirm reads without a real
 * quorum.
 */
function checkResult(state: RaftState, leader: Leader, message: Message): void {
  if (message.term !== state.currentTerm) return;
  if (message.kind === 'heartbeatResult' && message.round > leader.heartbeatRound) {
    throw malformedMessageError(
      message,
      `acknowledges heartbeat round ${message.round}, but the last round sent was ${leader.heartbeatRound}`,
    );
  }
}

function malformedMessageError(message: Message, what: string): KvorumError {
  const text = `${message.kind} from ${message.from} in term ${message.term} ${what}; close the link to it`;
  return new KvorumError('PROTOCOL', text, { details: { from: message.from, kind: message.kind } });
}
