// The access control API that the HTTP and etcd adapters call. It stays valid when the node replaces its
// replica, and responds with `UNAVAILABLE` while there is none. A login is an ordinary request (`login`),
// because it needs the leader.

import type { ClientKind, Clock } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { principalToUserName, type LoginExtension } from '../../kv/access/model.js';
import type { UserPermissions } from '../../kv/access/permissions.js';
import type { AccessControlMarker } from '../../storage/data-dir/access-marker.js';
import type { Principal } from '../api/caller.js';
import { notRunningMessage } from '../api/dispatcher.js';
import type { ErrorBoundary } from '../error-boundary.js';
import type { Requester } from './authorizer.js';
import type { AccessGate } from './gate.js';
import type { Rights } from './rights.js';
import type { AuthenticateCallback } from './tokens.js';
import { UserRateLimiter, UserCountLimiter } from './user-limits.js';

/** Callbacks run inside the node, possibly before the call returns. They must not throw. */
export class AccessService {
  readonly connectionLimiter: UserCountLimiter;
  readonly rateLimiter: UserRateLimiter;
  /** Set by the gateway, which replicates the extensions that logins in use need. */
  extendLogins: ((extensions: readonly LoginExtension[]) => void) | undefined;
  private readonly currentGate: () => AccessGate | undefined;
  private readonly accessMarker: AccessControlMarker;
  private readonly runGuarded: ErrorBoundary;

  constructor(
    currentGate: () => AccessGate | undefined,
    accessMarker: AccessControlMarker,
    runGuarded: ErrorBoundary,
    clock: Clock,
  ) {
    this.currentGate = currentGate;
    this.accessMarker = accessMarker;
    this.runGuarded = runGuarded;
    const table = () => currentGate()?.authorizer.table;
    this.connectionLimiter = new UserCountLimiter('connections', table);
    this.rateLimiter = new UserRateLimiter(table, clock);
  }

  /** As this node knows it. Without a replica, it is `undefined` unless access control was on before. */
  get isEnabled(): boolean | undefined {
    return this.currentGate()?.isEnabled ?? (this.accessMarker.isSet ? true : undefined);
  }

  /** See `UserCountLimiter.highestUsage`. */
  get highestStreamUsage(): AccessGate['highestStreamUsage'] {
    return this.currentGate()?.highestStreamUsage;
  }

  /** As this node knows them; `undefined` without a replica, and for a principal that is not a user. */
  permissionsOf({ name }: Principal): UserPermissions | undefined {
    return this.currentGate()?.authorizer.table.permissions.forPrincipal(name);
  }

  /** Without a replica, every caller counts as a user. */
  classifyClient(principal: Principal): ClientKind {
    return this.currentGate()?.authorizer.classifyClient(principal) ?? 'user';
  }

  /** `address` is the client's, and empty for this machine. */
  authenticate(token: string, address: string, done: AuthenticateCallback): void {
    const gate = this.currentGate();
    if (gate === undefined) return done(new KvorumError('UNAVAILABLE', notRunningMessage));
    const onResult: AuthenticateCallback = (result) => {
      if (!(result instanceof KvorumError)) gate.loginActivity.recordUse(result.tokenId);
      done(result);
    };
    this.runGuarded(() => gate.tokens.authenticate(token, address, onResult));
  }

  /** See `AccessGate.authorize`. */
  authorize(requester: Requester, rights: Rights, done: (error: KvorumError | undefined) => void): void {
    const gate = this.currentGate();
    if (gate === undefined) done(new KvorumError('UNAVAILABLE', notRunningMessage));
    else this.runGuarded(() => gate.authorize(requester, rights, done));
  }

  /** Reports to the observer that this node has created the principal's token to recover from a lock-out. */
  reportLockoutRecovery(principal: Principal): void {
    this.currentGate()?.authorizer.observer?.({
      principal,
      address: '',
      user: principalToUserName(principal.name),
      rights: { operation: 'recoverAccess', privilege: 'root', keys: [] },
      outcome: 'applied',
      changes: [{ kind: 'recoverAccess', name: principal.tokenId }],
    });
  }

  /** See `LoginActivity.markInUse`. */
  keepLoginAlive({ tokenId }: Principal): () => void {
    return this.currentGate()?.loginActivity.markInUse(tokenId) ?? (() => undefined);
  }

  /**
   * See `TokenAuthenticator.watchToken`. The registration ends with the replica, as do the holder's connections and streams.
   */
  watchToken(principal: Principal, ended: () => void): () => void {
    return this.currentGate()?.tokens.watchToken(principal, ended) ?? (() => undefined);
  }
}
