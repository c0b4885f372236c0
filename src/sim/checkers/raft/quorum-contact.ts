// Checks CheckQuorum: "A leader steps down if an election timeout elapses without a successful round of
// heartbeats to a majority of its cluster" (§6.2). A leader that stays cannot serve, and keeps clients from
// its successor.
//
// The check runs when the leader's timer fires and uses the leader's clock, because a paused leader is
// harmless. A busy leader must never postpone that timer, which is how it detects a lost quorum or a hung
// disk.

import type { NodeId } from '../../../base/env.js';
import type { Input } from '../../../raft/io.js';
import type { Message } from '../../../raft/messages.js';
import type { Term } from '../../../raft/types.js';
import { isMajority, type RaftView } from './node-view.js';
import type { Violations } from '../violations.js';

interface LeaderContactState {
  readonly term: Term;
  /**
   * When each voter was last heard from, by the leader's clock. Starts at the election or at the voter's
   * promotion.
   */
  readonly lastContactMsByVoter: Map<NodeId, number>;
  /** The time of the leader's last step, and its timer deadline after that step. */
  lastStepMs: number;
  timerDeadlineMs: number;
  /** How long the leader has been active, not paused, since its timer last fired. */
  unpausedSinceTimerMs: number;
}

/**
 * The most that one gap between two steps counts as active time, because a longer gap may have been a pause.
 */
const unpausedStepGapMsMax = 50;

export class QuorumContactChecker {
  private readonly violations: Violations;
  private readonly noContactMsMax: number;
  private readonly contactStateByLeader = new Map<NodeId, LeaderContactState>();

  /** `noContactMsMax`: the largest election timeout. */
  constructor(violations: Violations, noContactMsMax: number) {
    this.violations = violations;
    this.noContactMsMax = noContactMsMax;
  }

  onReplicaStarted(nodeId: NodeId): void {
    this.contactStateByLeader.delete(nodeId);
  }

  /** `raft` is the state after the step. */
  onRaftStep(nodeId: NodeId, input: Input, raft: RaftView): void {
    if (raft.role !== 'leader') {
      this.contactStateByLeader.delete(nodeId);
      return;
    }
    const known = this.contactStateByLeader.get(nodeId);
    if (known?.term !== raft.currentTerm) {
      this.contactStateByLeader.set(nodeId, {
        term: raft.currentTerm,
        lastContactMsByVoter: new Map(listVoters(raft).map((voter) => [voter, input.nowMs])),
        lastStepMs: input.nowMs,
        timerDeadlineMs: raft.deadlineMs,
        unpausedSinceTimerMs: 0,
      });
      return;
    }
    for (const voter of listVoters(raft)) {
      if (!known.lastContactMsByVoter.has(voter)) known.lastContactMsByVoter.set(voter, input.nowMs);
    }
    if (input.kind === 'message' && isFromFollower(input.message, known.term)) {
      known.lastContactMsByVoter.set(input.message.from, input.nowMs);
    }
    // Time past the timer's deadline is caused by an overloaded event loop, so it does not count as active
    // time. This also holds if the step is the late timer itself, which postpones the quorum check to the
    // next timer.
    const waitedMs = Math.min(input.nowMs, known.timerDeadlineMs) - known.lastStepMs;
    known.unpausedSinceTimerMs += Math.max(0, Math.min(waitedMs, unpausedStepGapMsMax));
    known.lastStepMs = input.nowMs;
    known.timerDeadlineMs = raft.deadlineMs;
    if (input.kind === 'timeout' && input.isLate !== true) {
      known.unpausedSinceTimerMs = 0;
      this.checkQuorumContact(raft, nodeId, known, input.nowMs);
    }
    if (known.unpausedSinceTimerMs > this.noContactMsMax) {
      const message = `is the leader of term ${known.term}, but ran for ${known.unpausedSinceTimerMs} ms without checking its quorum`;
      this.violations.add('leaderUnchecked', nodeId, message);
    }
  }

  private checkQuorumContact(
    raft: RaftView,
    nodeId: NodeId,
    { term, lastContactMsByVoter }: LeaderContactState,
    now: number,
  ): void {
    const isReachable = (voter: NodeId): boolean =>
      now - (lastContactMsByVoter.get(voter) ?? now) <= this.noContactMsMax;
    if (isMajority(raft.configuration, (voter) => voter === nodeId || isReachable(voter))) return;
    const heard = listVoters(raft).filter((voter) => voter !== nodeId && isReachable(voter)).length;
    const message = `leads term ${term} but heard from only ${heard} other voters in the last ${this.noContactMsMax} ms`;
    this.violations.add('leaderWithoutQuorum', nodeId, message);
  }
}

function listVoters({ configuration: { voters, outgoingVoters = [] } }: RaftView): NodeId[] {
  return [...voters, ...outgoingVoters];
}

/** Only follower messages count as quorum contact; vote requests do not. */
function isFromFollower({ kind, term }: Message, leaderTerm: Term): boolean {
  if (term !== leaderTerm) return false;
  return kind === 'appendEntriesResult' || kind === 'heartbeatResult' || kind === 'readIndex';
}
