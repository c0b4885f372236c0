// The leader's side of log replication: appends proposals, sends entries to followers and advances the commit
// index. Messages are sent at the end of a step, so each follower gets one batch where possible. The leader
// never overwrites or deletes an entry (Leader Append-Only, Figure 3.2). Source: Raft dissertation §3.5,
// §3.6.2, §10.2; Figure 2 "Leaders".

import { assert } from '../base/assert.js';
import { reportDivergence } from './divergence.js';
import type { Proposal, ProposalResult } from './io.js';
import type { AppendEntriesResult } from './messages.js';
import type { Progress } from './progress.js';
import { canChangeMembership, onEntriesAppended } from './membership.js';
import { quorumValue } from './quorum.js';
import { requestSnapshot } from './snapshot.js';
import type { Leader, RaftState } from './state.js';
import type { LogEntry, LogIndex, NodeId } from './types.js';

/**
 * If no AppendEntries carries a new commit index, it is sent after the heartbeat interval divided by this.
 */
const commitNoticesPerHeartbeat = 10;

/** Appends all the proposals in this step, or rejects them all. */
export function propose(state: RaftState, proposals: readonly Proposal[]): ProposalResult {
  const { role, config } = state;
  if (role.name !== 'leader') return { accepted: false, reason: 'notLeader' };
  if (role.transfer !== undefined) return { accepted: false, reason: 'transferring' };
  if (proposals.some(({ kind }) => kind === 'configuration') && !canChangeMembership(state)) {
    return { accepted: false, reason: 'changeInProgress' };
  }
  let bytes = 0;
  for (const proposal of proposals) bytes += proposal.payload.length;
  // With nothing uncommitted, one batch may exceed the limit. Otherwise a large entry could never be written.
  if (role.uncommittedBatches.bytes > 0 && role.uncommittedBatches.bytes + bytes > config.uncommittedBytesMax) {
    return { accepted: false, reason: 'uncommittedLimit' };
  }
  return { accepted: true, term: state.currentTerm, firstIndex: appendAsLeader(state, role, proposals) };
}

/** Appends to the leader's own log. Returns the index of the first new entry. */
export function appendAsLeader(state: RaftState, leader: Leader, proposals: readonly Proposal[]): LogIndex {
  const firstIndex = state.log.lastIndex + 1;
  let bytes = 0;
  const entries: LogEntry[] = proposals.map(({ kind, payload }, position) => {
    bytes += payload.length;
    return { index: firstIndex + position, term: state.currentTerm, kind, payload };
  });
  state.log.append(entries);
  state.output.append(entries);
  leader.uncommittedBatches.push(state.log.lastIndex, bytes);
  onEntriesAppended(state, entries);
  return firstIndex;
}

/** Sends pending entries as far as the windows allow. Called at the end of each leader step. */
export function sendAppends(state: RaftState, leader: Leader): void {
  for (const progress of leader.progressByPeer.values()) {
    while (sendAppend(state, progress));
  }
}

/** AppendEntries RPC, result at the leader. Precondition: the term is currentTerm. */
export function handleAppendEntriesResult(
  state: RaftState,
  leader: Leader,
  progress: Progress,
  message: AppendEntriesResult,
): void {
  if (message.success && message.matchIndex > state.log.lastIndex) {
    // A follower acknowledges entries that were never sent only if it has them committed. That is a
    // divergence, and the acknowledgement is ignored.
    reportDivergence(state, message.from, message.matchIndex, undefined);
    return;
  }
  if (message.success) {
    // "If successful: update nextIndex and matchIndex for follower" (Figure 2).
    if (progress.onAcknowledged(message.matchIndex)) advanceCommitIndex(state, leader);
    return;
  }
  handleRejection(state, leader, progress, message);
}

/**
 * Handles a log mismatch by backing up by terms in both logs. The follower's hint is the end of one of its
 * terms. Up to that index the follower has no entry of a higher term, so the leader skips its own entries of
 * higher terms. One round trip therefore skips a whole term (§5.3).
 */
function handleRejection(state: RaftState, leader: Leader, progress: Progress, message: AppendEntriesResult): void {
  const agreeIndex = state.log.lastIndexAtOrBelow(message.hintIndex, message.hintTerm);
  const isNew = progress.onRejected(message.matchIndex, agreeIndex);
  if (isNew && progress.mode === 'snapshot') requestSnapshot(state, leader, progress.peer);
}

/**
 * "If there exists an N such that N > commitIndex, a majority of matchIndex[i] >= N, and log[N].term ==
 * currentTerm: set commitIndex = N" (Figure 2). The leader counts its own durable index, not its last index
 * (§10.2.1).
 */
export function advanceCommitIndex(state: RaftState, leader: Leader): void {
  const { log } = state;
  const index = quorumValue(state.configuration, (node) =>
    node === state.nodeId ? log.durableIndex : (leader.progressByPeer.get(node)?.matchIndex ?? 0),
  );
  if (index <= state.commitIndex) return;
  // "Raft never commits log entries from previous terms by counting replicas" (§3.6.2; Figure 8 shows why).
  if (log.termAt(index) !== state.currentTerm) return;
  state.commitIndex = index;
  leader.uncommittedBatches.releaseThrough(index);
  const noticeMs = state.nowMs + state.config.heartbeatIntervalMs / commitNoticesPerHeartbeat;
  leader.commitNoticeAtMs = Math.min(leader.commitNoticeAtMs, noticeMs);
}

/** Detects lost messages by sending an empty AppendEntries that follows everything pipelined so far. */
export function probeForLostAppends(state: RaftState, progress: Progress): void {
  sendAppendEntriesMessage(state, progress, []);
}

/**
 * Handles the result of a `ReadEntriesRequest` for a peer. It may be stale, from an earlier leadership or nextIndex.
 */
export function receiveEntriesToSend(
  state: RaftState,
  leader: Leader,
  peer: NodeId,
  entries: readonly LogEntry[],
): void {
  const { log, config } = state;
  const progress = leader.progressByPeer.get(peer);
  if (progress === undefined || progress.mode !== 'replicate') return;
  if (entries.length === 0) {
    // Pause rather than retry immediately, or an unreadable log would cause a busy loop.
    progress.pause();
    return;
  }
  const firstIndex = progress.nextIndex;
  let bytes = 0;
  let count = 0;
  for (const entry of entries) {
    const index = firstIndex + count;
    // The entries were read before a truncation or for another nextIndex. `sendAppend` requests the right
    // ones.
    if (entry.index !== index || entry.term !== log.termAt(index)) return;
    if (count > 0 && bytes + entry.payload.length > config.appendBytesMax) break;
    bytes += entry.payload.length;
    count++;
  }
  // The in-flight window was checked before the disk read. One large entry may exceed the window, just as one
  // may when nothing is in flight.
  sendAppendEntriesMessage(state, progress, entries.slice(0, count));
  progress.onEntriesSent(firstIndex + count - 1, bytes);
}

/** Sends one message to the peer if allowed. Returns whether another may follow. */
function sendAppend(state: RaftState, progress: Progress): boolean {
  const { log, config } = state;
  const firstIndex = progress.nextIndex;
  const isProbe = progress.mode === 'probe';
  const inMemory = firstIndex >= log.cacheFirstIndex && firstIndex <= log.lastIndex;
  // The size of an entry on disk is unknown, so it is read only when the window can take a full message.
  const firstBytes = log.entry(firstIndex)?.payload.length ?? config.appendBytesMax;
  if (!progress.canSend(firstBytes, config)) return false;
  if (isProbe && (!inMemory || progress.isProbeRepeated)) {
    // A probe needs no entries. Reading them from disk would often be wasted, and so would sending them again: the
    // heartbeats that queued behind a large probe get their responses before it does, and each allows another probe.
    sendAppendEntriesMessage(state, progress, []);
    progress.onProbeSent();
    return false;
  }
  if (firstIndex > log.lastIndex) return false;
  if (!inMemory) {
    requestEntries(state, progress);
    return false;
  }
  const availableBytes = isProbe ? config.appendBytesMax : config.inFlightBytesMax - progress.inFlight.bytes;
  const bytesMax = Math.min(config.appendBytesMax, availableBytes);
  const entries = log.slice(firstIndex, log.lastIndex, { entriesMax: config.appendEntriesMax, bytesMax });
  let bytes = 0;
  for (const entry of entries) bytes += entry.payload.length;
  sendAppendEntriesMessage(state, progress, entries);
  progress.onEntriesSent(firstIndex + entries.length - 1, bytes);
  return !isProbe;
}

function requestEntries(state: RaftState, progress: Progress): void {
  const { log, config, peersAwaitingLogRead } = state;
  if (peersAwaitingLogRead.has(progress.peer)) return;
  peersAwaitingLogRead.add(progress.peer);
  const firstIndex = progress.nextIndex;
  state.output.requestEntries({
    reader: { for: 'peer', peer: progress.peer },
    firstIndex,
    lastIndex: Math.min(log.cacheFirstIndex - 1, firstIndex + config.appendEntriesMax - 1),
    bytesMax: config.appendBytesMax,
  });
}

function sendAppendEntriesMessage(state: RaftState, progress: Progress, entries: readonly LogEntry[]): void {
  const prevLogIndex = progress.nextIndex - 1;
  const prevLogTerm = state.log.termAt(prevLogIndex);
  assert(
    prevLogTerm !== undefined,
    () => `entry ${prevLogIndex}, before the next one for ${progress.peer}, is not in the log`,
  );
  progress.commitIndexSent = Math.max(
    progress.commitIndexSent,
    Math.min(state.commitIndex, prevLogIndex + entries.length),
  );
  state.output.send({
    kind: 'appendEntries',
    from: state.nodeId,
    to: progress.peer,
    term: state.currentTerm,
    prevLogIndex,
    prevLogTerm,
    entries,
    leaderCommit: state.commitIndex,
  });
}
