// Recounts each new leader's votes from its Raft inputs: "If votes received from majority of servers: become
// leader" (Figure 2, Candidates). Winning with too few votes would otherwise show only when two candidates
// compete in one term. Pre-votes do not count.

import type { NodeId } from '../../../base/env.js';
import type { Input } from '../../../raft/io.js';
import type { Term } from '../../../raft/types.js';
import { isMajority, type RaftObservation, type RaftChecker } from './node-view.js';
import type { Violations } from '../violations.js';

interface GrantedVotes {
  term: Term;
  readonly voters: Set<NodeId>;
}

export class VoteCountChecker implements RaftChecker {
  private readonly violations: Violations;
  /** The votes that each replica has received, for the latest term in which it received any. */
  private readonly grantedVotesByNode = new Map<NodeId, GrantedVotes>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  onReplicaStarted(nodeId: NodeId): void {
    this.grantedVotesByNode.set(nodeId, { term: 0, voters: new Set() });
  }

  onRaftStep(nodeId: NodeId, input: Input): void {
    if (input.kind !== 'message' || input.message.kind !== 'requestVoteResult') return;
    const { voteGranted, term, from } = input.message;
    const granted = this.grantedVotesByNode.get(nodeId);
    if (!voteGranted || granted === undefined || term < granted.term) return;
    if (term > granted.term) granted.voters.clear();
    granted.term = term;
    granted.voters.add(from);
  }

  observe(now: RaftObservation, before: RaftObservation | undefined): void {
    const tookOver = before?.role !== 'leader' || before.currentTerm !== now.currentTerm;
    const granted = this.grantedVotesByNode.get(now.nodeId);
    if (now.role !== 'leader' || !tookOver || granted === undefined) return;
    const voters = new Set(granted.term === now.currentTerm ? granted.voters : []).add(now.nodeId);
    if (isMajority(now.raft.configuration, (nodeId) => voters.has(nodeId))) return;
    const message = `leads term ${now.currentTerm} with the votes of ${[...voters].join(', ')} only`;
    this.violations.add('electionSafety', now.nodeId, message);
  }
}
