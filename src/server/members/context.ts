// What the parts of changing the members share: what they are made with, and what each must know of the
// leader before it begins a change.

import type { Millis, NodeId } from '../../base/env.js';
import type { Membership } from '../cluster/formation-record.js';
import type { ReplicaContext } from '../replica/context.js';

export interface MemberChangesContext extends Pick<
  ReplicaContext,
  'nodeId' | 'formatLevel' | 'raft' | 'loop' | 'view' | 'fail'
> {
  readonly env: Pick<ReplicaContext['env'], 'clock' | 'entropy' | 'report'>;
  readonly config: Pick<ReplicaContext['config'], 'raft'>;
  readonly peers: Pick<
    ReplicaContext['peers'],
    'formatLevelMaxOf' | 'isCatchingUp' | 'isUp' | 'sendStateHash'
  >;
  readonly stateMachine: Pick<ReplicaContext['stateMachine'], 'appliedIndex' | 'formatLevel' | 'stateHashAt'>;
  /** What the folder of this node says of the cluster. */
  membership(): Membership;
}

/** Who is not heard from for so long is not there. */
export function silentMsMax({ config }: Pick<MemberChangesContext, 'config'>): Millis {
  return config.raft.electionTimeoutMsMax;
}

/** Whether this node leads, and will go on doing so. */
export function isLeading({ raft }: Pick<MemberChangesContext, 'raft'>): boolean {
  return raft.role === 'leader' && !raft.isTransferring;
}

/** All of the last change is applied here. */
export function isSettled({ raft }: Pick<MemberChangesContext, 'raft'>): boolean {
  return raft.configuration.outgoingVoters === undefined && raft.configurationIndex <= raft.appliedIndex;
}

/**
 * Tells of whom the leader has heard lately, itself included. A new leader begins as if it had just heard
 * from everybody: so this is a reason to refuse a change, and never enough to make one.
 */
export function heardLately(context: MemberChangesContext): (nodeId: NodeId) => boolean {
  const { env, nodeId, raft } = context;
  const heard = new Map(raft.progress().map(({ peer, heardMs }) => [peer, heardMs]));
  const sinceMs = env.clock.nowMs() - silentMsMax(context);
  return (peer) => peer === nodeId || (heard.get(peer) ?? -Infinity) >= sinceMs;
}
