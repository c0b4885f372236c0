// The leader's automatic membership changes: adds the empty nodes of a restored cluster, promotes joining
// learners once they have caught up, and logs addresses from an edited cluster file. A blocked change is retried,
// and the member list shows the reason (member-list.ts).

import type { Millis, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { majorityOf } from '../../base/failure-tolerance.js';
import type { ClusterMember } from '../../wire/commands/members.js';
import { membersMax } from '../config/node-config.js';
import { probeAppliedIndex } from './applied-probe.js';
import { CatchUpRounds } from './catch-up-rounds.js';
import { recentlyActivePredicate, isLeading, isLastChangeApplied, type MemberChangesContext } from './context.js';
import { findByInstanceId, type MemberChange } from './conf-change.js';

/** An empty node of a restored cluster, which needs no token. */
export type TokenlessJoiner = Pick<Extract<MemberChange, { kind: 'join' }>, 'name' | 'instanceId' | 'address'>;

/**
 * How long an expected node is remembered after its last handshake. An empty node repeats its handshake every
 * few seconds, so one that stops is down or has joined a cluster.
 */
const tokenlessJoinerTtlMs: Millis = 15_000;

export class AutoPromoter {
  private readonly context: MemberChangesContext;
  private readonly propose: (change: MemberChange) => void;
  private readonly catchUpRounds: CatchUpRounds;
  /**
   * The nodes that wait to be added, by name. Only the admitted nodes listed in `cluster.json` can appear
   * here, which bounds the size.
   */
  private readonly tokenlessJoinersByName = new Map<string, TokenlessJoiner & { readonly lastContactMs: Millis }>();

  /** `propose` throws a `KvorumError` if the change is not possible now. */
  constructor(context: MemberChangesContext, propose: (change: MemberChange) => void) {
    this.context = context;
    this.propose = propose;
    this.catchUpRounds = new CatchUpRounds(context.config.raft.electionTimeoutMsMin);
  }

  /** Queues the node. It is added once no other change is in progress, if this node is then the leader. */
  queueTokenlessJoiner(node: TokenlessJoiner): void {
    this.tokenlessJoinersByName.set(node.name, { ...node, lastContactMs: this.context.env.clock.nowMs() });
  }

  /** Called periodically. */
  tick(): void {
    if (!isLeading(this.context)) return;
    this.admitTokenlessJoiners();
    this.promoteCaughtUpNodes();
    this.proposeAddressEdits();
  }

  onLeadershipEnded(): void {
    this.catchUpRounds.retainOnly([]);
  }

  /** Whether a non-voter could be promoted without delaying commits. */
  hasCaughtUp(nodeId: NodeId): boolean {
    return this.catchUpRounds.hasCaughtUp(nodeId);
  }

  /**
   * Throws unless the node has caught up. It may be needed for a majority from the next entry on, and would
   * block all writes if it lagged. The error is `CONFLICT`, or `OVERLOADED` if a retry may soon succeed.
   */
  checkCaughtUp(nodeId: NodeId): void {
    const { raft, view } = this.context;
    const { role } = view.currentMembership.members.find((member) => member.nodeId === nodeId) ?? {};
    if (role !== 'newcomer' && role !== 'learner') return;
    const isReachable = recentlyActivePredicate(this.context)(nodeId);
    const {
      matchIndex = 0,
      appliedIndex = 0,
      hasResponded = false,
    } = raft.progress().find(({ peer }) => peer === nodeId) ?? {};
    if (isReachable && !hasResponded) {
      throw new KvorumError('OVERLOADED', `the change needs a recent response from ${nodeId}; retry`);
    }
    const entriesBehind = raft.lastIndex - matchIndex;
    if (isReachable && (appliedIndex >= raft.lastIndex || this.catchUpRounds.hasCaughtUp(nodeId))) return;
    if (isReachable && entriesBehind === 0) {
      throw new KvorumError('OVERLOADED', `the change is waiting for ${nodeId} to apply its log; retry`);
    }
    const why = isReachable ? `it is ${entriesBehind} entries behind` : 'it is not responding';
    throw new KvorumError(
      'CONFLICT',
      `node ${nodeId} has not caught up (${why}): wait for it (kvorum member list), or remove it (kvorum member remove)`,
    );
  }

  private admitTokenlessJoiners(): void {
    const [next] = this.tokenlessJoinersByName.values();
    if (next === undefined || !isLastChangeApplied(this.context)) return;
    this.tokenlessJoinersByName.delete(next.name);
    const { lastContactMs, ...node } = next;
    const { env, view } = this.context;
    // An old handshake must not overwrite the address of a member, which may have moved since.
    const isMember = findByInstanceId(view.currentMembership, node.instanceId) !== undefined;
    if (isMember || env.clock.nowMs() - lastContactMs > tokenlessJoinerTtlMs) return;
    this.tryPropose({ kind: 'join', ...node, isLearner: false, replaces: undefined, token: undefined });
  }

  private promoteCaughtUpNodes(): void {
    const { raft, view, env } = this.context;
    const waiting = view.currentMembership.members.filter(({ role }) => role === 'newcomer' || role === 'learner');
    this.catchUpRounds.retainOnly(waiting.map(({ nodeId }) => nodeId));
    if (waiting.length === 0 || !isLastChangeApplied(this.context)) return;
    const nowMs = env.clock.nowMs();
    for (const { peer, appliedIndex } of raft.progress()) {
      if (!waiting.some(({ nodeId }) => nodeId === peer)) continue;
      this.catchUpRounds.recordProgress(peer, appliedIndex, raft.appliedIndex, nowMs);
      if (appliedIndex < raft.appliedIndex) probeAppliedIndex(this.context, peer);
    }
    const learners = waiting.filter(({ role }) => role === 'newcomer');
    const ready = learners.filter(({ nodeId }) => this.catchUpRounds.hasCaughtUp(nodeId));
    const { voters } = raft.configuration;
    const { copiesMin = 1, admittedNodes = [] } = this.context.membership();
    const nodeIds =
      copiesMin > 1 && ready.every(({ replaces }) => replaces === undefined)
        ? chooseFirstVoters(ready, voters.length, copiesMin, 1 + admittedNodes.length)
        : chooseNodesToPromote(ready, voters);
    if (nodeIds.length > 0) this.tryPropose({ kind: 'promote', nodeIds });
  }

  /** Nodes that join later, or have no cluster file, know only the logged addresses. */
  private proposeAddressEdits(): void {
    const { view, peers, nodeId } = this.context;
    const isConfirmed = view.idsWithAddressEdits.some((id) => id === nodeId || peers.isUp(id));
    if (isConfirmed && isLastChangeApplied(this.context)) this.tryPropose({ kind: 'logAddresses' });
  }

  private tryPropose(change: MemberChange): void {
    try {
      this.propose(change);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
    }
  }
}

/**
 * Chooses the nodes that become voters beside the one that restored a backup. Their quorum must be a majority of the
 * listed members, because another leader would not wait for more copies. A lone second voter would add no fault
 * tolerance, and could take the leadership from the only node that admits the rest.
 */
function chooseFirstVoters(
  ready: readonly ClusterMember[],
  voterCount: number,
  copiesMin: number,
  listedCount: number,
): NodeId[] {
  const chosen = ready.slice(0, membersMax - voterCount).map(({ nodeId }) => nodeId);
  const count = voterCount + chosen.length;
  return majorityOf(count) >= copiesMin && count >= Math.min(3, listedCount) ? chosen : [];
}

/**
 * Chooses the ready nodes to promote. The number of voters stays odd: a node either replaces a voter or waits
 * for a second node.
 */
function chooseNodesToPromote(ready: readonly ClusterMember[], voters: readonly NodeId[]): NodeId[] {
  // Each voter is replaced once. A further node that names the same voter counts as an addition.
  const replaceable = new Set<NodeId | undefined>(voters);
  const replacements = ready.filter(({ replaces }) => replaceable.delete(replaces));
  const additions = ready.filter((member) => !replacements.includes(member));
  const wanted = voters.length % 2 === 1 ? 2 * Math.floor(additions.length / 2) : 1;
  // Stay within `membersMax`, so that a surplus node does not block the promotion of the others.
  const capacity = 2 * Math.floor((membersMax - voters.length + 1) / 2);
  return [...replacements, ...additions.slice(0, Math.min(wanted, capacity))].map(({ nodeId }) => nodeId);
}
