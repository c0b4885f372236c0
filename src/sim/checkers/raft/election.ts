// Checks Election Safety: "at most one leader can be elected in a given term" (Figure 3.2). A leader that
// restarts may not lead the same term again either, because its own vote is spent. Terms grow by one per
// election, so a term above `termsMax` is also a violation.

import type { NodeId } from '../../../base/env.js';
import type { Term } from '../../../raft/types.js';
import type { RaftObservation, RaftChecker } from './node-view.js';
import type { Violations } from '../violations.js';

const termsMax = 1_000_000;

export class ElectionChecker implements RaftChecker {
  private readonly leaderByTerm = new Map<Term, { readonly nodeId: NodeId; readonly incarnation: number }>();
  private readonly violations: Violations;

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The number of terms that had a leader. */
  get electionCount(): number {
    return this.leaderByTerm.size;
  }

  observe(now: RaftObservation): void {
    if (now.currentTerm > termsMax) {
      this.violations.add(
        'termJump',
        now.nodeId,
        `is in term ${now.currentTerm}, which is too high to result from elections`,
      );
    }
    if (now.role !== 'leader') return;
    const known = this.leaderByTerm.get(now.currentTerm);
    if (known === undefined) {
      this.leaderByTerm.set(now.currentTerm, { nodeId: now.nodeId, incarnation: now.incarnation });
    } else if (known.nodeId !== now.nodeId || known.incarnation !== now.incarnation) {
      const message = `${now.nodeId} (start ${now.incarnation}) leads term ${now.currentTerm}, which ${known.nodeId} (start ${known.incarnation}) already led`;
      this.violations.add('electionSafety', now.nodeId, message);
    }
  }
}
