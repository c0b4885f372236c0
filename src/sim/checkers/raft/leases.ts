// Checks leader leases: when a leader serves a lease read, no node leads a later term. The check uses true
// time, not node clocks. It is stricter than linearizability, so it finds an overlong lease even if no client
// reads at the critical moment.

import type { NodeId } from '../../../base/env.js';
import type { Term } from '../../../raft/types.js';
import type { Violations } from '../violations.js';

interface Member {
  readonly name: NodeId;
  readonly raft: { readonly role: string; readonly currentTerm: Term } | undefined;
}

export class LeaderLeaseChecker {
  private readonly violations: Violations;
  private readonly members: () => readonly Member[];
  /** The number of lease reads that each node had served at the last check. */
  private readonly leaseReadCountByNode = new Map<NodeId, number>();

  constructor(violations: Violations, members: () => readonly Member[]) {
    this.violations = violations;
    this.members = members;
  }

  /** Call after each event of the node. Returns whether it served a lease read in that event. */
  observe({ name, raft }: Member, leaseReads: number): boolean {
    const before = this.leaseReadCountByNode.get(name) ?? 0;
    if (leaseReads === before) return false;
    this.leaseReadCountByNode.set(name, leaseReads);
    // The counter resets with a new process or replica.
    if (leaseReads === 0) return false;
    const term = raft?.currentTerm ?? 0;
    const later = this.members().find((other) => {
      return other.raft?.role === 'leader' && other.raft.currentTerm > term;
    });
    if (later === undefined) return true;
    this.violations.add(
      'leaseRead',
      name,
      `served a leader-lease read in term ${term} while ${later.name} led term ${later.raft?.currentTerm}`,
    );
    return true;
  }
}
