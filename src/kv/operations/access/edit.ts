// The rules for changing the access table. One edit holds the changes of one command, which take effect
// together or not at all. Every change that may take a right away must increment `accessRevision`. Otherwise
// a write that was authorized before the change could be applied after the change.

import { assertNever } from '../../../base/assert.js';
import type { Hash64 } from '../../../base/hash.js';
import {
  accessLimits,
  isExpired,
  rootRole,
  type AccessChange,
  type AccessRejection,
  type Grant,
  type LoginExtension,
  type Role,
  type Token,
  type User,
} from '../../access/model.js';
import { userLoginsMax } from '../../tables/token-limits.js';
import type { AccessTable } from '../../tables/access.js';

type EditResult = AccessRejection | undefined;

export class AccessEdit {
  private readonly table: AccessTable;
  /** The user that sent the command. */
  private readonly callerName: string | undefined;
  private readonly wallTimeMs: number;
  private readonly countsPasswordAsRight: boolean;
  private isEnabled: boolean;
  private changesDefinitions = false;
  private revokesRights = false;

  constructor(table: AccessTable, callerName: string | undefined, wallTimeMs: number, countsPasswordAsRight = false) {
    this.table = table;
    this.countsPasswordAsRight = countsPasswordAsRight;
    this.callerName = callerName;
    this.wallTimeMs = wallTimeMs;
    this.isEnabled = table.state.isEnabled;
  }

  /** After a rejection, the table must be rolled back. */
  apply(change: AccessChange): EditResult {
    switch (change.kind) {
      case 'enable':
        return this.enable();
      case 'disable':
        this.changesDefinitions ||= this.isEnabled;
        this.isEnabled = false;
        return undefined;
      case 'putUser':
        return this.putUser(change);
      case 'removeUser':
        return this.removeUser(change.name);
      case 'setPassword':
        return this.setPassword(change);
      case 'putRole':
        return this.putRole(change);
      case 'removeRole':
        return this.removeRole(change.name);
      case 'createToken':
        return this.addToken(change.token);
      case 'revokeToken':
        return this.table.tokens.has(change.id) ? this.revoke([change]) : 'unknownToken';
      case 'logout': {
        const token = this.table.tokens.get(change.id);
        return token?.isLogin === true && token.user === this.callerName ? this.revoke([token]) : 'unknownToken';
      }
      case 'extendLogin':
        return this.extendLogin(change);
      default:
        return assertNever(change);
    }
  }

  /** Checks the table as a whole, and commits the changes unless it returns a rejection. */
  finish(effects: Hash64): EditResult {
    const { table, isEnabled, changesDefinitions, revokesRights } = this;
    if (changesDefinitions) {
      if (table.definitionBytes > accessLimits.tableBytesMax) return 'tableFull';
      if (isEnabled && ![...table.users.values()].some(isRoot)) return 'lastRoot';
    }
    if (changesDefinitions || revokesRights) {
      const version = table.state.version + (changesDefinitions ? 1 : 0);
      const accessRevision = table.state.accessRevision + (revokesRights ? 1 : 0);
      table.put({ kind: 'state', state: { isEnabled, version, accessRevision } });
    }
    table.commit(effects);
    return undefined;
  }

  /** Adds a token, and makes space for it by removing expired tokens and the user's oldest login. */
  addToken(token: Token, hasFleetLogins = false): EditResult {
    const { table } = this;
    if (!table.users.has(token.user)) return 'unknownUser';
    if (table.tokens.has(token.id)) return 'tokenExists';
    // The expired logins of other users must not lower this user's limit.
    const isAtLowLimit = hasFleetLogins && table.countTokens(token.user) >= accessLimits.userLoginsMax;
    const isFull = table.tokens.size >= accessLimits.tokensMax / (isAtLowLimit ? 2 : 1);
    // A token counts as expired only if both the new token's creation time and the entry's time say so. A
    // single clock that runs ahead therefore removes no valid token.
    const nowMs = Math.min(token.createdMs, this.wallTimeMs);
    const candidates = isFull ? [...table.tokens.values()] : table.listTokens(token.user);
    for (const other of candidates) if (isExpired(other, nowMs)) table.remove('token', other.id);
    if (token.isLogin) {
      const logins = this.listLogins(token.user).filter(({ isSliding }) => isSliding === token.isSliding);
      const loginsMax = userLoginsMax(hasFleetLogins || token.isSliding === true, table.tokens.size);
      if (logins.length >= loginsMax) this.revoke([logins.reduce(olderToken)]);
    }
    if (table.tokens.size >= accessLimits.tokensMax) return 'tooManyTokens';
    table.put({ kind: 'token', token });
    return undefined;
  }

  /**
   * The token may have expired since it was used, if the cluster was unavailable in between. A node whose clock
   * runs ahead cannot extend it by much more than its lifetime.
   */
  private extendLogin({ id, expiresMs: wantedMs }: LoginExtension): undefined {
    const token = this.table.tokens.get(id);
    const expiresMs = Math.min(wantedMs, this.wallTimeMs + 2 * accessLimits.loginTtlMs);
    if (token?.isSliding === true && expiresMs > token.expiresMs)
      this.table.put({ kind: 'token', token: { ...token, expiresMs } });
    return undefined;
  }

  /** The sender must be root already, so that enabling cannot lock everyone out. */
  private enable(): EditResult {
    if (this.isEnabled) return undefined;
    if (!isRoot(this.table.users.get(this.callerName ?? ''))) return 'senderNotRoot';
    this.isEnabled = true;
    this.changesDefinitions = true;
    this.revokesRights = true;
    return undefined;
  }

  private putUser({ name, roles, limits }: Omit<User, 'passwordHash'>): EditResult {
    const { table } = this;
    const before = table.users.get(name);
    if (before === undefined && table.users.size >= accessLimits.usersMax) return 'tooManyUsers';
    if (roles.some((role) => role !== rootRole && !table.roles.has(role))) return 'unknownRole';
    const kept = new Set(roles);
    this.revokesRights ||= before?.roles.some((role) => !kept.has(role)) === true;
    this.changesDefinitions = true;
    table.put({ kind: 'user', user: { name, roles, limits, passwordHash: before?.passwordHash } });
    return undefined;
  }

  private removeUser(name: string): EditResult {
    if (!this.table.users.has(name)) return 'unknownUser';
    this.table.remove('user', name);
    this.changesDefinitions = true;
    this.revokesRights = true;
    return this.revoke(this.table.listTokens(name));
  }

  private setPassword({ name, passwordHash }: Pick<User, 'name' | 'passwordHash'>): EditResult {
    const user = this.table.users.get(name);
    if (user === undefined) return 'unknownUser';
    this.revokesRights ||= this.countsPasswordAsRight && passwordHash === undefined;
    this.table.put({ kind: 'user', user: { ...user, passwordHash } });
    this.changesDefinitions = true;
    return this.revoke(this.listLogins(name));
  }

  private putRole({ name, grants, verbs }: Role): EditResult {
    const { table } = this;
    const before = table.roles.get(name);
    if (before === undefined && table.roles.size >= accessLimits.rolesMax) return 'tooManyRoles';
    const role = { name, grants, verbs };
    this.revokesRights ||= before !== undefined && !isRightsSuperset(before, role);
    this.changesDefinitions = true;
    table.put({ kind: 'role', role });
    return undefined;
  }

  private removeRole(name: string): EditResult {
    const { table } = this;
    if (!table.roles.has(name)) return 'unknownRole';
    table.remove('role', name);
    for (const user of [...table.users.values()].filter(({ roles }) => roles.includes(name))) {
      table.put({ kind: 'user', user: { ...user, roles: user.roles.filter((role) => role !== name) } });
      this.revokesRights = true;
    }
    this.changesDefinitions = true;
    return undefined;
  }

  private revoke(tokens: readonly Pick<Token, 'id'>[]): undefined {
    for (const { id } of tokens) this.table.remove('token', id);
    this.revokesRights ||= tokens.length > 0;
    return undefined;
  }

  private listLogins(user: string): Token[] {
    return this.table.listTokens(user).filter(({ isLogin }) => isLogin);
  }
}

function isRoot(user: User | undefined): boolean {
  return user?.roles.includes(rootRole) === true;
}

/**
 * Sliding logins are as old as their last extension. The id breaks ties, so the choice does not depend on the
 * order of the tokens.
 */
function olderToken(a: Token, b: Token): Token {
  const field = a.isSliding === true ? 'expiresMs' : 'createdMs';
  if (a[field] !== b[field]) return a[field] < b[field] ? a : b;
  return a.id < b.id ? a : b;
}

/** Whether `after` repeats every grant and verb of `before`. A false negative only costs a reauthorization. */
function isRightsSuperset(before: Role, after: Role): boolean {
  const isKept = (old: Grant): boolean =>
    after.grants.some(
      ({ form, start, end, read, write }) =>
        form === old.form && start === old.start && end === old.end && read >= old.read && write >= old.write,
    );
  return before.grants.every(isKept) && before.verbs.every((verb) => after.verbs.includes(verb));
}
