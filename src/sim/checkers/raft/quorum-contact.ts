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
  readonly lastContactMs: Map<NodeId, number>;
  /** The time of the leader's last step, and its timer deadline after that step. */
  lastStepMs: number;
  deadlineMs: number;
  /** How long the leader has been active, not paused, since its timer last fired. */
  awakeMs: number;
}

/**
 * The most that one gap between two steps counts as active time, because a longer gap may have been a pause.
 */
const idleMsMax = 50;

export class QuorumContactChecker {
  private readonly violations: Violations;
  private readonly silenceMsMax: number;
  private readonly leaderships = new Map<NodeId, LeaderContactState>();

  /** `silenceMsMax`: the largest election timeout. */
  constructor(violations: Violations, silenceMsMax: number) {
    this.violations = violations;
    this.silenceMsMax = silenceMsMax;
  }

  replicaStarted(nodeId: NodeId): void {
    this.leaderships.delete(nodeId);
  }

  /** `raft` is the state after the step. */
  onRaftStep(nodeId: NodeId, input: Input, raft: RaftView): void {
    if (raft.role !== 'leader') {
      this.leaderships.delete(nodeId);
      return;
    }
    const known = this.leaderships.get(nodeId);
    if (known?.term !== raft.currentTerm) {
      this.leaderships.set(nodeId, {
        term: raft.currentTerm,
        lastContactMs: new Map(listVoters(raft).map((voter) => [voter, input.now])),
        lastStepMs: input.now,
        deadlineMs: raft.deadlineMs,
        awakeMs: 0,
      });
      return;
    }
    for (const voter of listVoters(raft)) {
      if (!known.lastContactMs.has(voter)) known.lastContactMs.set(voter, input.now);
    }
    if (input.kind === 'message' && isFromFollower(input.message, known.term)) {
      known.lastContactMs.set(input.message.from, input.now);
    }
    // Time past the timer's deadline is caused by an overloaded event loop, so it does not count as active
    // time. This also holds if the step is the late timer itself, which postpones the quorum check to the
    // next timer.
    const waitedMs = Math.min(input.now, known.deadlineMs) - known.lastStepMs;
    known.awakeMs += Math.max(0, Math.min(waitedMs, idleMsMax));
    known.lastStepMs = input.now;
    known.deadlineMs = raft.deadlineMs;
    if (input.kind === 'timeout' && input.isLate !== true) {
      known.awakeMs = 0;
      this.checkSilence(raft, nodeId, known, input.now);
    }
    if (known.awakeMs > this.silenceMsMax) {
      const message = `is the leader of term ${known.term}, but ran for ${known.awakeMs} ms without checking its quorum`;
      this.violations.add('leaderUnchecked', nodeId, message);
    }
  }

  private checkSilence(raft: RaftView, nodeId: NodeId, { term, lastContactMs }: LeaderContactState, now: number): void {
    const isReachable = (voter: NodeId): boolean => now - (lastContactMs.get(voter) ?? now) <= this.silenceMsMax;
    if (isMajority(raft.configuration, (voter) => voter === nodeId || isReachable(voter))) return;
    const heard = listVoters(raft).filter((voter) => voter !== nodeId && isReachable(voter)).length;
    const message = `leads term ${term} but heard from only ${heard} other voters in the last ${this.silenceMsMax} ms`;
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
