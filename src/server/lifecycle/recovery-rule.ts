// Decides when a member with a corrupt log or store may rejoin, and at which term. No side effects.
//
// Such a member has forgotten its votes and the entries it acknowledged (for the entries, see
// server/replica/repair-gate.ts). If one of its votes elected a leader, a majority has that term on disk, and
// every majority intersects any half of the voters. So the highest term that half of the voters report is at
// least the term of every such vote. The member rejoins at that highest term and casts no vote in it.
//
// A corrupt voter must wait for a response from every other voter. A corrupt non-voter needs responses from
// only half of the voters: every leader was elected without it, and it may be about to replace the very
// member that does not respond.

import type { NodeId } from '../../base/env.js';
import type { Term } from '../../raft/types.js';
import type { AuthenticatedPeer } from '../peers/local-identity.js';

/** What an authenticated member reported. */
export type MemberReport = Pick<AuthenticatedPeer, 'nodeId' | 'currentTerm'> &
  Partial<Pick<AuthenticatedPeer, 'catchingUp'>>;

export interface RecoveryRuleOptions {
  readonly nodeId: NodeId;
  /**
   * The voters as currently known: one list, or two in a joint configuration. The result may change, and
   * former voters then no longer count.
   */
  voterSets(): readonly (readonly NodeId[])[];
}

/** `rebuild`: rejoin at term `floor`. `wait`: more members must respond. */
export type RecoveryStep =
  { readonly kind: 'rebuild'; readonly termFloor: Term } | { readonly kind: 'wait'; readonly missing: NodeId[] };

export class RecoveryRule {
  private readonly options: RecoveryRuleOptions;
  /** The highest term reported by each member that has responded; `undefined` if it has lost its term. */
  private readonly termsByMember = new Map<NodeId, Term | undefined>();
  /** Members whose log may lack the entry that makes this node a voter. */
  private readonly catchingUpMembers = new Set<NodeId>();

  constructor(options: RecoveryRuleOptions) {
    this.options = options;
  }

  /** The members whose response is still required. */
  get missingMembers(): NodeId[] {
    const { nodeId, voterSets } = this.options;
    const open = voterSets().filter((all) => all.includes(nodeId) || this.termFloor(all) === undefined);
    return [...new Set(open.flat())].filter((id) => id !== nodeId && !this.termsByMember.has(id));
  }

  /** Members that responded without a term, because their disk is corrupt too. */
  get corruptMembers(): NodeId[] {
    return [...this.termsByMember].filter(([, term]) => term === undefined).map(([nodeId]) => nodeId);
  }

  /** Records what an authenticated member reported. */
  recordReport({ nodeId, currentTerm, catchingUp = false }: MemberReport): RecoveryStep {
    if (nodeId === this.options.nodeId) return this.nextStep();
    if (catchingUp) this.catchingUpMembers.add(nodeId);
    else this.catchingUpMembers.delete(nodeId);
    // Keep the maximum: a reported term remains valid evidence even if the member loses it later.
    const known = this.termsByMember.get(nodeId);
    this.termsByMember.set(nodeId, currentTerm === undefined ? known : Math.max(currentTerm, known ?? 0));
    return this.nextStep();
  }

  private nextStep(): RecoveryStep {
    const { missingMembers } = this;
    const floors = this.options.voterSets().map((voters) => this.termFloor(voters));
    const known = floors.filter((floor) => floor !== undefined);
    if (missingMembers.length > 0 || known.length < floors.length) return { kind: 'wait', missing: missingMembers };
    return { kind: 'rebuild', termFloor: Math.max(...known) };
  }

  /**
   * The highest reported term, or `undefined` until half of the voters have reported one. Half is enough
   * because it intersects every majority. Requiring more would block the repair in a cluster of two voters.
   */
  private termFloor(voters: readonly NodeId[]): Term | undefined {
    const votes = voters.includes(this.options.nodeId);
    const counted = voters.filter((voter) => votes || !this.catchingUpMembers.has(voter));
    const known = counted.map((voter) => this.termsByMember.get(voter)).filter((term) => term !== undefined);
    return known.length >= voters.length / 2 ? Math.max(...known) : undefined;
  }
}
