// Log compaction in the core: truncates the log's prefix, identifies peers that need a snapshot, and resets
// peers that lost their log. The state machine creates snapshots and the server transfers them. A snapshot
// holds only committed state, so its validity depends on neither the sender's term nor its role. Source: Raft
// dissertation §5.1, §5.3; Figure 5.3.

import { assert } from '../base/assert.js';
import type { Leader, RaftState } from './state.js';
import type { HardState, LogIndex, NodeId, RecoveredState, Term } from './types.js';

/**
 * Discards the entries through `index`, which the store holds durably: "the entire system state is written to
 * a snapshot on stable storage, then the entire log up to that point is discarded" (§5.1).
 */
export function truncatePrefix(state: RaftState, index: LogIndex): void {
  const { log, applyQueue, role } = state;
  assert(
    index <= applyQueue.appliedIndex,
    () => `cannot truncate the log through ${index}: applied is ${applyQueue.appliedIndex}`,
  );
  log.truncatePrefix(index);
  if (role.name !== 'leader') return;
  for (const progress of role.progressByPeer.values()) progress.onLogTruncated();
}

/**
 * Requests a snapshot for a peer that needs a truncated entry: "the leader must occasionally send snapshots
 * to followers that lag behind …when the leader has already discarded the next log entry that it needs to
 * send" (§5.3).
 */
export function requestSnapshot(state: RaftState, leader: Leader, peer: NodeId): void {
  state.output.requestSnapshot(peer);
  abandonTransferTo(leader, peer);
}

/** Handles the end of a transfer requested by `peersNeedingSnapshot`. */
export function onSnapshotEnded(state: RaftState, peer: NodeId, installed: boolean): void {
  if (state.role.name === 'leader') state.role.progressByPeer.get(peer)?.onSnapshotEnded(installed);
}

/** Resets the progress of a peer that lost acknowledged entries. */
export function resetPeer(state: RaftState, peer: NodeId): void {
  if (state.role.name !== 'leader') return;
  state.role.progressByPeer.get(peer)?.reset();
  abandonTransferTo(state.role, peer);
}

/**
 * The state that a member restarts with after installing a snapshot through `base`: an empty log, and its own
 * term and vote.
 *
 * `senderTerm` is the sender's currentTerm at or after the time of the snapshot. The member adopts it, as if
 * an AppendEntries had brought the entries, so that it rejects a leader deposed before they were committed.
 * If the sender only sends while it leads the term in which this member rejected its entries, the member is
 * already in that term and `term` suffices.
 */
export function stateAfterSnapshotInstall(
  hardState: HardState,
  base: { readonly index: LogIndex; readonly term: Term; readonly senderTerm: Term },
): RecoveredState {
  const { currentTerm, votedFor } = hardState;
  const termLeast = Math.max(base.term, base.senderTerm);
  const isNewTerm = termLeast > currentTerm;
  return {
    hardState: {
      currentTerm: isNewTerm ? termLeast : currentTerm,
      votedFor: isNewTerm ? undefined : votedFor,
      commitIndex: base.index,
    },
    log: {
      baseIndex: base.index,
      baseTerm: base.term,
      lastIndex: base.index,
      termRuns: [],
      recentEntries: [],
    },
  };
}

/** Writes are blocked during a leadership transfer, so abort one whose target cannot catch up in time. */
function abandonTransferTo(leader: Leader, peer: NodeId): void {
  if (leader.transfer?.target === peer) leader.transfer = undefined;
}
