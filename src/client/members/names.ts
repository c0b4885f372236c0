// Resolves the name of a member to the id of its current instance. A node that replaces one of the same name
// gets an id with a suffix, such as `n3.1f0c77ab`, and `n3` then means that node.

import { KvorumError } from '../../base/errors.js';
import { isInstanceOf } from '../../wire/node-id.js';
import type { ClusterMember } from './types.js';

/**
 * The member with that id, else the only one with that name, else `undefined`. Throws `INVALID_ARGUMENT` when
 * several have the name.
 */
export function memberNamed<T extends { readonly id: string }>(
  members: readonly T[],
  name: string,
): T | undefined {
  const exact = members.find(({ id }) => id === name);
  if (exact !== undefined) return exact;
  const instances = members.filter(({ id }) => isInstanceOf(id, name));
  if (instances.length <= 1) return instances[0];
  const ids = instances.map(({ id }) => id).join(', ');
  throw new KvorumError('INVALID_ARGUMENT', `several members are called ${name}: give one of the ids ${ids}`);
}

/** The id to send for `name`; the name itself when no member has it, which the leader then validates. */
export function idNamed(members: readonly ClusterMember[], name: string): string {
  return memberNamed(members, name)?.id ?? name;
}

/** As `idNamed`, for a member that is replaced by `byId`: never the replacement itself, which may share its name. */
export function replacedIdNamed(members: readonly ClusterMember[], name: string, byId: string): string {
  return idNamed(
    members.filter(({ id }) => id !== byId),
    name,
  );
}
