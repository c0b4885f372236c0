// Asks a follower to report when it has reached the leader's applied index. The request is a state hash frame
// (replica/hash-comparison.ts), because a member sends its own hash for an index only once it has applied
// that index. Every release responds to this frame, so the probe also works in a cluster of mixed versions.

import type { NodeId } from '../../base/env.js';
import type { LogIndex } from '../../raft/types.js';
import type { MemberChangesContext } from './context.js';

/**
 * A term that keeps the receiver from comparing the hash: no entry has this term, and hashes are compared
 * only between equal terms.
 */
const termThatSkipsHashCheck = 0;

/**
 * Sends the probe and returns the index that the peer must reach. The response arrives at
 * `MemberChanges.peerApplied`.
 */
export function probeAppliedIndex({ raft, stateMachine, peers }: MemberChangesContext, peer: NodeId): LogIndex {
  const { appliedIndex: index, formatLevel } = stateMachine;
  const hash = stateMachine.stateHashAt(index);
  const term = raft.termAt(index);
  if (hash === undefined || term === undefined) return index;
  // A non-voter must not compare the hash. A non-voter never gets the hashes of the other voters, so it could
  // never clear an alarm about a difference.
  const isVoter = raft.configuration.voters.includes(peer);
  peers.sendStateHash(peer, {
    kind: 'stateHash',
    index,
    term: isVoter ? term : termThatSkipsHashCheck,
    formatLevel,
    hash,
    asks: true,
  });
  return index;
}
