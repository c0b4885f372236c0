// Validates changes to users, roles and tokens as far as that is possible without the access table. Clients
// check their arguments with these functions, and nodes check every change that they decode.

import { assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import {
  accessLimits,
  anonymousUser,
  rootRole,
  type AccessChange,
  type Grant,
  type Role,
  type Token,
  type User,
} from './model.js';

/** The same rule as for names in certificates, so that every user can have a certificate. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const tokenIdPattern = /^[0-9a-f]{16}$/;

export function isValidAccessName(name: string): boolean {
  return namePattern.test(name);
}

/** Throws `INVALID_ARGUMENT`. */
export function checkAccessName(name: string, what: 'user' | 'role'): void {
  if (isValidAccessName(name)) return;
  if (/kvt_[0-9a-f]{16}_/.test(name)) throwInvalidAccess(`the ${what} name is an access token; give a name instead`);
  const shown = JSON.stringify(name.slice(0, 80));
  throwInvalidAccess(
    `the ${what} name ${shown} must be 1 to ${accessLimits.nameLengthMax} letters, digits, ".", "_" or "-", the first one a letter or a digit`,
  );
}

/** Throws `INVALID_ARGUMENT` for a change that is invalid whatever the access table holds. */
export function checkAccessChange(change: AccessChange): void {
  switch (change.kind) {
    case 'enable':
    case 'disable':
      return;
    case 'putUser':
      return checkUser(change);
    case 'removeUser':
      return checkAccessName(change.name, 'user');
    case 'setPassword':
      return checkUserMayHaveCredentials(change.name);
    case 'putRole':
      return checkRole(change);
    case 'removeRole':
      return checkStoredRoleName(change.name);
    case 'createToken':
      if (change.token.isLogin) throwInvalidAccess('a login token can only be created by logging in');
      return checkToken(change.token);
    case 'revokeToken':
    case 'logout':
    case 'extendLogin':
      return checkTokenId(change.id);
    default:
      assertNever(change);
  }
}

export function checkUser({ name, roles }: Pick<User, 'name' | 'roles'>): void {
  checkAccessName(name, 'user');
  const { userRolesMax } = accessLimits;
  if (roles.length > userRolesMax) {
    throwInvalidAccess(`the user "${name}" has ${roles.length} roles; the limit is ${userRolesMax}`);
  }
  for (const role of roles) checkAccessName(role, 'role');
  if (new Set(roles).size < roles.length) throwInvalidAccess(`the user "${name}" lists a role twice`);
}

export function checkRole({ name, grants }: Role): void {
  checkStoredRoleName(name);
  const { roleGrantsMax } = accessLimits;
  if (grants.length > roleGrantsMax) {
    throwInvalidAccess(
      `the role "${name}" has ${grants.length} grants; the limit is ${roleGrantsMax}, so split the role`,
    );
  }
  grants.forEach((grant, position) => checkGrant(grant, `grant ${position + 1} of the role "${name}"`));
}

export function checkToken({ id, user, note }: Token): void {
  checkTokenId(id);
  checkUserMayHaveCredentials(user);
  const bytes = Buffer.byteLength(note);
  const { noteBytesMax } = accessLimits;
  if (bytes > noteBytesMax) throwInvalidAccess(`the note of a token has ${bytes} bytes; the limit is ${noteBytesMax}`);
}

function checkGrant({ form, start, end, read, write }: Grant, what: string): void {
  const { boundBytesMax } = accessLimits;
  const bytes = Math.max(start.length, end?.length ?? 0);
  if (!read && !write) throwInvalidAccess(`${what} allows nothing; set read, write or both`);
  if (bytes > boundBytesMax) throwInvalidAccess(`${what} has a bound of ${bytes} bytes; the limit is ${boundBytesMax}`);
  if (form === 'key' && start === '') throwInvalidAccess(`${what} has an empty key; for all keys, use an empty prefix`);
  if (end === undefined) return;
  if (form !== 'range') throwInvalidAccess(`${what} has an end, which only a range may have`);
  if (end <= start) throwInvalidAccess(`${what} is an empty range; its end must be after its start`);
}

function checkStoredRoleName(name: string): void {
  checkAccessName(name, 'role');
  if (name === rootRole) throwInvalidAccess(`the role "${rootRole}" is built in and cannot be changed or removed`);
}

function checkUserMayHaveCredentials(name: string): void {
  checkAccessName(name, 'user');
  if (name !== anonymousUser) return;
  throwInvalidAccess(
    `the user "${anonymousUser}" stands for callers without credentials, so it has no password or token`,
  );
}

/** The message omits the value, which may be a whole token given by mistake. */
function checkTokenId(id: string): void {
  if (tokenIdPattern.test(id)) return;
  throwInvalidAccess(`a token id must be ${accessLimits.tokenIdDigits} hexadecimal digits: the part after "kvt_"`);
}

function throwInvalidAccess(message: string): never {
  throw new KvorumError('INVALID_ARGUMENT', message);
}
