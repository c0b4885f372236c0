// Checks that votes and acknowledgements survive crashes: "Updated on stable storage before responding to
// RPCs" (Figure 2). The checker records them from outgoing messages, and they must be durable when sent.
// After a restart the node must still have its term, its vote and every acknowledged entry that it has not
// replaced.
//
// A node whose corrupt disk was repaired (rebuilt) may forget its votes and acknowledgements, so it must not
// vote or stand for election until it has caught up.

import { assertNever } from '../../../base/assert.js';
import type { NodeId } from '../../../base/env.js';
import type { Message } from '../../../raft/messages.js';
import type { LogIndex, Term } from '../../../raft/types.js';
import { wasRepairedSince, type RaftObservation, type RaftChecker } from './node-view.js';
import type { Violations } from '../violations.js';

interface NodeVotesAndAcks {
  /** The highest term in any message that the node sent, excluding pre-votes. */
  highestSentTerm: Term;
  /** Its vote in each term. */
  readonly votedForByTerm: Map<Term, NodeId>;
  /** The last entry acknowledged and not replaced since, and the hash of the log up to it. */
  acknowledgedIndex: LogIndex;
  acknowledgedHash: number | undefined;
  /** The highest term in which the node acknowledged entries. Kept across rebuilds. */
  highestAckTerm: Term;
}

export class DurableAckChecker implements RaftChecker {
  private readonly violations: Violations;
  private readonly votesAndAcksByNode = new Map<NodeId, NodeVotesAndAcks>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The last entry that the node acknowledged and did not replace since. */
  acknowledgedIndexFor(nodeId: NodeId): LogIndex {
    return this.getVotesAndAcks(nodeId).acknowledgedIndex;
  }

  /**
   * Records an outgoing message; `node` is the sender's last observation. `isCutShort` means that the sender
   * crashed during the event, so its disk may be ahead of that observation.
   */
  onMessageSent(message: Message, node: RaftObservation, isCutShort: boolean): void {
    const commitments = this.getVotesAndAcks(message.from);
    if (node.isCatchingUp && isVoteOrCandidacy(message)) {
      const text = `sends ${message.kind} of term ${message.term}, but it is still catching up after a repair`;
      this.violations.add('catchingUpVote', message.from, text);
    }
    const recordTerm = (): void => {
      commitments.highestSentTerm = Math.max(commitments.highestSentTerm, message.term);
    };
    switch (message.kind) {
      case 'preVote':
      case 'preVoteResult':
        return;
      case 'requestVote':
        this.recordVote(commitments, message.from, message.term, message.from);
        return recordTerm();
      case 'requestVoteResult':
        if (message.voteGranted) this.recordVote(commitments, message.from, message.term, message.to);
        return recordTerm();
      case 'appendEntriesResult':
        recordTerm();
        if (!message.success) return;
        commitments.highestAckTerm = Math.max(commitments.highestAckTerm, message.term);
        this.recordAck(commitments, message.matchIndex, message.term, node, isCutShort);
        return;
      case 'appendEntries':
      case 'heartbeat':
      case 'heartbeatResult':
      case 'historyDiffers':
      case 'readIndex':
      case 'readIndexResult':
      case 'timeoutNow':
        return recordTerm();
      default:
        assertNever(message);
    }
  }

  observe(now: RaftObservation, before: RaftObservation | undefined, earlier: RaftObservation | undefined): void {
    const commitments = this.getVotesAndAcks(now.nodeId);
    if (before !== undefined) {
      if (now.truncatedFrom === undefined || now.truncatedFrom > commitments.acknowledgedIndex) return;
      this.setAcknowledged(commitments, now.truncatedFrom - 1, now);
    } else if (wasRepairedSince(now, earlier)) {
      this.checkStateAfterRepair(now, commitments);
      // Forget votes in terms above the node's starting term: no peer knows such a term, so those votes never
      // counted. Earlier votes are kept, because a second vote in the same term would still be a violation.
      for (const term of commitments.votedForByTerm.keys())
        if (term > now.currentTerm) commitments.votedForByTerm.delete(term);
      // The node starts with a vote for itself, so it cannot vote again in that term.
      if (now.votedFor !== undefined) commitments.votedForByTerm.set(now.currentTerm, now.votedFor);
      commitments.highestSentTerm = now.currentTerm;
      this.setAcknowledged(commitments, Math.min(commitments.acknowledgedIndex, now.lastIndex), now);
    } else {
      this.checkRestart(now, commitments, earlier);
    }
  }

  /**
   * Checks a rebuilt member's starting term and vote. During a repair the member asks its peers for their
   * terms. Any leader was elected by a majority, which includes one of those peers, so the member starts in
   * at least that leader's term. The member must not be free to vote in a term in which it may already have
   * voted.
   */
  private checkStateAfterRepair(
    { nodeId, currentTerm, votedFor }: RaftObservation,
    commitments: NodeVotesAndAcks,
  ): void {
    if (currentTerm < commitments.highestAckTerm) {
      const message = `was repaired with term ${currentTerm}, although it had followed the leader of term ${commitments.highestAckTerm}`;
      this.violations.add('durableVote', nodeId, message);
    }
    const vote = commitments.votedForByTerm.get(currentTerm);
    if (vote === undefined || votedFor !== undefined) return;
    const message = `was repaired with no recorded vote in term ${currentTerm}, although it had voted for ${vote}`;
    this.violations.add('durableVote', nodeId, message);
  }

  private recordAck(
    commitments: NodeVotesAndAcks,
    matchIndex: LogIndex,
    term: Term,
    node: RaftObservation,
    isCutShort: boolean,
  ): void {
    // A response to a former leader may refer to entries that a newer leader has since replaced.
    const isCurrent = term >= node.currentTerm && !isCutShort;
    if (matchIndex > node.lastIndex || (isCurrent && matchIndex > node.durableIndex)) {
      if (!isCurrent) return;
      const text = `acknowledged entry ${matchIndex}, but its log ends at ${node.lastIndex} and is durable through ${node.durableIndex}`;
      this.violations.add('durableAcknowledgement', node.nodeId, text);
    } else if (matchIndex > commitments.acknowledgedIndex) {
      this.setAcknowledged(commitments, matchIndex, node);
    }
  }

  private checkRestart(
    now: RaftObservation,
    commitments: NodeVotesAndAcks,
    earlier: RaftObservation | undefined,
  ): void {
    if (now.currentTerm < commitments.highestSentTerm) {
      const message = `restarted in term ${now.currentTerm} after sending messages in term ${commitments.highestSentTerm}`;
      this.violations.add('durableVote', now.nodeId, message);
    }
    const vote = commitments.votedForByTerm.get(now.currentTerm);
    if (vote !== undefined && now.votedFor !== vote) {
      const message = `forgot its vote for ${vote} in term ${now.currentTerm}; votedFor is now ${now.votedFor}`;
      this.violations.add('durableVote', now.nodeId, message);
    }
    const { acknowledgedIndex, acknowledgedHash } = commitments;
    // The log's base entry is committed, and is compared with the other nodes elsewhere.
    if (acknowledgedIndex <= now.log.baseIndex) return;
    if (now.log.hashAt(acknowledgedIndex) === acknowledgedHash) return;
    if (this.isReplacedBySnapshot(now, earlier)) {
      this.setAcknowledged(commitments, Math.min(acknowledgedIndex, now.lastIndex), now);
      return;
    }
    const message = `acknowledged entries up to ${acknowledgedIndex}, but restarted with a log that ends at ${now.lastIndex}`;
    this.violations.add('durableAcknowledgement', now.nodeId, message);
  }

  /**
   * "If existing log entry has same index and term as snapshot's last included entry, retain log entries
   * following it" (Figure 5.3): a snapshot may replace only a log that conflicts with it.
   */
  private isReplacedBySnapshot(now: RaftObservation, earlier: RaftObservation | undefined): boolean {
    const { baseIndex } = now.log;
    if (earlier === undefined || baseIndex === 0 || earlier.log.baseIndex > baseIndex) return false;
    return earlier.log.hashAt(baseIndex) !== now.log.hashAt(baseIndex);
  }

  private setAcknowledged(commitments: NodeVotesAndAcks, index: LogIndex, node: RaftObservation): void {
    commitments.acknowledgedIndex = index;
    commitments.acknowledgedHash = node.log.hashAt(index);
  }

  private recordVote(commitments: NodeVotesAndAcks, nodeId: NodeId, term: Term, candidate: NodeId): void {
    const known = commitments.votedForByTerm.get(term);
    if (known === undefined) commitments.votedForByTerm.set(term, candidate);
    else if (known !== candidate) {
      this.violations.add('durableVote', nodeId, `voted for ${known} and for ${candidate} in term ${term}`);
    }
  }

  /** Discards the node's recorded votes and acknowledgements. */
  forgetNode(nodeId: NodeId): void {
    this.votesAndAcksByNode.delete(nodeId);
  }

  private getVotesAndAcks(nodeId: NodeId): NodeVotesAndAcks {
    let commitments = this.votesAndAcksByNode.get(nodeId);
    if (commitments === undefined) {
      commitments = {
        highestSentTerm: 0,
        votedForByTerm: new Map(),
        acknowledgedIndex: 0,
        acknowledgedHash: 0,
        highestAckTerm: 0,
      };
      this.votesAndAcksByNode.set(nodeId, commitments);
    }
    return commitments;
  }
}

function isVoteOrCandidacy(message: Message): boolean {
  if (message.kind === 'requestVote' || message.kind === 'preVote') return true;
  const isResponse = message.kind === 'requestVoteResult' || message.kind === 'preVoteResult';
  return isResponse && message.voteGranted;
}
