// Sets up access control for a cluster that starts closed, before it serves its first request: in the bootstrap
// entry, or while a backup is restored.

import type { Hash64 } from '../../../base/hash.js';
import { rootRole, type AccessChange, type AccessRejection } from '../../access/model.js';
import type { AccessTable } from '../../tables/access.js';
import { AccessEdit } from './edit.js';

/**
 * Applies the changes, removes the users and roles that they do not put, and enables access control. After a
 * rejection the table is unchanged.
 */
export function initializeAccess(
  table: AccessTable,
  changes: readonly AccessChange[],
  effects: Hash64,
): AccessRejection | undefined {
  const users = changes.filter((change) => change.kind === 'putUser');
  const userNames = new Set(users.map(({ name }) => name));
  const roleNames = new Set(changes.flatMap((change) => (change.kind === 'putRole' ? change.name : [])));
  const omitted = (kept: ReadonlySet<string>, all: Iterable<string>): string[] =>
    [...all].filter((name) => !kept.has(name));
  const all: AccessChange[] = [
    ...omitted(userNames, table.users.keys()).map((name) => ({ kind: 'removeUser', name }) as const),
    ...omitted(roleNames, table.roles.keys()).map((name) => ({ kind: 'removeRole', name }) as const),
    ...changes,
    { kind: 'enable' },
  ];
  const edit = new AccessEdit(table, users.find(({ roles }) => roles.includes(rootRole))?.name, 0);
  let rejection: AccessRejection | undefined;
  for (const change of all) rejection ??= edit.apply(change);
  rejection ??= edit.finish(effects);
  if (rejection !== undefined) table.rollBack();
  return rejection;
}
