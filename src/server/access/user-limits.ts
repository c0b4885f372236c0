// Enforces the limits of a user on one node while access control is on. Rates are charged where a request
// enters the cluster, so the leader does not charge a relayed write again.

import type { Clock, Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { principalToUserName, type User, type UserLimits } from '../../kv/access/model.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import type { Principal } from '../api/caller.js';
import type { RequestFrame } from '../api/dispatcher.js';
import type { AuthorizerOptions } from './authorizer.js';

type RateLimitedFrame = RequestFrame | { readonly kind: 'openStream' };

/** The node's access table; `undefined` without a replica. */
type AccessTableGetter = () => AuthorizerOptions['table'] | undefined;

/** Counts the connections or streams of each user, also while access control is off, because they outlast `enable`. */
export class UserCountLimiter {
  private readonly limitName: 'connections' | 'streams';
  private readonly table: AccessTableGetter;
  /**
   * The count per user name. Zero counts are deleted, so the node's own connection and stream limits bound
   * the size of the map.
   */
  private readonly countsByUser = new Map<string | undefined, number>();

  constructor(limitName: 'connections' | 'streams', table: AccessTableGetter) {
    this.limitName = limitName;
    this.table = table;
  }

  /** The user that has the largest share of its limit in use, if any user has a limit. */
  highestUsage(): { readonly user: string; readonly used: number; readonly limit: number } | undefined {
    const table = this.table();
    if (table?.state.isEnabled !== true) return undefined;
    let highest: ReturnType<UserCountLimiter['highestUsage']>;
    for (const [user, used] of this.countsByUser) {
      const limit = user === undefined ? undefined : table.users.get(user)?.limits[this.limitName];
      if (user === undefined || limit === undefined) continue;
      if (highest === undefined || used / limit > highest.used / highest.limit) highest = { user, used, limit };
    }
    return highest;
  }

  /** Returns the function that frees the slot, which may be called repeatedly, or `OVERLOADED`. */
  acquireSlot(principal: Principal): (() => void) | KvorumError {
    const { countsByUser, limitName } = this;
    const name = principalToUserName(principal.name);
    const count = countsByUser.get(name) ?? 0;
    const user = findLimitedUser(this.table, principal);
    if (user !== undefined && count >= (user.limits[limitName] ?? Infinity))
      return limitError(user, limitName, 'close some');
    countsByUser.set(name, count + 1);
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      const left = (countsByUser.get(name) ?? 0) - 1;
      if (left > 0) countsByUser.set(name, left);
      else countsByUser.delete(name);
    };
  }
}

/** Two token buckets that each hold one second's allowance. A bucket without a limit is infinite. */
interface RateBuckets {
  availableRequests: number;
  /** May be negative: a write that is larger than the limit passes, and delays the next ones. */
  availableBytes: number;
  refilledAtMs: Millis;
}

export class UserRateLimiter {
  private readonly table: AccessTableGetter;
  private readonly clock: Clock;
  /** Stored users are immutable, so an entry ends when its user is changed or removed. */
  private readonly bucketsByUser = new WeakMap<User, RateBuckets>();

  constructor(table: AccessTableGetter, clock: Clock) {
    this.table = table;
    this.clock = clock;
  }

  /** Charges a request or a new stream to its user. At a limit, it charges nothing and returns `OVERLOADED`. */
  charge(principal: Principal, frame: RateLimitedFrame): KvorumError | undefined {
    const user = findLimitedUser(this.table, principal);
    const buckets = user && this.bucketsFor(user);
    if (user === undefined || buckets === undefined || isRateLimitExempt(frame)) return undefined;
    const error = rateLimitError(user, buckets, frame.kind === 'write');
    if (error !== undefined) return error;
    buckets.availableRequests--;
    if (frame.kind === 'write') buckets.availableBytes -= frame.command.length;
    return undefined;
  }

  /** The error that `charge` would return now. */
  checkWithoutCharging(principal: Principal, isWrite: boolean): KvorumError | undefined {
    const user = findLimitedUser(this.table, principal);
    const buckets = user && this.bucketsFor(user);
    return user && buckets && rateLimitError(user, buckets, isWrite);
  }

  limitsRequests(principal: Principal): boolean {
    return findLimitedUser(this.table, principal)?.limits.requestsPerSecond !== undefined;
  }

  private bucketsFor(user: User): RateBuckets | undefined {
    const { requestsPerSecond: availableRequests = Infinity, writeBytesPerSecond: availableBytes = Infinity } =
      user.limits;
    if (availableRequests === Infinity && availableBytes === Infinity) return undefined;
    const nowMs = this.clock.nowMs();
    let buckets = this.bucketsByUser.get(user);
    if (buckets === undefined)
      this.bucketsByUser.set(user, (buckets = { availableRequests, availableBytes, refilledAtMs: nowMs }));
    const seconds = (nowMs - buckets.refilledAtMs) / 1_000;
    if (seconds <= 0) return buckets;
    buckets.availableRequests = Math.min(availableRequests, buckets.availableRequests + seconds * availableRequests);
    buckets.availableBytes = Math.min(availableBytes, buckets.availableBytes + seconds * availableBytes);
    buckets.refilledAtMs = nowMs;
    return buckets;
  }
}

function findLimitedUser(source: AccessTableGetter, { name }: Principal): User | undefined {
  const table = source();
  return table?.state.isEnabled === true ? table.permissions.forPrincipal(name)?.user : undefined;
}

function rateLimitError(
  user: User,
  { availableRequests, availableBytes }: RateBuckets,
  isWrite: boolean,
): KvorumError | undefined {
  if (availableRequests < 1) return limitError(user, 'requestsPerSecond', 'slow down');
  return isWrite && availableBytes <= 0 ? limitError(user, 'writeBytesPerSecond', 'slow down') : undefined;
}

/**
 * Whether the request is exempt from rate limits. A user at its limit must still be able to renew its leases
 * and close its sessions.
 */
function isRateLimitExempt(frame: RateLimitedFrame): boolean {
  // Logins and joins have their own limits, and must not depend on what `anonymous` has used.
  if (frame.kind === 'login' || frame.kind === 'join') return true;
  // An operator must be able to see who is at a limit.
  if (frame.kind === 'inspect') return frame.subject === 'usage';
  // A client that has missed a renewal reads the time left of that lease.
  if (frame.kind !== 'write') return frame.kind === 'leases' && frame.limit === 1;
  try {
    const { kind } = decodeClientCommand(frame.command).operation;
    return kind === 'keepLeases' || kind === 'closeSession';
  } catch (error) {
    if (KvorumError.is(error)) return false;
    throw error;
  }
}

function limitError({ name, limits }: User, limit: keyof UserLimits, remedy: string): KvorumError {
  const message = `the limit ${limit} (${limits[limit]}) of the user "${name}" is reached on this node; ${remedy}, or have a root user raise it`;
  return new KvorumError('OVERLOADED', message, { details: { limit } });
}
