// Decides when a joining learner may be promoted, in rounds (dissertation §4.2.1). A round ends when the
// learner has applied what the leader had applied at the start of the round. If a round is shorter than an
// election timeout, the learner has caught up. Rounds count applied entries, not received ones: a voter may
// lead, and a leader responds to no write until it has applied its log. No side effects.

import type { Millis, NodeId } from '../../base/env.js';
import type { LogIndex } from '../../raft/types.js';

interface CatchUpRound {
  readonly targetIndex: LogIndex;
  readonly startedMs: Millis;
}

export class CatchUpRounds {
  private readonly roundsByLearner = new Map<NodeId, CatchUpRound>();
  private readonly caughtUpLearners = new Set<NodeId>();
  private readonly roundMsMax: Millis;

  constructor(roundMsMax: Millis) {
    this.roundMsMax = roundMsMax;
  }

  /** The node has applied through `appliedIndex`, and the leader through `leaderIndex`. */
  recordProgress(nodeId: NodeId, appliedIndex: LogIndex, leaderIndex: LogIndex, nowMs: Millis): void {
    const round = this.roundsByLearner.get(nodeId);
    if (round !== undefined && appliedIndex < round.targetIndex) {
      // A node that was ready stops being ready when a round takes too long.
      if (nowMs - round.startedMs > this.roundMsMax) this.caughtUpLearners.delete(nodeId);
      return;
    }
    if (round !== undefined && nowMs - round.startedMs <= this.roundMsMax) this.caughtUpLearners.add(nodeId);
    this.roundsByLearner.set(nodeId, { targetIndex: leaderIndex, startedMs: nowMs });
  }

  hasCaughtUp(nodeId: NodeId): boolean {
    return this.caughtUpLearners.has(nodeId);
  }

  /** Forgets all nodes except `nodeIds`. */
  retainOnly(nodeIds: readonly NodeId[]): void {
    for (const nodeId of this.roundsByLearner.keys()) {
      if (nodeIds.includes(nodeId)) continue;
      this.roundsByLearner.delete(nodeId);
      this.caughtUpLearners.delete(nodeId);
    }
  }
}
