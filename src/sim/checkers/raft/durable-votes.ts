// Checks that a vote is durable before it is sent: "Updated on stable storage before responding to RPCs"
// (Figure 2). A hard state counts as unsaved until Raft receives the matching `persisted` input. durable-acks.ts
// checks at the next restart that the disk really has it.

import type { NodeId } from '../../../base/env.js';
import type { Input, Output } from '../../../raft/io.js';
import type { Message } from '../../../raft/messages.js';
import type { Term } from '../../../raft/types.js';
import type { Violations } from '../violations.js';

interface Vote {
  readonly term: Term;
  readonly votedFor: NodeId | undefined;
}

interface NodeVotes {
  savedVote: Vote;
  /** The hard states in flight, oldest first; at most one per WAL write. */
  readonly unsavedVotes: (Vote & { readonly sequence: number })[];
}

export class DurableVoteChecker {
  private readonly violations: Violations;
  private readonly votesByNode = new Map<NodeId, NodeVotes>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** A new replica starts with the vote on its disk. Its predecessor's pending writes are dropped. */
  onReplicaStarted(nodeId: NodeId, term: Term, votedFor: NodeId | undefined): void {
    this.votesByNode.set(nodeId, { savedVote: { term, votedFor }, unsavedVotes: [] });
  }

  onRaftStep(nodeId: NodeId, input: Input, output: Output): void {
    const votes = this.votesByNode.get(nodeId);
    if (votes === undefined) return;
    if (input.kind === 'persisted') {
      for (;;) {
        const first = votes.unsavedVotes[0];
        if (first === undefined || first.sequence > input.sequence) break;
        votes.savedVote = first;
        votes.unsavedVotes.shift();
      }
    }
    const { walWriteId, hardState } = output;
    if (walWriteId === undefined || hardState === undefined) return;
    const { currentTerm: term, votedFor } = hardState;
    votes.unsavedVotes.push({ sequence: walWriteId.sequence, term, votedFor });
  }

  /** Checks a message sent during an event that ran to completion. */
  onMessageSent(message: Message): void {
    const candidate = findCandidate(message);
    if (candidate === undefined) return;
    const votes = this.votesByNode.get(message.from);
    const isThis = ({ term, votedFor }: Vote): boolean => term === message.term && votedFor === candidate;
    // A vote that is already durable may also be in flight, because the hard state is written again with each
    // later commit index.
    if (votes === undefined || isThis(votes.savedVote) || !votes.unsavedVotes.some(isThis)) return;
    const text = `the vote for ${candidate} in term ${message.term} was sent before it was durable`;
    this.violations.add('durableVote', message.from, text);
  }
}

/** The candidate that the message's sender voted for. */
function findCandidate(message: Message): NodeId | undefined {
  if (message.kind === 'requestVote') return message.from;
  return message.kind === 'requestVoteResult' && message.voteGranted ? message.to : undefined;
}
