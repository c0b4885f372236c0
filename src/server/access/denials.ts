// Checks a principal's rights against this node's current access table, and builds the error if a right is
// missing. The error names that right and contains only keys from the request itself, so it reveals no data.

import { fromByteString, prefixEnd, type ByteString } from '../../base/bytes.js';
import { escapeHiddenInJson } from '../../base/text.js';
import { anonymousUser, isExpired, principalToUserName, type AccessView, type Token } from '../../kv/access/model.js';
import type { UserPermissions } from '../../kv/access/permissions.js';
import type { KeySpan, PrincipalName } from '../../kv/commands.js';
import { isJwtNoLongerValid, type Principal } from '../api/caller.js';
import { isOwnRecordWrite } from './request-records.js';
import type { Rights } from './rights.js';

export interface Denial {
  /** `token`: the token is unknown, revoked or expired. `user`: the principal is not a user. `right`: it lacks one. */
  readonly reason: 'token' | 'user' | 'right';
  readonly message: string;
}

/** The same for every bad token, so that it reveals nothing about which tokens exist. */
export const badTokenDenial: Denial = {
  reason: 'token',
  message: 'the token is not valid (unknown, revoked or expired); log in again or create a new token',
};

export const missingBearerDenial: Denial = {
  reason: 'token',
  message: 'the Authorization header has a token without the scheme Bearer; send "Authorization: Bearer <token>"',
};

export const jwtNotConfiguredDenial: Denial = {
  reason: 'token',
  message: 'this node accepts no JWTs, because its cluster file has no "jwt" settings; add them, or use a kvorum token',
};

const shownKeyBytesMax = 100;
const decoder = new TextDecoder();

/** Whether the principal's token, if it has one, is still valid. */
export function hasValidToken(table: AccessView, principal: Principal, wallMs: () => number): boolean {
  const { name, tokenId } = principal;
  if (tokenId === undefined) return true;
  if (principal.jwt !== undefined) return !isJwtNoLongerValid(principal, wallMs());
  const token = table.tokens.get(tokenId);
  // Every request passes here, so a token that never expires does not read the clock.
  return token !== undefined && tokenBelongsTo(token, name) && (token.expiresMs === 0 || !isExpired(token, wallMs()));
}

/** The last principal that each token was found to belong to, which spares parsing it for each request. */
const principalByToken = new WeakMap<Token, PrincipalName>();

function tokenBelongsTo(token: Token, name: PrincipalName): boolean {
  if (principalByToken.get(token) === name) return true;
  const isOwn = token.user === principalToUserName(name);
  if (isOwn) principalByToken.set(token, name);
  return isOwn;
}

/** The refusal for a principal that is not a user. */
export function unknownUserDenial({ name }: Pick<Principal, 'name'>): Denial {
  const user = principalToUserName(name);
  const message =
    user === anonymousUser
      ? 'access control is on, and this client has no credentials; connect with a token or a client certificate'
      : `access control is on, and ${user === undefined ? `${name} is not a user` : `the user "${user}" does not exist`}; a root user must create a user for this client`;
  return { reason: 'user', message };
}

/** The first right that the user lacks, or `undefined` if it has them all. Only request records need the time. */
export function findMissingRight(
  permissions: UserPermissions,
  rights: Rights,
  wallMs = (): number => 0,
): Denial | undefined {
  if (permissions.isRoot) return undefined;
  const { privilege, operation } = rights;
  if (privilege === 'root') return permissionDenial(permissions, `the role "root", which ${operation} needs`);
  if (privilege !== 'anyone' && privilege !== 'user' && !permissions.verbs.has(privilege)) {
    return permissionDenial(permissions, `the verb "${privilege}", which ${operation} needs`);
  }
  for (const needed of rights.keys) {
    const granted = needed.right === 'read' ? permissions.read : permissions.write;
    if (needed.isSingleKey === true ? granted.has(needed.start) : granted.covers(needed)) continue;
    if (!isOwnRecordWrite(permissions, rights, needed, wallMs))
      return permissionDenial(permissions, `${needed.right} access to ${describeSpan(needed)}`);
  }
  return undefined;
}

export function describeSpan({ start, end }: KeySpan): string {
  if (end === undefined) return start === '' ? 'all keys' : `the keys from ${formatKey(start)} on`;
  if (end === `${start}\0`) return `the key ${formatKey(start)}`;
  if (end === prefixEnd(start)) return `the prefix ${formatKey(start)}`;
  return `the range from ${formatKey(start)} to ${formatKey(end)}`;
}

function permissionDenial({ user }: UserPermissions, what: string): Denial {
  return { reason: 'right', message: `the user "${user.name}" lacks ${what}; a root user can grant it` };
}

function formatKey(key: ByteString): string {
  const text = decoder.decode(fromByteString(key.slice(0, shownKeyBytesMax)));
  return escapeHiddenInJson(JSON.stringify(key.length > shownKeyBytesMax ? `${text}…` : text));
}
