// Determines the current members in a run with membership changes, and whether more changes are pending. The
// leader promotes learners automatically, so the convergence check must wait for that.

import type { NodeId } from '../../base/env.js';
import { membersMax } from '../../server/config/node-config.js';
import type { ClusterMembers } from '../../wire/commands/members.js';
import type { Machine } from '../world/machine/machine.js';

/** The machines of the current members. `members` is `undefined` if the membership never changed. */
export function memberMachines(machines: readonly Machine[], members: ClusterMembers | undefined): Machine[] {
  const ids = members?.members.map(({ nodeId }) => nodeId);
  return machines.filter((machine) => {
    const isListed = ids === undefined ? machine.isMember : ids.includes(machine.nodeId);
    return machine.isMember && isListed && !machine.isPermanentlyDown;
  });
}

/** Describes a change that will happen without an operator; `undefined` if there is none. */
export function describePendingChange(
  machines: readonly Machine[],
  now: ClusterMembers | undefined,
): string | undefined {
  const joining = machines.find(({ isJoining }) => isJoining);
  if (joining !== undefined) return `${joining.name} has not joined yet`;
  if (now === undefined) return undefined;
  const { members } = now;
  if (members.some(({ role }) => role === 'joining' || role === 'leaving')) return 'a membership change is in progress';
  const present = memberMachines(machines, now).map(({ nodeId }) => nodeId);
  const learners = members.filter(({ role, nodeId }) => role === 'newcomer' && present.includes(nodeId));
  const voters = members.filter(({ role }) => role === 'voter').map(({ nodeId }) => nodeId);
  // Each voter can be replaced by only one learner.
  const replaceable = new Set<NodeId | undefined>(voters);
  const additions = learners.filter(({ replaces }) => !replaceable.delete(replaces)).length;
  // The number of voters stays odd.
  const votesSoon = voters.length % 2 === 1 ? 2 * Math.floor(additions / 2) : Math.min(1, additions);
  const isFull = voters.length + votesSoon > membersMax;
  if (additions === learners.length && (votesSoon === 0 || isFull)) return undefined;
  return `${learners.map(({ nodeId }) => nodeId).join(', ')} will be promoted`;
}
