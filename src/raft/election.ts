// Leader election: pre-votes, votes and election timeouts. Pre-vote is always on, and a member that has a
// live leader rejects both kinds of request, so a partitioned node cannot disrupt the cluster when it
// returns. A vote is sent only after it is durable. Source: Raft dissertation §3.4, §3.6.1, §4.2.3, §9.6;
// Figure 2 RequestVote.

import { assert } from '../base/assert.js';
import type { PreVote, PreVoteResult, RequestVote, RequestVoteResult, VoteRejection } from './messages.js';
import { isBoundByLease } from './lease.js';
import { sendResult } from './output.js';
import { isMember, isVoter, listPeers, voteResult } from './quorum.js';
import { appendAsLeader } from './replication.js';
import { overtakeLaggingRival, retryAfterSplitVote, yieldToRival } from './rivals.js';
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  canCampaign,
  slowDiskElectionExtraMs,
  newElectionDeadlineMs,
  splitVoteDelayMs,
} from './roles.js';
import type { Candidate, Follower, PreCandidate, RaftState } from './state.js';
import type { LogIndex, NodeId, Term } from './types.js';

/**
 * The election timer of a member that is not leader. "If election timeout elapses …: convert to candidate"
 * (Figure 2).
 */
export function onElectionTimeout(state: RaftState, role: Follower | PreCandidate | Candidate): void {
  if (state.nowMs < role.electionDeadlineMs) return;
  if (!canCampaign(state)) {
    // A member that may not campaign (a learner, or one that is recovering lost log entries) only forgets its
    // silent leader.
    becomeFollower(state, state.currentTerm, undefined).electionDeadlineMs = newElectionDeadlineMs(state);
    return;
  }
  if (!isDiskIdle(state)) {
    // Wait for the disk, one heartbeat interval at a time. Entries that are not durable yet may complete a
    // majority once they are, and a node with a hung disk must not lead.
    role.electionDeadlineMs = state.nowMs + state.config.heartbeatIntervalMs;
    if (role.name === 'follower' && role.leaderId !== undefined) {
      becomeFollower(state, state.currentTerm, undefined).electionDeadlineMs = role.electionDeadlineMs;
    }
    return;
  }
  if (shouldDeferCampaign(state)) {
    const follower = becomeFollower(state, state.currentTerm, undefined);
    follower.electionDeadlineMs = state.nowMs + state.config.heartbeatIntervalMs;
    return;
  }
  startPreVote(state);
}

/**
 * Whether this member lets the others campaign first. A new leader responds to no write until it has applied
 * its log, so a member whose apply backlog exceeds `applyBytesMax` holds back. It does so for only one
 * election timeout, because it may be the only member that can win.
 */
function shouldDeferCampaign(state: RaftState): boolean {
  const { applyQueue, log, configuration, config } = state;
  const isApplying = applyQueue.unappliedBatches.count > 0 || applyQueue.isReading;
  const hasBacklog = isApplying && applyQueue.applyingIndex < Math.min(state.commitIndex, log.durableIndex);
  if (!hasBacklog || configuration.voters.every((voter) => voter === state.nodeId)) return false;
  state.deferCampaignUntilMs ??= state.nowMs + config.electionTimeoutMsMax;
  return state.nowMs < state.deferCampaignUntilMs;
}

/** Asks all voters whether they would vote for this member in the next term. */
function startPreVote(state: RaftState): void {
  const precandidate = becomePreCandidate(state);
  for (const to of listPeers(state.configuration, state.nodeId)) {
    if (isVoter(state.configuration, to)) sendPreVote(state, to);
  }
  countPreVotes(state, precandidate);
}

/**
 * Starts an election in the next term. Precondition: the disk is idle. `leadershipTransfer` means that the
 * current leader requested it, so voters respond even though they have a live leader (§4.2.3).
 */
export function campaign(state: RaftState, options: { leadershipTransfer: boolean }): void {
  assert(canCampaign(state), 'only a voter may campaign');
  assert(isDiskIdle(state), 'a member with a pending WAL write must not campaign');
  const candidate = becomeCandidate(state, options.leadershipTransfer);
  for (const to of listPeers(state.configuration, state.nodeId)) {
    if (isVoter(state.configuration, to)) sendRequestVote(state, candidate, to);
  }
}

/**
 * Counts the candidate's own vote once the WAL write that holds it is durable. Vote requests are sent only at
 * that point, so the election timer restarts, with extra time for voters' disks that may be as slow as this
 * one.
 */
export function countOwnVote(state: RaftState, candidate: Candidate, sequence: number): void {
  if (sequence < candidate.voteWriteSequence || candidate.votes.has(state.nodeId)) return;
  candidate.votes.set(state.nodeId, true);
  candidate.electionDeadlineMs = newElectionDeadlineMs(state) + slowDiskElectionExtraMs(state);
  candidate.electionDeadlineMs += splitVoteDelayMs(state);
  countVotes(state, candidate);
}

/**
 * Restarts the election timer once a granted vote is durable, because the candidate receives it only then.
 */
export function onGrantedVoteDurable(state: RaftState, follower: Follower, sequence: number): void {
  if (follower.voteWriteSequence === undefined || sequence < follower.voteWriteSequence) return;
  follower.voteWriteSequence = undefined;
  if (follower.leaderId !== undefined) return;
  follower.electionDeadlineMs = newElectionDeadlineMs(state) + slowDiskElectionExtraMs(state);
}

/** Resends the vote request after a reconnect, because the one on the previous link may be lost. */
export function resendVoteRequest(state: RaftState, role: PreCandidate | Candidate, peer: NodeId): void {
  if (peer === state.nodeId || !isVoter(state.configuration, peer)) return;
  if (role.name === 'precandidate') sendPreVote(state, peer);
  else sendRequestVote(state, role, peer);
}

/** Handles a PreVote request. It never changes the term or the vote. */
export function handlePreVote(state: RaftState, message: PreVote): void {
  const voteGranted =
    message.term > state.currentTerm &&
    !state.isCatchingUp &&
    !isLeaderAlive(state) &&
    isUpToDate(state, message.lastLogIndex, message.lastLogTerm);
  const refusal = voteGranted ? undefined : preVoteRejectionReason(state, message);
  sendResult(state, {
    kind: 'preVoteResult',
    from: state.nodeId,
    to: message.from,
    // A rejection carries the responder's term, so a member that missed elections learns it and retries above
    // it. Otherwise a member needed for a quorum might never ask in a term that the others accept
    // (etcd#8243).
    term: voteGranted ? message.term : state.currentTerm,
    voteGranted,
    refusal,
  });
  if (voteGranted) yieldToRival(state, message);
  else if (refusal === 'logBehind') overtakeLaggingRival(state, message);
}

/**
 * Precondition: the message's term is at most currentTerm, unless it grants the term that this member asked
 * about.
 */
export function handlePreVoteResult(state: RaftState, message: PreVoteResult): void {
  const { role } = state;
  // Ignore responses that arrive after the pre-vote has ended. They must never count as votes
  // (canonical/raft#196).
  if (role.name !== 'precandidate') return;
  if (message.voteGranted && message.term !== state.currentTerm + 1) return;
  recordVote(state, role, message);
  countPreVotes(state, role);
}

/**
 * Whether to ignore a RequestVote with a higher term: "if a server receives a RequestVote request within the
 * minimum election timeout of hearing from a current leader, it does not update its term or grant its vote"
 * (§4.2.3).
 */
export function isDisruptiveVoteRequest(state: RaftState, message: RequestVote): boolean {
  const isTransfer = message.leadershipTransfer && isMember(state.configuration, message.from);
  return !isTransfer && isLeaderAlive(state);
}

/** RequestVote RPC, receiver (Figure 2). Precondition: the message's term is currentTerm. */
export function handleRequestVote(state: RaftState, message: RequestVote): void {
  // The leader of an earlier term may still rely on this member's lease promise, even though the term has
  // advanced.
  const isBound = isBoundByLease(state) && !message.leadershipTransfer;
  // "If votedFor is null or candidateId, and candidate's log is at least as up-to-date as receiver's log,
  // grant vote".
  const isFree = !isBound && (state.votedFor === undefined || state.votedFor === message.from);
  // A member that is catching up after corruption cannot compare logs: it would not notice that the candidate
  // lacks a committed entry which the member itself acknowledged and lost ("the voter denies its vote if its
  // own log is more up-to-date", §3.6.1).
  const voteGranted = isFree && !state.isCatchingUp && isUpToDate(state, message.lastLogIndex, message.lastLogTerm);
  const result = {
    kind: 'requestVoteResult',
    from: state.nodeId,
    to: message.from,
    term: state.currentTerm,
    voteGranted,
    refusal: voteGranted ? undefined : voteRejectionReason(state, isFree, isBound),
  } as const;
  if (!voteGranted) {
    sendResult(state, result);
    return;
  }
  if (state.votedFor === undefined) {
    state.votedFor = message.from;
    state.hasHardStateChanged = true;
  }
  // A member that grants its vote does not compete with that candidate.
  if (state.role.name === 'precandidate') becomeFollower(state, state.currentTerm, undefined);
  // "without receiving AppendEntries RPC from current leader or granting vote to candidate" (Figure 2,
  // Followers).
  if (state.role.name === 'follower') {
    state.role.electionDeadlineMs = newElectionDeadlineMs(state);
    state.role.voteWriteSequence = state.hasHardStateChanged
      ? state.persistQueue.nextSequence
      : state.persistQueue.lastSequence;
  }
  // A repeated request also waits for the disk: the earlier grant may not be durable yet, and its response
  // may be lost.
  state.output.sendAfterPersist(result);
}

/** Precondition: the message's term is currentTerm. */
export function handleRequestVoteResult(state: RaftState, message: RequestVoteResult): void {
  const { role } = state;
  if (role.name !== 'candidate') return;
  recordVote(state, role, message);
  countVotes(state, role);
  if (message.refusal === 'voted') retryAfterSplitVote(state);
}

/** Rejects a vote request with a stale term, so that the sender learns the current one. */
export function rejectStaleVoteRequest(state: RaftState, to: NodeId): void {
  sendResult(state, {
    kind: 'requestVoteResult',
    from: state.nodeId,
    to,
    term: state.currentTerm,
    voteGranted: false,
    refusal: 'termOver',
  });
}

/**
 * Handles a broken link. If `peer` is the leader, its process has probably died, so the election timeout is
 * shortened. This affects timing only: a live leader resets the timer with its next message. It is disabled
 * with leader leases, because a partitioned leader keeps serving reads.
 */
export function onPeerLinkDown(state: RaftState, peer: NodeId): void {
  const { role, config } = state;
  if (state.usesLeaderLease) return;
  if (role.name !== 'follower' || role.leaderId !== peer || role.isLeaderLinkDown) return;
  role.isLeaderLinkDown = true;
  const waitMs = state.prng.integer(config.linkDownElectionMsMin, config.linkDownElectionMsMax);
  role.electionDeadlineMs = Math.min(role.electionDeadlineMs, state.nowMs + waitMs);
}

/** Whether this member has no pending WAL write. */
export function isDiskIdle(state: RaftState): boolean {
  return state.persistQueue.isEmpty && !state.output.hasLogChanges && !state.hasHardStateChanged;
}

/** The reason for a rejected vote. */
function voteRejectionReason(state: RaftState, isFree: boolean, isBound: boolean): VoteRejection {
  if (isBound) return 'leaderAlive';
  return isFree ? rejectionForStaleLog(state) : 'voted';
}

/** The reason for a rejected pre-vote. */
function preVoteRejectionReason(state: RaftState, message: PreVote): VoteRejection {
  if (isLeaderAlive(state)) return 'leaderAlive';
  return message.term > state.currentTerm ? rejectionForStaleLog(state) : 'termOver';
}

function rejectionForStaleLog({ isCatchingUp }: RaftState): VoteRejection {
  return isCatchingUp ? 'catchingUp' : 'logBehind';
}

function sendPreVote(state: RaftState, to: NodeId): void {
  state.lastVoteResponses.onRequested(to);
  state.output.send({
    kind: 'preVote',
    from: state.nodeId,
    to,
    term: state.currentTerm + 1,
    lastLogIndex: state.log.lastIndex,
    lastLogTerm: state.log.lastTerm,
  });
}

function sendRequestVote(state: RaftState, { leadershipTransfer }: Candidate, to: NodeId): void {
  state.output.sendAfterPersist({
    kind: 'requestVote',
    from: state.nodeId,
    to,
    term: state.currentTerm,
    lastLogIndex: state.log.lastIndex,
    lastLogTerm: state.log.lastTerm,
    leadershipTransfer,
  });
}

/**
 * A grant is never overwritten: a later rejection responds to an older request, sent before this member's
 * current term.
 */
function recordVote(state: RaftState, role: PreCandidate | Candidate, result: PreVoteResult | RequestVoteResult): void {
  state.lastVoteResponses.onResponse(result.from, result.voteGranted, result.refusal);
  if (result.voteGranted || !role.votes.has(result.from)) role.votes.set(result.from, result.voteGranted);
}

function countPreVotes(state: RaftState, precandidate: PreCandidate): void {
  const result = voteResult(state.configuration, precandidate.votes);
  if (result === 'lost') becomeFollower(state, state.currentTerm, undefined);
  if (result === 'won') campaign(state, { leadershipTransfer: false });
}

function countVotes(state: RaftState, candidate: Candidate): void {
  const result = voteResult(state.configuration, candidate.votes);
  if (result === 'lost') {
    // Drop the extra time allowed for the voters' disks, but keep the retries apart.
    const follower = becomeFollower(state, state.currentTerm, undefined);
    follower.electionDeadlineMs = newElectionDeadlineMs(state) + splitVoteDelayMs(state);
  }
  if (result !== 'won') return;
  const leader = becomeLeader(state);
  // "it must have each leader commit a blank no-op entry into the log at the start of its term" (§8; §6.4).
  appendAsLeader(state, leader, [{ kind: 'noop', payload: new Uint8Array(0) }]);
}

/** Whether this member leads, has a live leader, or is bound by a lease promise. */
function isLeaderAlive(state: RaftState): boolean {
  const { role } = state;
  if (isBoundByLease(state)) return true;
  if (role.name === 'leader') return true;
  if (role.name !== 'follower' || role.leaderId === undefined || role.isLeaderLinkDown) return false;
  return state.nowMs - role.leaderContactMs < state.config.electionTimeoutMsMin;
}

/**
 * "If the logs have last entries with different terms, then the log with the later term is more up-to-date.
 * If the logs end with the same term, then whichever log is longer is more up-to-date" (§3.6.1).
 */
function isUpToDate(state: RaftState, lastLogIndex: LogIndex, lastLogTerm: Term): boolean {
  const { log } = state;
  if (lastLogTerm !== log.lastTerm) return lastLogTerm > log.lastTerm;
  return lastLogIndex >= log.lastIndex;
}
