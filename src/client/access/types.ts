// The public types of `kv.access`.

import type { BytesLike, CallOptions } from '../options.js';

/** A right that is not tied to keys. */
export type AccessVerb =
  /** Take backups. A backup holds every key, and the password hashes of all users. */
  | 'backup'
  /** Compact, scrub, raise the revision, upgrade the format level and change members. */
  | 'operate';

/**
 * Rights on one `key`, on a `prefix`, or on the range from `start` to `end`. The empty prefix covers all keys.
 * Keys under `kvorum/` are covered only by a grant that begins with `kvorum/` or covers all keys. In results,
 * a bound is text if it is valid UTF-8, and bytes otherwise.
 */
export interface AccessGrant {
  /** One key. */
  readonly key?: BytesLike;
  /** All keys that start with this. */
  readonly prefix?: BytesLike;
  /** The first key of a range. */
  readonly start?: BytesLike;
  /** The exclusive end of a range. Without it, the range extends to the last key. */
  readonly end?: BytesLike;
  /** Allows gets, ranges, counts, watches and history. Default false. */
  readonly read?: boolean | undefined;
  /** Allows puts and deletes. Conditions, compares, `increment` and `append` also need `read`. Default false. */
  readonly write?: boolean | undefined;
}

/** A role, as `putRole` and `replace` take it. */
export interface AccessRoleDefinition {
  /** 1 to 64 letters, digits, `.`, `_` or `-`, the first one a letter or a digit. `root` is built in. */
  readonly name: string;
  /** At most 100. Default: none. */
  readonly grants?: readonly AccessGrant[] | undefined;
  /** Default: none. */
  readonly verbs?: readonly AccessVerb[] | undefined;
}

/** A stored role. */
export interface AccessRole extends AccessRoleDefinition {
  /** As they were given. */
  readonly grants: readonly AccessGrant[];
  /** Its rights that are not tied to keys. */
  readonly verbs: readonly AccessVerb[];
}

/** The limits of one user. Each is an integer of at least 1, and applies only while access control is on. */
export interface AccessUserLimits {
  /** Sessions in the cluster. A client that writes has one. Default 2,500. */
  readonly sessions?: number | undefined;
  /** Leases in the cluster. Default 25,000. */
  readonly leases?: number | undefined;
  /** Connections to one node. */
  readonly connections?: number | undefined;
  /** Open streams on one node. */
  readonly streams?: number | undefined;
  /** Requests per second on one node. */
  readonly requestsPerSecond?: number | undefined;
  /** Written bytes per second on one node. */
  readonly writeBytesPerSecond?: number | undefined;
}

/** A user, as `putUser` and `replace` take it. */
export interface AccessUserDefinition {
  /** Follows the rule for role names. Callers without credentials are the user `anonymous`. */
  readonly name: string;
  /** Stored roles, or `root`. Default: none. */
  readonly roles?: readonly string[] | undefined;
  /** Default: the default of each limit. */
  readonly limits?: AccessUserLimits | undefined;
}

/** A stored user. */
export interface AccessUser extends AccessUserDefinition {
  /** The names of its roles. */
  readonly roles: readonly string[];
  /** The limits that were set. */
  readonly limits: AccessUserLimits;
  /** Whether the user can log in. `putUser` and `replace` ignore this field. */
  readonly hasPassword: boolean;
}

/** The version of the access table. */
export interface AccessVersion {
  /** Rises with each change of a user, a role or the switch. Tokens do not change it. */
  readonly version: number;
}

/** All users and roles at one version, sorted by name. It holds no secrets. */
export interface AccessTable extends AccessVersion {
  /** Whether access control is on. */
  readonly isEnabled: boolean;
  /** All users. */
  readonly users: readonly AccessUser[];
  /** All roles except the built-in `root`. */
  readonly roles: readonly AccessRole[];
}

/** The users and roles that `replace` stores. */
export interface AccessDefinitions {
  /** Every user that should exist. */
  readonly users: readonly AccessUserDefinition[];
  /** Every role that should exist, except `root`. */
  readonly roles: readonly AccessRoleDefinition[];
}

/** Options of `revokeToken`, and of a change to users or roles. */
export interface RevokeTokenOptions extends CallOptions {
  /**
   * Allows a change that leaves no root user with a password or an unexpired token. By default it fails with
   * INVALID_ARGUMENT, unless the caller has a certificate or a JWT and stays root. Needs format level 14.
   */
  readonly force?: boolean | undefined;
}

/** Options of a change to users or roles. */
export interface AccessChangeOptions extends RevokeTokenOptions {
  /** Fails with CONFLICT, and changes nothing, unless the table has this version. */
  readonly ifVersion?: number;
}

/** Options of `createToken`. */
export interface CreateTokenOptions extends CallOptions {
  /** How long the token is valid, by the nodes' wall clocks; at least 1,000. Default: until it is revoked. */
  readonly ttlMs?: number | undefined;
  /** What the token is for; at most 255 bytes. */
  readonly note?: string | undefined;
}

/** Options of `tokens`. */
export interface ListTokensOptions extends CallOptions {
  /** Lists only this user's tokens. */
  readonly user?: string;
}

/** A new token. This is the only time that its text is available. */
export interface NewToken {
  /** The secret, `kvt_<id>_<random>`, for `connect` or an `Authorization: Bearer` header. */
  readonly token: string;
  /** Identifies the token. It is no secret. */
  readonly id: string;
  /** The user that it authenticates. */
  readonly user: string;
  /** In Unix milliseconds; `undefined` if it never expires. */
  readonly expiresMs: number | undefined;
}

/** A stored token, without its secret. */
export interface AccessToken extends Omit<NewToken, 'token'> {
  /** In Unix milliseconds. */
  readonly createdMs: number;
  /** Empty if none was given. */
  readonly note: string;
  /** Whether a login made it. */
  readonly isLogin: boolean;
}

/** The question that `explain` answers. For `read` and `write`, it names keys as a grant does. */
export interface AccessQuestion extends Pick<AccessGrant, 'key' | 'prefix' | 'start' | 'end'> {
  /** Default: the caller. Naming a user needs the role `root`. */
  readonly user?: string;
  /** The right in question. */
  readonly right: 'read' | 'write' | AccessVerb;
}

/** The result of `explain`. */
export interface AccessExplanation {
  /** Whether the user has the right while access control is on. */
  readonly isAllowed: boolean;
  /** One sentence that names the deciding role or the missing right. */
  readonly reason: string;
  /** The roles that give the right. Empty if it is denied. */
  readonly roles: readonly string[];
  /** The first 100 grants that give the right, each with its role. Empty if it is denied. */
  readonly grants: readonly (AccessGrant & { readonly role: string })[];
}

/** A caller that is no user, so that access control refuses it. */
export interface AccessUnknownCaller {
  /** An identity URI, or `anonymous`. */
  readonly principal: string;
  /** The user that it needs; `undefined` for a node's certificate, which no user can stand for. */
  readonly user: string | undefined;
  /** The time since its last request; 0 while it has an open stream. */
  readonly idleMs: number;
}

/** The result of `whoami`. */
export interface AccessIdentity {
  /** Whether access control is on. */
  readonly isEnabled: boolean;
  /** The owner of this client's sessions and leases: an identity URI, or `anonymous`. */
  readonly principal: string;
  /** The user that the client acts as; `undefined` with a node's certificate. */
  readonly user: string | undefined;
  /** Whether that user is in the table. */
  readonly exists: boolean;
  /** The names of its roles. */
  readonly roles: readonly string[];
  /** The id of the client's token; `undefined` without one. */
  readonly tokenId: string | undefined;
  /** When that token expires, in Unix milliseconds; `undefined` if it never does. */
  readonly expiresMs: number | undefined;
}

/**
 * Manages users, roles and tokens. While access control is on, every method except `login`, `logout`, `whoami`
 * and `explain` needs the role `root`, and fails with DENIED otherwise. While it is off, any client may prepare
 * the table. All methods need format level 8, and fail with INVALID_ARGUMENT for a user, role or token that
 * does not exist, with TOO_LARGE at a limit of the table, and otherwise as `put` or `get` does.
 */
export interface Access {
  /**
   * Turns access control on. The caller must be a root user already, or the call fails with DENIED.
   *
   * @example
   * ```ts
   * import { connect } from 'kvorum';
   *
   * await kv.access.putUser({ name: 'admin', roles: ['root'] });
   * const { token } = await kv.access.createToken('admin');
   * await using admin = await connect({ token });
   * await admin.access.enable();
   * ```
   */
  enable(options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Turns access control off. Users, roles and tokens stay.
   *
   * @example
   * ```ts
   * await kv.access.disable();
   * ```
   */
  disable(options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Creates a user, or replaces its roles and limits. Its tokens stay, and so does its password unless
   * `password` is given. The cluster holds at most 10,000 users.
   *
   * @example
   * ```ts
   * await kv.access.putUser({ name: 'checkout', roles: ['orders'] });
   * ```
   */
  putUser(
    user: AccessUserDefinition & { readonly password?: string | undefined },
    options?: AccessChangeOptions,
  ): Promise<AccessVersion>;

  /**
   * Removes a user and its tokens. While access control is on, the last root user cannot be removed.
   *
   * @example
   * ```ts
   * await kv.access.removeUser('checkout');
   * ```
   */
  removeUser(name: string, options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Sets a password of 1 to 1,024 bytes, or removes it with `null`. Either ends the user's earlier logins. Only
   * a hash of the password is sent.
   *
   * @example
   * ```ts
   * await kv.access.setPassword('ada', 'correct horse battery staple');
   * ```
   */
  setPassword(name: string, password: string | null, options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Lists all users, sorted by name.
   *
   * @example
   * ```ts
   * for (const { name, roles } of await kv.access.users()) console.log(name, roles);
   * ```
   */
  users(options?: CallOptions): Promise<readonly AccessUser[]>;

  /**
   * Creates or replaces a role. Watches that lose their right end with DENIED. The cluster holds at most 1,000
   * roles.
   *
   * @example
   * ```ts
   * await kv.access.putRole({ name: 'orders', grants: [{ prefix: 'orders/', read: true, write: true }] });
   * ```
   */
  putRole(role: AccessRoleDefinition, options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Removes a role, and takes it from every user that has it.
   *
   * @example
   * ```ts
   * await kv.access.removeRole('orders');
   * ```
   */
  removeRole(name: string, options?: AccessChangeOptions): Promise<AccessVersion>;

  /**
   * Lists all roles except `root`, sorted by name.
   *
   * @example
   * ```ts
   * for (const { name, grants } of await kv.access.roles()) console.log(name, grants.length);
   * ```
   */
  roles(options?: CallOptions): Promise<readonly AccessRole[]>;

  /**
   * Creates a token for a user. The cluster stores only its hash, and at most 100,000 tokens. Backups hold none.
   *
   * @example
   * ```ts
   * const { token } = await kv.access.createToken('checkout', { ttlMs: 86_400_000, note: 'staging' });
   * ```
   */
  createToken(user: string, options?: CreateTokenOptions): Promise<NewToken>;

  /**
   * Revokes a token by its id, and closes the connections that use it.
   *
   * @example
   * ```ts
   * const { id } = await kv.access.createToken('checkout');
   * await kv.access.revokeToken(id);
   * ```
   */
  revokeToken(id: string, options?: RevokeTokenOptions): Promise<void>;

  /**
   * Lists tokens, sorted by id. An expired token is listed until its user gets a new one.
   *
   * @example
   * ```ts
   * for (const { id, note } of await kv.access.tokens({ user: 'checkout' })) console.log(id, note);
   * ```
   */
  tokens(options?: ListTokensOptions): Promise<readonly AccessToken[]>;

  /**
   * Exchanges a password for a token that is valid for one hour. This client keeps its own identity. A client
   * without credentials must be `lazy`, because `connect` otherwise needs a user. An unknown user and a wrong
   * password fail with the same DENIED; repeated failures are delayed, or fail with OVERLOADED.
   *
   * @example
   * ```ts
   * import { connect } from 'kvorum';
   *
   * await using guest = await connect({ lazy: true });
   * const { token } = await guest.access.login('ada', 'correct horse battery staple');
   * await using ada = await connect({ token });
   * ```
   */
  login(user: string, password: string, options?: CallOptions): Promise<NewToken>;

  /**
   * Ends one of the caller's own logins, given the id of its token.
   *
   * @example
   * ```ts
   * const { id } = await kv.access.login('ada', 'correct horse battery staple');
   * await kv.access.logout(id);
   * ```
   */
  logout(id: string, options?: CallOptions): Promise<void>;

  /**
   * Reports whether a user has a right, and which grants decide that. It also works while access control is off.
   *
   * @example
   * ```ts
   * const { isAllowed, reason } = await kv.access.explain({ user: 'checkout', right: 'write', key: 'orders/17' });
   * ```
   */
  explain(question: AccessQuestion, options?: CallOptions): Promise<AccessExplanation>;

  /**
   * Reports who the cluster takes this client to be.
   *
   * @example
   * ```ts
   * const { user, roles } = await kv.access.whoami();
   * ```
   */
  whoami(options?: CallOptions): Promise<AccessIdentity>;

  /**
   * Lists the 1,000 most recent callers of one node that are no user, also while access control is off. A node
   * forgets its callers when it restarts or installs a snapshot. To choose the node, connect to it alone with
   * `endpointsOnly`. `kvorum access check` asks every member.
   *
   * @example
   * ```ts
   * for (const { principal, idleMs } of await kv.access.unknownCallers()) console.log(principal, idleMs);
   * ```
   */
  unknownCallers(options?: CallOptions): Promise<readonly AccessUnknownCaller[]>;

  /**
   * Reads all users and roles at one version.
   *
   * @example
   * ```ts
   * const { version, users, roles } = await kv.access.table();
   * ```
   */
  table(options?: CallOptions): Promise<AccessTable>;

  /**
   * Replaces all users and roles in one atomic step. Users that stay keep their passwords and tokens, and the
   * switch does not change. Fails with CONFLICT if the table is not at `ifVersion` or changes during the call,
   * and with TOO_LARGE if the users and roles that differ exceed 2 MiB.
   *
   * @example
   * ```ts
   * const { version, users, roles } = await kv.access.table();
   * await kv.access.replace({ users: [...users, { name: 'prometheus' }], roles }, { ifVersion: version });
   * ```
   */
  replace(definitions: AccessDefinitions, options?: AccessChangeOptions): Promise<AccessVersion>;
}
