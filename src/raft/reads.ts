// ReadIndex: finds the index that a node must apply before it serves a linearizable read. The leader records
// its commit index and then confirms that it was still the leader after the read arrived. Followers ask the
// leader. Any number of reads share one heartbeat round, and neither clock nor disk is involved. Source: Raft
// dissertation §6.4.

import { commitThrough } from './append-entries.js';
import { divergesFromCommitted } from './divergence.js';
import { holdsLease } from './lease.js';
import type { ReadIndexRequest, ReadIndexResult } from './messages.js';
import { sendResult } from './output.js';
import type { Progress } from './progress.js';
import { isVoter, quorumValue } from './quorum.js';
import type { ReadRequest } from './read-rounds.js';
import { hasCommittedInTerm } from './roles.js';
import type { Follower, Leader, RaftState } from './state.js';
import type { LogIndex, NodeId } from './types.js';

/**
 * Requests a ReadIndex for local reads. Fails immediately without a leader or above `readsMax`. With
 * `mayUseLease`, a leader that holds its lease skips the round (§6.4.1).
 */
export function requestReadIndex(state: RaftState, requestId: number, mayUseLease: boolean): void {
  const { role, config, output } = state;
  if (mayUseLease && holdsLease(state, state.nowMs)) {
    output.confirmRead({ requestId, readIndex: state.commitIndex, isByLease: true });
    return;
  }
  if (role.name === 'leader' && role.reads.count < config.readsMax) {
    role.reads.add({ from: state.nodeId, requestId });
    return;
  }
  const canForward =
    role.name === 'follower' && role.leaderId !== undefined && role.waitingReadIds.length < config.readsMax;
  if (!canForward) {
    output.failRead(requestId);
    return;
  }
  role.waitingReadIds.push(requestId);
  sendReadRequest(state, role, requestId);
}

/**
 * Handles a follower's request. Precondition: the message's term is currentTerm, and the leader tracks the
 * sender.
 */
export function handleReadIndexRequest(state: RaftState, leader: Leader, message: ReadIndexRequest): void {
  const request = { from: message.from, requestId: message.requestId };
  // The follower was in this term when it sent the request, after its reads arrived, so the request counts as
  // its acknowledgement. If that completes a quorum, no round is needed.
  const isQuorum = confirmedRound(state, leader, message.from) === Infinity;
  if (isQuorum && hasCommittedInTerm(state)) respond(state, request, state.commitIndex);
  // Above the limit the request is dropped. The follower retries on the next heartbeat.
  else if (leader.reads.count < state.config.readsMax) leader.reads.add(request);
}

/** Handles the leader's response, which also covers all earlier requests from this node. */
export function handleReadIndexResult(state: RaftState, message: ReadIndexResult): void {
  const { role } = state;
  if (role.name !== 'follower' || role.leaderId !== message.from) return;
  // A leader responds only after committing in its own term, so the entry at readIndex has that term.
  if (divergesFromCommitted(state, message.from, message.readIndex, message.term)) return;
  const { waitingReadIds } = role;
  // Ignore an unknown id. It is a duplicate or belongs to an earlier process, so its index may be older than
  // the waiting reads.
  const confirmedCount = waitingReadIds.indexOf(message.requestId) + 1;
  for (const requestId of waitingReadIds.splice(0, confirmedCount)) {
    state.output.confirmRead({ requestId, readIndex: message.readIndex });
  }
  // The leader has committed through readIndex, so there is no need to wait for a heartbeat.
  commitThrough(state, Math.min(message.readIndex, role.verifiedIndex));
}

/** Resends the latest pending request in case it was lost. Its response covers the earlier ones. */
export function resendReadRequest(state: RaftState, follower: Follower): void {
  const requestId = follower.waitingReadIds.at(-1);
  if (requestId !== undefined) sendReadRequest(state, follower, requestId);
}

/** Confirms the reads whose round a quorum has acknowledged. */
export function confirmRounds(state: RaftState, leader: Leader): void {
  leader.reads.releaseConfirmed(
    (from) => confirmedRound(state, leader, from),
    (request, index) => respond(state, request, index),
  );
}

/**
 * The fewest peers that form a quorum with this leader, preferring the latest acknowledged round and then the
 * lowest round-trip time.
 */
export function fastestQuorum({ configuration, nodeId }: RaftState, leader: Leader): Progress[] {
  const chosen: Progress[] = [];
  const confirms = (node: NodeId) => Number(node === nodeId || chosen.some((progress) => progress.peer === node));
  for (const progress of [...leader.progressByPeer.values()].sort(compareResponsiveness)) {
    if (quorumValue(configuration, confirms) === 1) break;
    if (isVoter(configuration, progress.peer)) chosen.push(progress);
  }
  return chosen;
}

function compareResponsiveness(a: Progress, b: Progress): number {
  if (a.acknowledgedRound !== b.acknowledgedRound) return b.acknowledgedRound - a.acknowledgedRound;
  return (a.rttEstimator.smoothedMs ?? 0) - (b.rttEstimator.smoothedMs ?? 0);
}

/** The last round acknowledged by a quorum, counting a request from `from` as that node's acknowledgement. */
function confirmedRound(state: RaftState, leader: Leader, from: NodeId): number {
  return quorumValue(state.configuration, (node) => {
    if (node === state.nodeId || node === from) return Infinity;
    return leader.progressByPeer.get(node)?.acknowledgedRound ?? -Infinity;
  });
}

function respond(state: RaftState, request: ReadRequest, index: LogIndex): void {
  if (request.from === state.nodeId) {
    state.output.confirmRead({ requestId: request.requestId, readIndex: index });
    return;
  }
  state.output.send({
    kind: 'readIndexResult',
    from: state.nodeId,
    to: request.from,
    term: state.currentTerm,
    requestId: request.requestId,
    readIndex: index,
  });
}

function sendReadRequest(state: RaftState, follower: Follower, requestId: number): void {
  if (follower.leaderId === undefined) return;
  sendResult(state, {
    kind: 'readIndex',
    from: state.nodeId,
    to: follower.leaderId,
    term: state.currentTerm,
    requestId,
  });
}
