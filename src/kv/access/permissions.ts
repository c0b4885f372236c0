// Computes what each user may do under access control, from the user's roles, and caches it. The cache never
// affects a result.

import type { KeySpan, PrincipalName } from '../commands.js';
import { IntervalSet, coveredSpans } from './intervals.js';
import {
  accessLimits,
  rootRole,
  principalToUserName,
  type AccessView,
  type Role,
  type User,
  type AdminVerb,
  idempotencyRecordSpan,
} from './model.js';

/** The union of a user's roles. */
export interface UserPermissions {
  readonly user: User;
  readonly isRoot: boolean;
  readonly verbs: ReadonlySet<AdminVerb>;
  readonly read: IntervalSet;
  readonly write: IntervalSet;
}

interface CompiledPermissions extends UserPermissions {
  /** The stored roles that it was compiled from. */
  readonly roles: readonly Role[];
  /** The last version of the access table at which these permissions were known to be current. */
  accessTableVersion: number;
}

/** The cache is emptied when it holds this many intervals. */
const cachedIntervalsMax = 2_000_000;

/** The principal with which a node removes old request records. No certificate or token yields it. */
const requestSweeperPrincipal = 'kvorum://system/requests';
const requestRecordIntervals = new IntervalSet([{ start: 'kvorum/requests/', end: 'kvorum/requests0' }]);
const sweeperPermissions: UserPermissions = {
  user: { name: requestSweeperPrincipal, roles: [], passwordHash: undefined, limits: {} },
  isRoot: false,
  verbs: new Set(),
  read: requestRecordIntervals,
  write: requestRecordIntervals,
};

/**
 * The principal with which a node acts when a caller's credentials cannot: it extends logins, checks the format
 * level, and removes the lock key of a failed call. No certificate or token yields it. It is root because that
 * is recorded in the log, so nodes that do not know this name apply its commands in the same way.
 */
export const gatewayPrincipalName = 'kvorum://system/gateway';
const allKeys = new IntervalSet([{ start: '', end: undefined }]);
const gatewayPermissions: UserPermissions = {
  user: { name: gatewayPrincipalName, roles: [rootRole], passwordHash: undefined, limits: {} },
  isRoot: true,
  verbs: new Set(),
  read: allKeys,
  write: allKeys,
};

export class PermissionsCache {
  private readonly table: AccessView;
  private readonly cache = new Map<PrincipalName | undefined, CompiledPermissions>();
  private cachedIntervalCount = 0;

  constructor(table: AccessView) {
    this.table = table;
  }

  /** `undefined` if the principal is not an existing user. */
  forPrincipal(principal: PrincipalName | undefined): UserPermissions | undefined {
    const { version } = this.table.state;
    const cached = this.cache.get(principal);
    if (cached?.accessTableVersion === version) return cached;
    if (principal === requestSweeperPrincipal) return sweeperPermissions;
    if (principal === gatewayPrincipalName) return gatewayPermissions;
    const user = this.table.users.get(principalToUserName(principal) ?? '');
    // Users and roles are immutable objects, so comparing them by identity shows whether the cached
    // permissions still hold. A change to another user or role then causes no recompilation.
    const isCurrent =
      cached !== undefined &&
      cached.user === user &&
      cached.roles.every((role) => this.table.roles.get(role.name) === role);
    if (isCurrent) {
      cached.accessTableVersion = version;
      return cached;
    }
    if (cached !== undefined) this.cachedIntervalCount -= cached.read.size + cached.write.size;
    this.cache.delete(principal);
    return user === undefined ? undefined : this.addToCache(principal, this.compile(user));
  }

  /** `user` must be in the table. */
  forUser(user: User): UserPermissions {
    // The cache is keyed by principal, and `/user/<name>` is the shortest principal that stands for the user.
    return this.forPrincipal(`/user/${user.name}`) ?? this.compile(user);
  }

  private compile(user: User): CompiledPermissions {
    const roles = user.roles.flatMap((name) => this.table.roles.get(name) ?? []);
    const isRoot = user.roles.includes(rootRole);
    const intervalsOf = (right: 'read' | 'write'): IntervalSet => {
      const granted = (role: Role): KeySpan[] => role.grants.filter((grant) => grant[right]).flatMap(coveredSpans);
      const implicit = right === 'read' ? [idempotencyRecordSpan(user.name)] : [];
      return new IntervalSet(isRoot ? [{ start: '', end: undefined }] : [...implicit, ...roles.flatMap(granted)]);
    };
    const verbs = new Set(roles.flatMap((role) => role.verbs));
    const { version } = this.table.state;
    return {
      user,
      isRoot,
      verbs,
      read: intervalsOf('read'),
      write: intervalsOf('write'),
      roles,
      accessTableVersion: version,
    };
  }

  private addToCache(principal: PrincipalName | undefined, compiled: CompiledPermissions): CompiledPermissions {
    if (this.cachedIntervalCount >= cachedIntervalsMax || this.cache.size >= 2 * accessLimits.usersMax) {
      this.cache.clear();
      this.cachedIntervalCount = 0;
    }
    this.cache.set(principal, compiled);
    this.cachedIntervalCount += compiled.read.size + compiled.write.size;
    return compiled;
  }
}
