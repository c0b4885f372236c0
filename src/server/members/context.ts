// The context shared by the membership services, and the leader checks that precede a change.

import type { Millis, NodeId } from '../../base/env.js';
import type { Membership } from '../cluster/cluster-record.js';
import type { ReplicaContext } from '../replica/context.js';

export interface MemberChangesContext extends Pick<
  ReplicaContext,
  'nodeId' | 'formatLevel' | 'raft' | 'loop' | 'view' | 'fail'
> {
  readonly env: Pick<ReplicaContext['env'], 'clock' | 'entropy' | 'report'>;
  readonly config: Pick<ReplicaContext['config'], 'raft'>;
  readonly peers: Pick<ReplicaContext['peers'], 'peerFormatLevelMax' | 'isCatchingUp' | 'isUp' | 'sendStateHash'>;
  readonly stateMachine: Pick<ReplicaContext['stateMachine'], 'appliedIndex' | 'formatLevel' | 'stateHashAt'>;
  /** The membership recorded in this node's data directory. */
  membership(): Membership;
}

/** A member that is silent for longer than this counts as down. */
export function memberInactiveMsMax({ config }: Pick<MemberChangesContext, 'config'>): Millis {
  return config.raft.electionTimeoutMsMax;
}

/** Whether this node is the leader and is not transferring leadership. */
export function isLeading({ raft }: Pick<MemberChangesContext, 'raft'>): boolean {
  return raft.role === 'leader' && !raft.isTransferring;
}

/** Whether the last membership change is complete and applied locally. */
export function isLastChangeApplied({ raft }: Pick<MemberChangesContext, 'raft'>): boolean {
  return raft.configuration.outgoingVoters === undefined && raft.configurationIndex <= raft.appliedIndex;
}

/**
 * Returns a test for whether the leader has recently heard from a member; it always passes for the leader
 * itself. A new leader starts as if it had just heard from all members, so the test can reject a change but
 * is not enough to allow one.
 */
export function recentlyActivePredicate(context: MemberChangesContext): (nodeId: NodeId) => boolean {
  const { env, nodeId, raft } = context;
  const lastContacts = new Map(raft.progress().map(({ peer, lastContactMs }) => [peer, lastContactMs]));
  const sinceMs = env.clock.nowMs() - memberInactiveMsMax(context);
  return (peer) => peer === nodeId || (lastContacts.get(peer) ?? -Infinity) >= sinceMs;
}
