// Applies the configuration entries in the log, and derives the peers that a leader replicates to. A
// configuration takes effect when its entry is appended, and is undone if the entry is truncated. Changes
// happen one at a time, and a leader starts one only after committing an entry in its own term. Otherwise two
// leaders could each commit a configuration unknown to the other (Ongaro, raft-dev, July 2015).
// membership-change.ts completes a change. Source: Raft dissertation §4.1, §4.3.

import { Progress } from './progress.js';
import { isMember, listPeers } from './quorum.js';
import { hasCommittedInTerm } from './roles.js';
import type { Leader, RaftState } from './state.js';
import type { LogEntry, LogIndex, NodeId } from './types.js';

/** How long a leader keeps replicating to a removed peer that has not learned of its removal. */
const removedPeerGraceMs = 10_000;

/**
 * Whether a leader may start a change: the previous one is complete, and the leader has committed an entry in
 * its term.
 */
export function canChangeMembership(state: RaftState): boolean {
  const { configurations, configuration, commitIndex } = state;
  const isSettled = configuration.outgoingVoters === undefined && configurations.latestIndex <= commitIndex;
  return isSettled && hasCommittedInTerm(state);
}

/** Adopts any configurations among the newly appended entries. */
export function onEntriesAppended(state: RaftState, entries: readonly LogEntry[]): void {
  let isNew = false;
  for (const { index, kind, payload } of entries) {
    if (kind !== 'configuration') continue;
    state.configurations.append(index, state.decodeConfiguration(payload));
    isNew = true;
  }
  if (isNew) adoptLatestConfiguration(state);
}

/** Reverts the configurations at or after `firstIndex`, whose entries were truncated. */
export function onEntriesTruncated(state: RaftState, firstIndex: LogIndex): void {
  state.configurations.truncateSuffix(firstIndex);
  adoptLatestConfiguration(state);
}

/**
 * Stops replicating to a removed peer once its commit index covers its removal, or after `removedPeerGraceMs`.
 */
export function dropRemovedPeer(state: RaftState, leader: Leader, peer: NodeId, peerCommitIndex: LogIndex): void {
  const removed = leader.removedPeers.get(peer);
  if (removed === undefined) return;
  if (peerCommitIndex < removed.removalIndex && state.nowMs - removed.sinceMs < removedPeerGraceMs) return;
  leader.removedPeers.delete(peer);
  leader.progressByPeer.delete(peer);
}

function adoptLatestConfiguration(state: RaftState): void {
  const { latest } = state.configurations;
  if (latest === state.configuration) return;
  state.configuration = latest;
  if (state.role.name === 'leader') syncProgress(state, state.role);
}

/**
 * Tracks progress for all members. Removed peers stay for a while, because only the leader can notify them of
 * their removal.
 */
function syncProgress(state: RaftState, { progressByPeer, removedPeers }: Leader): void {
  for (const peer of listPeers(state.configuration, state.nodeId)) {
    removedPeers.delete(peer);
    if (!progressByPeer.has(peer)) progressByPeer.set(peer, new Progress(peer, state.log, state.nowMs));
  }
  for (const peer of progressByPeer.keys()) {
    if (isMember(state.configuration, peer) || removedPeers.has(peer)) continue;
    removedPeers.set(peer, { removalIndex: state.configurations.latestIndex, sinceMs: state.nowMs });
  }
}
