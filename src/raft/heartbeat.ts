// Heartbeats, and what a leader must stop being leader for: no quorum heard from (check-quorum) and a disk
// that hangs. A heartbeat asserts leadership, opens a ReadIndex round and tells the commit index; its result
// says that the follower is there, and nothing about its log: matchIndex never moves by it (ratis#1519).
// Source: Raft dissertation §3.4, §6.2 (check-quorum), §6.4.

import { assert } from '../base/assert.js';
import { commitThrough, followLeader } from './append-entries.js';
import { contradictsResult } from './contradictions.js';
import { promise } from './lease.js';
import { letGo } from './membership.js';
import { isDismissed } from './membership-change.js';
import type { Heartbeat, HeartbeatResult } from './messages.js';
import { sendResult } from './output.js';
import type { Progress } from './progress.js';
import { quorumValue } from './quorum.js';
import { confirmRounds, promptestQuorum, repeatReadRequest } from './reads.js';
import { askForLost } from './replication.js';
import { becomeFollower, hasCommittedInTerm } from './roles.js';
import type { Leader, RaftState } from './state.js';
import { continueTransfer, isTransferLate, startTransfer } from './transfer.js';
import type { NodeId } from './types.js';

/** How long a round of reads waits for those it asked before it asks the others, at least, ms. */
const askRestMsMin = 2;

/** The leader's timer: steps down if it must, which a late timer does not tell, else sends what is due. */
export function leaderTimeout(state: RaftState, leader: Leader, isLate: boolean): void {
  // Who was held up itself has yet to hear what the others sent meanwhile; they must hear of it now.
  if (!isLate && mustStepDown(state, leader)) {
    becomeFollower(state, state.currentTerm, undefined);
    return;
  }
  if (state.now >= leader.nextHeartbeatMs) {
    // Only here: rounds for reads come as often as reads, and would put off for ever what is looked at here.
    leader.nextHeartbeatMs = state.now + state.config.heartbeatIntervalMs;
    broadcastHeartbeat(state, leader);
    continueTransfer(state, leader);
    return;
  }
  if (state.now >= leader.commitNoticeMs) sendCommitNotices(state, leader);
  if (state.now >= leader.askRestMs) askRest(state, leader);
}

function broadcastHeartbeat(state: RaftState, leader: Leader): void {
  leader.commitNoticeMs = Infinity;
  leader.askRestMs = Infinity;
  for (const peer of leader.removed.keys()) letGo(state, leader, peer, 0);
  beginRound(state, leader, leader.progress.values());
}

/** Sends a heartbeat of a new round to `peers`. Reads that wait to join a round join this one. */
function beginRound(state: RaftState, leader: Leader, peers: Iterable<Progress>): void {
  leader.round++;
  // "If the leader has not yet marked an entry from its current term committed, it waits until it has done
  // so" (§6.4).
  if (hasCommittedInTerm(state)) leader.reads.joinRound(leader.round, state.commitIndex);
  for (const progress of peers) sendHeartbeat(state, leader, progress);
  confirmRounds(state, leader);
}

/**
 * Opens a round for reads that wait, unless one is open: those that came meanwhile share the next. It asks no
 * more than a quorum at first: the others have better things to do.
 */
export function openReadRound(state: RaftState, leader: Leader): void {
  const { reads } = leader;
  // A round that is confirmed at once (the only voter is this one) is followed by another only for reads that
  // came since.
  if (!reads.hasJoining || reads.isRoundOpen || !hasCommittedInTerm(state)) return;
  const asked = promptestQuorum(state, leader);
  beginRound(state, leader, asked);
  if (asked.length === 0) return;
  let patienceMs = askRestMsMin;
  for (const { roundTrip } of asked) patienceMs = Math.max(patienceMs, 2 * (roundTrip.smoothedMs ?? 0));
  leader.askRestMs = state.now + patienceMs;
}

/** The round of reads takes longer than it should: whoever has not acknowledged it is asked, once. */
function askRest(state: RaftState, leader: Leader): void {
  leader.askRestMs = Infinity;
  if (!leader.reads.isRoundOpen) return;
  for (const progress of leader.progress.values()) {
    if (progress.acknowledgedRound < leader.round) sendHeartbeat(state, leader, progress);
  }
}

/** Precondition: the message's term is currentTerm. */
export function handleHeartbeat(state: RaftState, message: Heartbeat): void {
  const follower = followLeader(state, message.from);
  // The leader caps leaderCommit at what this member acknowledged in this term, durably.
  assert(
    message.leaderCommit <= state.log.lastIndex,
    () =>
      `entry ${message.leaderCommit} was acknowledged by this disk, ` +
      `but its log ends at ${state.log.lastIndex}`,
  );
  commitThrough(state, message.leaderCommit);
  sendHeartbeatResult(state, message.from, message.round, promise(state));
  repeatReadRequest(state, follower);
}

/**
 * Tells the sender of a heartbeat of a term that is over that it is over. Never with that heartbeat's round:
 * if the sender leads this term again by now, it would take it for the acknowledgement of a round it has yet
 * to send.
 */
export function refuseOldHeartbeat(state: RaftState, to: NodeId): void {
  sendHeartbeatResult(state, to, 0, undefined);
}

/** Precondition: the message's term is currentTerm. */
export function handleHeartbeatResult(
  state: RaftState,
  leader: Leader,
  progress: Progress,
  message: HeartbeatResult,
): void {
  // Of another history: what it follows is not what this leader leads.
  if (contradictsResult(state, message)) return;
  progress.roundTrip.answered(message.round, state.now);
  progress.acknowledgedRound = Math.max(progress.acknowledgedRound, message.round);
  const { promisedMs = 0 } = message;
  if (promisedMs >= state.config.electionTimeoutMsMin) progress.promises.promised(message.round);
  // The peer is there, so what it has not acknowledged is still on its way to its disk, or lost. Asking is
  // cheap, and without it a lost window would stay full for ever (etcd-io/raft#31).
  if (progress.mode === 'probe') progress.resumeProbe();
  else if (progress.isBehindSent) askForLost(state, progress);
  confirmRounds(state, leader);
  letGo(state, leader, message.from, message.commitIndex);
}

/**
 * A disk that hangs, or a place that is taken away: another member is asked to take over, and nobody in time
 * is no reason to go on. Ends a transfer that took too long.
 */
function mustStepDown(state: RaftState, leader: Leader): boolean {
  if (!hasQuorum(state, leader)) return true;
  const isHung = isDiskHung(state);
  if (isTransferLate(state, leader)) {
    if (isHung || isDismissed(state)) return true;
    leader.transfer = undefined;
  }
  if (!isHung || leader.transfer !== undefined) return false;
  startTransfer(state, undefined);
  return leader.transfer === undefined;
}

/**
 * Whether a quorum of voters, this one included, was heard from within the shortest election timeout (§6.2).
 */
function hasQuorum(state: RaftState, leader: Leader): boolean {
  const heardMs = quorumValue(state.configuration, (node) =>
    node === state.nodeId ? state.now : (leader.progress.get(node)?.heardMs ?? -Infinity),
  );
  return state.now - heardMs <= state.config.electionTimeoutMsMin;
}

/** A leader whose disk hangs would keep the cluster from electing one that can write (hashicorp/raft#503). */
function isDiskHung(state: RaftState): boolean {
  return state.now - state.units.underWaySinceMs > state.config.diskHungMs;
}

/** Tells of commits that no entries told of. The round is one that was already sent, so no read joins it. */
function sendCommitNotices(state: RaftState, leader: Leader): void {
  leader.commitNoticeMs = Infinity;
  for (const progress of leader.progress.values()) {
    if (progress.commitIndexSent < Math.min(state.commitIndex, progress.matchIndex)) {
      sendHeartbeat(state, leader, progress);
    }
  }
}

function sendHeartbeatResult(
  state: RaftState,
  to: NodeId,
  round: number,
  promisedMs: number | undefined,
): void {
  const { nodeId, currentTerm, commitIndex, log } = state;
  sendResult(state, {
    kind: 'heartbeatResult',
    from: nodeId,
    to,
    term: currentTerm,
    round,
    commitIndex,
    commitTerm: log.termAt(commitIndex) ?? 0,
    ...(promisedMs === undefined ? {} : { promisedMs }),
  });
}

function sendHeartbeat(state: RaftState, leader: Leader, progress: Progress): void {
  const leaderCommit = Math.min(state.commitIndex, progress.matchIndex);
  progress.commitIndexSent = Math.max(progress.commitIndexSent, leaderCommit);
  progress.roundTrip.sent(leader.round, state.now);
  progress.promises.sent(leader.round, state.now);
  state.output.send({
    kind: 'heartbeat',
    from: state.nodeId,
    to: progress.peer,
    term: state.currentTerm,
    leaderCommit,
    round: leader.round,
  });
}
