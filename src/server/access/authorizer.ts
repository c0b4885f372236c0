// Access control: authorizes requests against the access table (users, roles and tokens) as this node has
// applied it, and reports decisions to the `AccessObserver`. The authorizer is synchronous and does not know
// whether that table is current (see freshness-guard.ts).

import type { ClientKind, Clock } from '../../base/env.js';
import { principalToUserName, type AccessView } from '../../kv/access/model.js';
import type { PermissionsCache } from '../../kv/access/permissions.js';
import type { Authorization, ClientCommand, CommandResult } from '../../kv/commands.js';
import { coversKeys } from '../../kv/operations/lease-access.js';
import type { Lease } from '../../kv/tables/leases.js';
import { isOwner, isSharedOwner, mayUseOwned } from '../../kv/tables/owner.js';
import { anonymousPrincipal, type Caller, type Principal } from '../api/caller.js';
import { badTokenDenial, hasValidToken, findMissingRight, unknownUserDenial, type Denial } from './denials.js';
import type { Rights } from './rights.js';

/** Who made a request. */
export type Requester = Pick<Caller, 'principal' | 'address'>;

/** One decision. It holds no value, password or token secret. */
export interface AccessDecision extends Requester {
  /** The user that the principal acts as, whether it exists or not. For a login, the user that it names. */
  readonly user: string | undefined;
  readonly rights: Rights;
  /**
   * `allowed`: the request was passed on. `denied`: it was refused, or an open stream was ended. `applied`
   * follows `allowed` on the leader when the state machine has run a write.
   */
  readonly outcome: 'allowed' | 'denied' | 'applied';
  /** For `denied`. */
  readonly denial?: Denial;
  /** For `applied`. */
  readonly result?: Pick<CommandResult, 'code' | 'revision'>;
  /** For an applied access change: the kind of each change, and the user, role or token id that it names. */
  readonly changes?: readonly { readonly kind: string; readonly name: string | undefined }[];
}

/**
 * Receives every decision while access control is on, and logins, bad tokens and applied access changes at all
 * times. It runs inside the node, so it must be fast and must neither throw nor call the node.
 */
export interface AccessObserver {
  (decision: AccessDecision): void;
  /** The observer needs no decisions with the outcome `allowed`, which saves work on every request. */
  readonly skipsAllowedDecisions?: boolean;
  /**
   * The observer needs no decisions with the outcome `applied`, except for access changes and for writes with
   * the code `DENIED`.
   */
  readonly skipsAppliedWrites?: boolean;
}

export interface AuthorizerOptions {
  readonly table: AccessView & { readonly permissions: PermissionsCache };
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly observer: AccessObserver | undefined;
}

export class Authorizer {
  readonly table: AuthorizerOptions['table'];
  readonly observer: AccessObserver | undefined;
  private readonly wallMs: () => number;
  /** The two results of `authorizationFor` for the current access revision, cached so that all writes share them. */
  private cachedAuthorizations: readonly [user: Authorization, root: Authorization] | undefined;

  constructor({ table, clock, observer }: AuthorizerOptions) {
    this.table = table;
    this.observer = observer;
    this.wallMs = () => clock.wallMs();
  }

  /** Whether requests of this principal need a check. A token is checked even while access control is off. */
  isEnforcedFor(principal: Principal): boolean {
    return this.table.state.isEnabled || principal.tokenId !== undefined;
  }

  hasValidToken(principal: Principal): boolean {
    return hasValidToken(this.table, principal, this.wallMs);
  }

  /** While access control is off, every caller counts as a user. */
  classifyClient(principal: Principal): ClientKind {
    const { state, permissions } = this.table;
    if (!state.isEnabled) return 'user';
    if (!this.hasValidToken(principal) || permissions.forPrincipal(principal.name) === undefined) return 'none';
    return principal.name === anonymousPrincipal.name ? 'anonymous' : 'user';
  }

  findDenial(principal: Principal, rights: Rights): Denial | undefined {
    if (!this.hasValidToken(principal)) return badTokenDenial;
    if (!this.table.state.isEnabled || rights.privilege === 'anyone') return undefined;
    const permissions = this.table.permissions.forPrincipal(principal.name);
    return permissions === undefined
      ? unknownUserDenial(principal)
      : findMissingRight(permissions, rights, this.wallMs);
  }

  /**
   * The stamp that a just-authorized write carries into the log: the access revision at which it was
   * authorized, and whether its user is root. `undefined` while access control is off.
   */
  authorizationFor(principal: Principal): Authorization | undefined {
    const { isEnabled, accessRevision } = this.table.state;
    if (!isEnabled) return undefined;
    if (this.cachedAuthorizations?.[0].accessRevision !== accessRevision) {
      this.cachedAuthorizations = [
        { accessRevision, isRoot: false },
        { accessRevision, isRoot: true },
      ];
    }
    return this.cachedAuthorizations[this.table.permissions.forPrincipal(principal.name)?.isRoot === true ? 1 : 0];
  }

  /**
   * Whether the principal may see a lease or its keys. This is the read-side counterpart of the rules in
   * kv/operations/lease-access.ts.
   */
  maySeeLease(principal: Principal, { owner, keys, holdsTtlKeys }: Lease, what: 'lease' | 'keys'): boolean {
    const name = principal === anonymousPrincipal ? undefined : principal.name;
    if (!this.table.state.isEnabled) return mayUseOwned(owner, name);
    const permissions = this.table.permissions.forPrincipal(name);
    if (isSharedOwner(owner))
      return coversKeys(permissions?.read, keys) || (what === 'lease' && coversKeys(permissions?.write, keys));
    if (holdsTtlKeys && what === 'keys' && !coversKeys(permissions?.read, keys)) return false;
    return isOwner(owner, name) || permissions?.isRoot === true;
  }

  reportDecision(requester: Requester, rights: Rights, denial: Denial | undefined): void {
    if (this.observer === undefined) return;
    if (denial !== undefined) this.observer({ ...describeRequester(requester), rights, outcome: 'denied', denial });
    else if (this.table.state.isEnabled && this.observer.skipsAllowedDecisions !== true)
      this.observer({ ...describeRequester(requester), rights, outcome: 'allowed' });
  }

  reportApplied(requester: Requester, rights: Rights, { operation }: ClientCommand, result: CommandResult): void {
    const decision = { ...describeRequester(requester), rights, outcome: 'applied', result } as const;
    // Extensions of logins are routine, so they are reported like ordinary writes.
    if (operation.kind !== 'changeAccess' || operation.changes.every(({ kind }) => kind === 'extendLogin'))
      return this.observer?.(decision);
    const changes = operation.changes.map((change) => {
      const subject = change.kind === 'createToken' ? change.token : change;
      const name = 'name' in subject ? subject.name : 'id' in subject ? subject.id : undefined;
      return { kind: change.kind, name };
    });
    this.observer?.({ ...decision, changes });
  }
}

function describeRequester({ principal, address }: Requester): Pick<AccessDecision, 'principal' | 'address' | 'user'> {
  return { principal, address, user: principalToUserName(principal.name) };
}
