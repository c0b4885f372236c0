// Decides when a joining learner may be promoted, in rounds (dissertation §4.2.1). A round ends when the
// learner has applied what the leader had applied at the start of the round. If a round is shorter than an
// election timeout, the learner has caught up. Rounds count applied entries, not received ones: a voter may
// lead, and a leader responds to no write until it has applied its log. No side effects.

import type { Millis, NodeId } from '../../base/env.js';
import type { LogIndex } from '../../raft/types.js';

interface Round {
  readonly throughIndex: LogIndex;
  readonly sinceMs: Millis;
}

export class CatchUpRounds {
  private readonly rounds = new Map<NodeId, Round>();
  private readonly ready = new Set<NodeId>();
  private readonly roundMsMax: Millis;

  constructor(roundMsMax: Millis) {
    this.roundMsMax = roundMsMax;
  }

  /** The node has applied through `appliedIndex`, and the leader through `leaderIndex`. */
  recordProgress(nodeId: NodeId, appliedIndex: LogIndex, leaderIndex: LogIndex, nowMs: Millis): void {
    const round = this.rounds.get(nodeId);
    if (round !== undefined && appliedIndex < round.throughIndex) {
      // A node that was ready stops being ready when a round takes too long.
      if (nowMs - round.sinceMs > this.roundMsMax) this.ready.delete(nodeId);
      return;
    }
    if (round !== undefined && nowMs - round.sinceMs <= this.roundMsMax) this.ready.add(nodeId);
    this.rounds.set(nodeId, { throughIndex: leaderIndex, sinceMs: nowMs });
  }

  isReady(nodeId: NodeId): boolean {
    return this.ready.has(nodeId);
  }

  /** Forgets all nodes except `nodeIds`. */
  keep(nodeIds: readonly NodeId[]): void {
    for (const nodeId of this.rounds.keys()) {
      if (nodeIds.includes(nodeId)) continue;
      this.rounds.delete(nodeId);
      this.ready.delete(nodeId);
    }
  }
}
