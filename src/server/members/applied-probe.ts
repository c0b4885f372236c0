// Asks a follower to report when it has applied what the leader has applied. The request is a state hash frame
// (replica/hash-comparison.ts): a member sends its own hash for an index only once it has applied that index.
// Every release responds to that frame, so the probe also works in a cluster of mixed versions.

import type { NodeId } from '../../base/env.js';
import type { LogIndex } from '../../raft/types.js';
import type { MemberChangesContext } from './context.js';

/** No entry has this term, and hashes are compared only between equal terms. */
const uncomparedTerm = 0;

/** Returns the index that was asked about. The response arrives at `MemberChanges.peerApplied`. */
export function probeApplied({ raft, stateMachine, peers }: MemberChangesContext, peer: NodeId): LogIndex {
  const { appliedIndex: index, formatLevel } = stateMachine;
  const hash = stateMachine.stateHashAt(index);
  const term = raft.termAt(index);
  if (hash === undefined || term === undefined) return index;
  // A non-voter never gets the hashes of the other voters, so it could never clear an alarm about a difference.
  const isVoter = raft.configuration.voters.includes(peer);
  peers.sendStateHash(peer, {
    kind: 'stateHash',
    index,
    term: isVoter ? term : uncomparedTerm,
    formatLevel,
    hash,
    asks: true,
  });
  return index;
}
