// Computes a node's view of the cluster's health for `status` and the metrics: which members are available,
// how many more voters may fail, and whether there is space for writes. The leader evaluates members by their
// responses; a follower only by its connections.

import type { NodeId } from '../../base/env.js';
import type { NodeHealth } from '../../wire/clients/status.js';
import type { ReplicaContext } from '../replica/context.js';
import type { FreeSpaceGuard } from '../resources/free-space.js';
import type { StoreQuota } from '../resources/store-quota.js';

type HealthContext = Pick<ReplicaContext, 'nodeId' | 'env' | 'config' | 'raft' | 'peers' | 'view'>;

/** Writes that a node has refused for lack of capacity, by error code. */
type RejectedWriteCounts = Readonly<Record<'NO_SPACE' | 'OVERLOADED', number>>;

export function computeHealth(
  context: HealthContext,
  space: Pick<FreeSpaceGuard, 'freeBytes' | 'shortageMessage'>,
  refused: RejectedWriteCounts,
  quota: Pick<StoreQuota, 'usage' | 'shortageMessage'>,
): NodeHealth {
  const { raft, view } = context;
  const isAvailable = availabilityPredicate(context);
  const { voters, outgoingVoters = voters } = raft.configuration;
  // A joint configuration needs both majorities.
  const spare = Math.min(countSpareVoters(voters, isAvailable), countSpareVoters(outgoingVoters, isAvailable));
  return {
    members: view.currentMembership.members.map(({ nodeId, role }) => ({
      nodeId,
      role,
      isAvailable: isAvailable(nodeId),
    })),
    notJoined: view.unjoinedIds,
    hasQuorum: spare >= 0 && raft.leaderId !== undefined,
    failuresTolerated: Math.max(0, spare),
    diskFreeBytes: Number.isFinite(space.freeBytes)
      ? Math.max(0, Math.min(Math.floor(space.freeBytes), Number.MAX_SAFE_INTEGER))
      : undefined,
    spaceShortage: space.shortageMessage ?? quota.shortageMessage,
    refusedNoSpace: refused.NO_SPACE,
    refusedOverloaded: refused.OVERLOADED,
    quota: quota.usage,
  };
}

/** Available voters beyond a majority; negative without one. */
function countSpareVoters(voters: readonly NodeId[], isAvailable: (nodeId: NodeId) => boolean): number {
  return voters.filter(isAvailable).length - (Math.floor(voters.length / 2) + 1);
}

/** Whether a member could acknowledge a write and vote now. */
function availabilityPredicate({ nodeId, env, config, raft, peers }: HealthContext): (member: NodeId) => boolean {
  const sinceMs = env.clock.nowMs() - config.raft.electionTimeoutMsMin;
  const failing = raft.progress().filter(({ lastContactMs, mode }) => lastContactMs < sinceMs || mode === 'snapshot');
  return (member) => {
    if (member === nodeId) return !raft.isCatchingUp;
    return peers.isUp(member) && !peers.isCatchingUp(member) && failing.every(({ peer }) => peer !== member);
  };
}
