// Resolves the name of a member to the id of its current instance. A node that replaces one of the same name
// gets an id with a suffix, such as `n3.1f0c77ab`, and `n3` then means that node.

import { KvorumError } from '../../base/errors.js';
import { hasNodeName } from '../../wire/node-id.js';
import type { ClusterMember } from './types.js';

/**
 * Returns the member whose id is `name`, or else the only member with that name, or else `undefined`. Throws
 * `INVALID_ARGUMENT` if several members have the name.
 */
export function findMemberByName<T extends { readonly id: string }>(
  members: readonly T[],
  name: string,
): T | undefined {
  const exact = members.find(({ id }) => id === name);
  if (exact !== undefined) return exact;
  const instances = members.filter(({ id }) => hasNodeName(id, name));
  if (instances.length <= 1) return instances[0];
  const ids = instances.map(({ id }) => id).join(', ');
  throw new KvorumError('INVALID_ARGUMENT', `several members are called ${name}: give one of the ids ${ids}`);
}

/**
 * Returns the id to send for `name`. If no member matches, it returns `name` unchanged, and the leader
 * validates it.
 */
export function resolveMemberId(members: readonly ClusterMember[], name: string): string {
  return findMemberByName(members, name)?.id ?? name;
}

/**
 * Like `resolveMemberId`, for the member that `byId` replaces. It never returns `byId`, although the replacement may
 * have the same name.
 */
export function resolveReplacedMemberId(members: readonly ClusterMember[], name: string, byId: string): string {
  return resolveMemberId(
    members.filter(({ id }) => id !== byId),
    name,
  );
}
