// Computes the changes that turn one set of users and roles into another, for `kv.access.replace`.

import { AccessWriter } from '../../kv/access/encoding.js';
import { rootRole, type AccessChange, type Role, type User } from '../../kv/access/model.js';
import * as check from '../arguments.js';
import { checkObject, parseRole, parseUser } from './arguments.js';
import type { AccessDefinitions } from './types.js';

export interface Definitions {
  readonly users: readonly Omit<User, 'passwordHash'>[];
  readonly roles: readonly Role[];
}

/** Also accepts the other fields of a table that was read, and ignores them. */
export function parseDefinitions(definitions: AccessDefinitions): Definitions {
  const given = checkObject(definitions, ['users', 'roles', 'version', 'isEnabled'], 'the table');
  if (given.users === undefined || given.roles === undefined) {
    throw check.invalidArgumentError(
      'the table must have both users and roles; to remove all of one kind, give an empty array',
    );
  }
  const roles = check.checkList(given.roles, 'roles').map(parseRole);
  const users = check
    .checkList(given.users, 'users')
    .map((user) => parseUser(checkObject(user, ['name', 'roles', 'limits', 'hasPassword'], 'a user')));
  const roleNames = checkUniqueNames(roles, 'role').add(rootRole);
  checkUniqueNames(users, 'user');
  for (const user of users) {
    const missing = user.roles.find((role) => !roleNames.has(role));
    if (missing === undefined) continue;
    throw check.invalidArgumentError(`the user "${user.name}" has the role "${missing}", which is not in the table`);
  }
  return { users, roles };
}

/**
 * The changes that turn `before` into `after`. Removals come first, so that additions succeed even if the
 * access table is at its size limits.
 */
export function diffDefinitions(before: Definitions, after: Definitions): AccessChange[] {
  const users = diffByName(before.users, after.users, (user) => new AccessWriter().writeUser(user).bytes);
  const roles = diffByName(before.roles, after.roles, (role) => new AccessWriter().writeRole(role).bytes);
  return [
    ...users.removed.map((name) => ({ kind: 'removeUser', name }) as const),
    ...roles.removed.map((name) => ({ kind: 'removeRole', name }) as const),
    ...roles.changed.map((role) => ({ kind: 'putRole', ...role }) as const),
    ...users.changed.map((user) => ({ kind: 'putUser', ...user }) as const),
  ];
}

function diffByName<Item extends { readonly name: string }>(
  before: readonly Item[],
  after: readonly Item[],
  encode: (item: Item) => string,
): { removed: string[]; changed: Item[] } {
  const encoded = new Map(before.map((item) => [item.name, encode(item)]));
  const changed = after.filter((item) => encoded.get(item.name) !== encode(item));
  for (const { name } of after) encoded.delete(name);
  return { removed: [...encoded.keys()], changed };
}

function checkUniqueNames(items: readonly { readonly name: string }[], what: 'user' | 'role'): Set<string> {
  const names = new Set<string>();
  for (const { name } of items) {
    if (names.has(name)) throw check.invalidArgumentError(`the table lists the ${what} "${name}" twice`);
    names.add(name);
  }
  return names;
}
