// Checks the Raft state that must never decrease within a process (Figure 2): `currentTerm`, `commitIndex`
// and `lastApplied`. The vote changes only with the term, and the durably applied index survives restarts.
// Also checks that log base <= durably applied <= applied <= committed <= last index, so the log is compacted
// only up to what the store holds durably (§5.1).

import { wasRepairedSince, type RaftObservation, type RaftChecker } from '../raft/node-view.js';
import type { Violations } from '../violations.js';

export class MonotonicChecker implements RaftChecker {
  private readonly violations: Violations;

  constructor(violations: Violations) {
    this.violations = violations;
  }

  observe(now: RaftObservation, before: RaftObservation | undefined, earlier: RaftObservation | undefined): void {
    this.checkLogBase(now);
    if (earlier !== undefined) this.checkRestart(now, earlier);
    if (now.commitIndex > now.lastIndex || now.appliedIndex > now.commitIndex) {
      const { appliedIndex, commitIndex, lastIndex } = now;
      const message = `indexes are out of order: appliedIndex ${appliedIndex}, commitIndex ${commitIndex}, lastIndex ${lastIndex}`;
      this.violations.add('indexOrder', now.nodeId, message);
    }
    if (before === undefined) return;
    for (const field of ['currentTerm', 'commitIndex', 'appliedIndex', 'baseIndex'] as const) {
      if (now[field] < before[field]) {
        this.violations.add('monotonicState', now.nodeId, `${field} decreased from ${before[field]} to ${now[field]}`);
      }
    }
    const sameTerm = now.currentTerm === before.currentTerm;
    if (sameTerm && before.votedFor !== undefined && now.votedFor !== before.votedFor) {
      const change = `from ${before.votedFor} to ${now.votedFor}`;
      const message = `the vote of term ${now.currentTerm} changed ${change}`;
      this.violations.add('monotonicState', now.nodeId, message);
    }
  }

  private checkLogBase(now: RaftObservation): void {
    const { baseIndex, durableAppliedIndex, lastIndex, stateMachine } = now;
    if (baseIndex <= lastIndex && (stateMachine === undefined || baseIndex <= durableAppliedIndex)) return;
    const message = `the log (baseIndex ${baseIndex}, lastIndex ${lastIndex}) does not cover the durable applied index ${durableAppliedIndex}`;
    this.violations.add('indexOrder', now.nodeId, message);
  }

  private checkRestart(now: RaftObservation, earlier: RaftObservation): void {
    // A member that was repaired after disk corruption may have lost its store as well as its log.
    if (now.stateMachine === undefined || wasRepairedSince(now, earlier)) return;
    const appliedIndex = now.stateMachine.appliedIndex;
    if (appliedIndex >= earlier.durableAppliedIndex) return;
    const message = `restarted with appliedIndex ${appliedIndex}, although index ${earlier.durableAppliedIndex} was durably applied before`;
    this.violations.add('monotonicState', now.nodeId, message);
  }
}
