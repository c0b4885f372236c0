// Validates the users, roles and token hashes of a cluster that starts closed, and turns them into changes of the
// access table.

import { parseTokenHash } from '../../certificates/tokens.js';
import type { AccessChange } from '../../kv/access/model.js';
import { checkToken } from '../../kv/access/validation.js';
import * as check from '../arguments.js';
import { checkObject } from './arguments.js';
import { diffDefinitions, parseDefinitions } from './difference.js';
import type { AccessRoleDefinition, AccessUserDefinition } from './types.js';

/** The users and roles of a cluster that starts closed. At least one user must have the role `root`. */
export interface InitialAccess {
  /** All roles except `root`. */
  readonly roles: readonly AccessRoleDefinition[];
  /** `tokenHashes` has the hashes that `kvorum access token generate` prints. These tokens do not expire. */
  readonly users: readonly (AccessUserDefinition & { readonly tokenHashes?: readonly string[] | undefined })[];
}

/** Throws `INVALID_ARGUMENT`. */
export function parseInitialAccess(given: InitialAccess, createdMs: number): AccessChange[] {
  const { roles, users } = checkObject(given, ['roles', 'users'], 'initialAccess');
  const listed = check
    .checkList(users, 'users')
    .map((user) => checkObject(user, ['name', 'roles', 'limits', 'tokenHashes'], 'a user'));
  const definitions = parseDefinitions({ roles, users: listed.map(({ tokenHashes: _hashes, ...user }) => user) });
  const tokens = listed.flatMap(({ name, tokenHashes }) => parseTokenHashes(name, tokenHashes, createdMs));
  return [...diffDefinitions({ roles: [], users: [] }, definitions), ...tokens];
}

/** Throws `INVALID_ARGUMENT`. The message omits the value, which may be a token given by mistake. */
export function parseTokenHashes(
  user: string,
  hashes: readonly string[] | undefined,
  createdMs: number,
): AccessChange[] {
  if (hashes !== undefined && !check.isArray(hashes))
    throw check.invalidArgumentError(`tokenHashes of the user "${user}" must be a list`);
  return (hashes ?? []).map((text: unknown) => {
    const hash = typeof text === 'string' ? parseTokenHash(text) : undefined;
    if (hash === undefined) {
      throw check.invalidArgumentError(
        `tokenHashes of the user "${user}" must hold hashes ("kvh_…") from kvorum access token generate, never tokens`,
      );
    }
    const token = { ...hash, user, createdMs, expiresMs: 0, note: 'initial access', isLogin: false };
    checkToken(token);
    return { kind: 'createToken', token };
  });
}
