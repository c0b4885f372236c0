// Derives the quorum fields of the cluster status from the responses of the nodes.

import type { StatusResponse } from '../../wire/clients/responses.js';
import type { NodeHealth } from '../../wire/clients/status.js';
import type { ClusterStatus } from '../options.js';

export interface NodeHealthReport extends Pick<StatusResponse, 'status' | 'spaceShortageKind'> {
  readonly health: NodeHealth;
}

type Member = NodeHealth['members'][number];

/**
 * Quorum information from the best-informed node: in the highest term, the leader, or else a node with a quorum.
 * What a member reports of itself counts too, because the leader may not have heard of it yet.
 */
export function summarizeQuorum(views: readonly NodeHealthReport[]): Partial<ClusterStatus> {
  const [best] = [...views].sort(
    (one, other) =>
      other.status.term - one.status.term ||
      Number(other.status.role === 'leader') - Number(one.status.role === 'leader') ||
      Number(other.health.hasQuorum) - Number(one.health.hasQuorum) ||
      other.status.commitIndex - one.status.commitIndex,
  );
  if (best === undefined) return {};
  const { members, hasQuorum, failuresTolerated } = best.health;
  const ownViewOf = ({ nodeId }: Member): NodeHealthReport[] => views.filter(({ status }) => status.nodeId === nodeId);
  const isAvailable = (member: Member): boolean => member.isAvailable && !ownViewOf(member).some(reportsOwnFault);
  const isDependable = (member: Member): boolean => isAvailable(member) && !ownViewOf(member).some(isShortOfSpace);
  const idsOf = (some: readonly Member[]): string[] => some.map(({ nodeId }) => nodeId);
  const learners = members.filter(({ role }) => role === 'learner' || role === 'newcomer');
  const notJoined = new Set(views.flatMap(({ health }) => health.notJoined));
  return {
    voters: idsOf(members.filter((member) => !learners.includes(member))),
    learners: idsOf(learners),
    unavailable: idsOf(members.filter((member) => !isAvailable(member))),
    notJoined: [...notJoined].filter((nodeId) => !idsOf(members).includes(nodeId)),
    hasQuorum: hasQuorum && countSpareVoters(members, isAvailable) >= 0,
    failuresTolerated: Math.max(0, Math.min(failuresTolerated, countSpareVoters(members, isDependable))),
  };
}

/**
 * Whether the node's disk or log is nearly full. The store quota does not count: it is the same on every member, so
 * it does not make a failure more likely. A node that is short of both reports its disk.
 */
export function isShortOfSpace(node: Pick<StatusResponse, 'spaceShortageKind'>): boolean {
  return node.spaceShortageKind === 'disk';
}

function reportsOwnFault({ status, health }: NodeHealthReport): boolean {
  return health.members.some(({ nodeId, isAvailable }) => nodeId === status.nodeId && !isAvailable);
}

/** The voters that count, beyond a majority. During a change, both the old and the new voters need one. */
function countSpareVoters(members: readonly Member[], counts: (member: Member) => boolean): number {
  const spareWith = (changingRole: Member['role']): number => {
    const voters = members.filter(({ role }) => role === 'voter' || role === changingRole);
    return voters.filter(counts).length - (Math.floor(voters.length / 2) + 1);
  };
  return Math.min(spareWith('joining'), spareWith('leaving'));
}
