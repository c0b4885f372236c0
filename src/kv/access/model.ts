// The data model of access control: users, roles, grants and tokens, the changes to them, and their limits.

import type { ByteString } from '../../base/bytes.js';

/** The built-in role that may do everything, and the only one that may change access. It is not stored. */
export const rootRole = 'root';

/** The user of callers without credentials. It does not exist until it is created. */
export const anonymousUser = 'anonymous';

/** A right that is not tied to keys. */
export type AdminVerb = 'backup' | 'operate';

/** Rights on a key, a prefix or a range. Grants are stored as given, and merged only for checking. */
export interface Grant {
  readonly form: 'key' | 'prefix' | 'range';
  /** The key, the prefix or the start of the range. */
  readonly start: ByteString;
  /** The exclusive end of a range; `undefined` for a range without an end, and for the other forms. */
  readonly end: ByteString | undefined;
  readonly read: boolean;
  readonly write: boolean;
}

export interface Role {
  readonly name: string;
  readonly grants: readonly Grant[];
  readonly verbs: readonly AdminVerb[];
}

/** The limits of a user, in the order of their encoding. The first two hold per cluster, the others per node. */
export const userLimitNames = [
  'sessions',
  'leases',
  'connections',
  'streams',
  'requestsPerSecond',
  'writeBytesPerSecond',
] as const;

/** A limit that is absent has its default. A limit that is present is at least 1. */
export type UserLimits = { readonly [Name in (typeof userLimitNames)[number]]?: number };

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  /** `accessLimits.passwordHashBytes` bytes (certificates/passwords.ts); `undefined` without a password. */
  readonly passwordHash: ByteString | undefined;
  readonly limits: UserLimits;
}

export interface Token {
  /** 16 hexadecimal digits. The id is no secret. */
  readonly id: string;
  readonly user: string;
  /** The SHA-256 of the token's text, 32 bytes. The text itself is stored nowhere. */
  readonly sha256: ByteString;
  /** Unix milliseconds. */
  readonly createdMs: number;
  /** Unix milliseconds; 0 if the token never expires. */
  readonly expiresMs: number;
  readonly note: string;
  /** The token was made by a login, and ends when the user's password changes. */
  readonly isLogin: boolean;
  /** The token is a login of the etcd API, whose expiry is extended while it is used. */
  readonly isSliding?: true;
}

/** Moves the expiry of a sliding login forward. It has no effect on any other token, or on a revoked one. */
export interface LoginExtension extends Pick<Token, 'id' | 'expiresMs'> {
  readonly kind: 'extendLogin';
}

/** Whether access control is enabled, and the counters of the access table. */
export interface AccessState {
  readonly isEnabled: boolean;
  /**
   * Increases when access control is enabled or disabled, and when a user or a role changes. Compare-and-set
   * on the table compares this number.
   */
  readonly version: number;
  /**
   * Increases on `enable` and whenever a right or a token is taken away. The leader records this number in
   * each write that it authorizes, and the write is applied only if the number is unchanged.
   */
  readonly accessRevision: number;
}

/** The access table as of the last applied command. */
export interface AccessView {
  readonly state: AccessState;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, Role>;
  /** By id. Expired tokens stay until they are replaced. */
  readonly tokens: ReadonlyMap<string, Token>;
}

export type AccessChange =
  | { readonly kind: 'enable' }
  | { readonly kind: 'disable' }
  /** Creates the user, or replaces its roles and limits. Its password and tokens stay. */
  | ({ readonly kind: 'putUser' } & Omit<User, 'passwordHash'>)
  | { readonly kind: 'removeUser'; readonly name: string }
  | ({ readonly kind: 'setPassword' } & Pick<User, 'name' | 'passwordHash'>)
  | ({ readonly kind: 'putRole' } & Role)
  | { readonly kind: 'removeRole'; readonly name: string }
  | { readonly kind: 'createToken'; readonly token: Token }
  | { readonly kind: 'revokeToken'; readonly id: string }
  /** Revokes a login token of the sender. It is the only change that does not need the role `root`. */
  | { readonly kind: 'logout'; readonly id: string }
  | LoginExtension;

/** Why a change is rejected. The position in this list is part of the result, so never reorder it. */
export const accessRejections = [
  'unknownUser',
  'unknownRole',
  'unknownToken',
  'tokenExists',
  'lastRoot',
  'senderNotRoot',
  'tooManyUsers',
  'tooManyRoles',
  'tooManyTokens',
  'tableFull',
] as const;
export type AccessRejection = (typeof accessRejections)[number];

const rejectionCodesMax = 32;

/** Packs a rejection and the position of the rejected change into the `count` of a result. */
export function packRejection(rejection: AccessRejection, position: number): number {
  return position * rejectionCodesMax + accessRejections.indexOf(rejection);
}

export function unpackRejection(count: number): { rejection: AccessRejection | undefined; position: number } {
  return { rejection: accessRejections[count % rejectionCodesMax], position: Math.floor(count / rejectionCodesMax) };
}

/** The limits of the access table. They are part of the format, so all nodes agree on them. */
export const accessLimits = {
  usersMax: 10_000,
  rolesMax: 1_000,
  roleGrantsMax: 100,
  /** The most roles of one user: enough for every stored role plus `root`. */
  userRolesMax: 1_001,
  tokensMax: 100_000,
  /** The most logins of one user where `userFleetLoginsMax` does not apply. A further login revokes the oldest. */
  userLoginsMax: 1_000,
  /**
   * Every instance of a service has a login. This limit holds while the table has fewer than half of `tokensMax`.
   * Sliding logins count separately from the others, and the least recently used is revoked.
   */
  userFleetLoginsMax: 10_000,
  loginTtlMs: 3_600_000,
  /** The encoded size of all users and roles. */
  tableBytesMax: 32 * 1_048_576,
  /** Changes in one command. */
  changesMax: 32_000,
  nameLengthMax: 64,
  /**
   * The length limit of a grant's start or end key. It is one more than the key limit, because a range may
   * end just after a key of the greatest length.
   */
  boundBytesMax: 4_097,
  noteBytesMax: 255,
  tokenIdDigits: 16,
  tokenHashBytes: 32,
  passwordHashBytes: 49,
  passwordBytesMax: 1_024,
} as const;

export function isExpired({ expiresMs }: Pick<Token, 'expiresMs'>, wallMs: number): boolean {
  return expiresMs !== 0 && expiresMs <= wallMs;
}

/**
 * The user that a principal acts as; `undefined` for a principal that is no user, such as a node. A command
 * without a principal belongs to `anonymous`.
 */
export function principalToUserName(principal: ByteString | undefined): string | undefined {
  if (principal === undefined || principal === anonymousUser) return anonymousUser;
  const nameAt = principal.lastIndexOf('/') + 1;
  return principal.endsWith('/user/', nameAt) ? principal.slice(nameAt) : undefined;
}

/** Keys that kvorum itself writes. A grant covers them only if it begins with this prefix or covers all keys. */
export const reservedSpan = { start: 'kvorum/', end: 'kvorum0' } as const;

/**
 * The keys under which a user's retried HTTP requests are recorded. Every user may read its own
 * records; server/access/request-records.ts has the rules for writing them.
 */
export function idempotencyRecordSpan(user: string): { readonly start: ByteString; readonly end: ByteString } {
  return { start: `${reservedSpan.start}requests/${user}/`, end: `${reservedSpan.start}requests/${user}0` };
}
