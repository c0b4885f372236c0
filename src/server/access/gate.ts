// Access control on one replica. The dispatcher passes every request and stream through the gate, and nothing
// reaches the services in another way. While access control is off, a request costs a few comparisons.

import type { Clock, Millis } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LoginExtension } from '../../kv/access/model.js';
import type { ClientCommand, CommandResult } from '../../kv/commands.js';
import type { Lease } from '../../kv/tables/leases.js';
import type { AccessControlMarker } from '../../storage/data-dir/access-marker.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import type { AccessChecks, AccessQuery, AccessQueryResponse } from '../api/access-checks.js';
import { errorResponse, loggedName, type Caller, type Principal } from '../api/caller.js';
import type { RequestFrame, PendingStreamOpen } from '../api/dispatcher.js';
import type { StreamSource } from '../api/streams.js';
import { Authorizer, type AuthorizerOptions, type Requester } from './authorizer.js';
import { FreshnessGuard, staleAccessTableMessage, type FreshnessGuardOptions } from './freshness-guard.js';
import { GuardedStreams } from './guarded-streams.js';
import { LoginActivity } from './login-activity.js';
import { buildAccessResponse } from './queries.js';
import { RecentCallers } from './recent-callers.js';
import type { Denial } from './denials.js';
import { requiredRights, type Rights } from './rights.js';
import { TokenAuthenticator, type JwtAuthenticator } from './tokens.js';

export interface AccessGateOptions extends AuthorizerOptions, FreshnessGuardOptions {
  readonly clock: Clock;
  /** The cluster name that certificates carry; `undefined` without TLS. */
  readonly certificateClusterName: string | undefined;
  readonly jwtAuthenticator?: JwtAuthenticator | undefined;
  readonly accessMarker: Pick<AccessControlMarker, 'isSet' | 'update'>;
  /** Whether the node is replaying a log that it had lost, so that its table may predate `enable`. */
  mayHaveMissedAccessEnable(): boolean;
  /** Whether the node leads, but may not have applied the access changes of earlier terms yet. */
  isLaggingLeader(): boolean;
  /** Receives the extensions that logins in use need, repeatedly until the table has them. */
  readonly extendLogins?: ((extensions: readonly LoginExtension[]) => void) | undefined;
  /** Passes an allowed request to the services. */
  serve(caller: Caller, frame: RequestFrame, command: ClientCommand | undefined): void;
}

/** The key that clients read to find a leader when they connect. */
const leaderProbeKey = '\0';
/** How often tokens in use are checked for expiry. */
const expiryCheckIntervalMs = 250;

export class AccessGate implements AccessChecks {
  readonly authorizer: Authorizer;
  readonly freshnessGuard: FreshnessGuard;
  readonly tokens: TokenAuthenticator;
  readonly loginActivity: LoginActivity;
  private readonly options: AccessGateOptions;
  private readonly streams: GuardedStreams;
  private readonly recentCallers: RecentCallers;
  /** The access revision by which connections and streams were last reviewed. */
  private reauthorizedRevision: number;
  private lastExpiryCheckMs = -Infinity;
  /** The last tick at which access control was off. */
  private lastAccessDisabledAtMs: Millis;

  constructor(options: AccessGateOptions) {
    this.options = options;
    const authorizer = (this.authorizer = new Authorizer(options));
    const freshnessGuard = (this.freshnessGuard = new FreshnessGuard(options));
    this.loginActivity = new LoginActivity(options.table, () => options.clock.wallMs());
    const { certificateClusterName, jwtAuthenticator, timers } = options;
    this.tokens = new TokenAuthenticator({
      authorizer,
      freshnessGuard,
      certificateClusterName,
      jwtAuthenticator,
      timers,
    });
    const needsFreshTable = (): boolean => this.needsFreshTable;
    const isEnabledStateUnknown = (): boolean => this.isEnabledStateUnknown;
    const closeIfTokenInvalid = (principal: Principal): void => this.closeIfTokenInvalid(principal);
    this.streams = new GuardedStreams({
      authorizer,
      freshnessGuard,
      loginActivity: this.loginActivity,
      needsFreshTable,
      isEnabledStateUnknown,
      closeIfTokenInvalid,
    });
    this.reauthorizedRevision = this.accessRevision;
    this.lastAccessDisabledAtMs = options.clock.nowMs();
    this.recentCallers = new RecentCallers(this.lastAccessDisabledAtMs);
  }

  get accessRevision(): number {
    return this.options.table.state.accessRevision;
  }

  /** Whether access control is on, or must be assumed to be. */
  get isEnabled(): boolean {
    return this.options.table.state.isEnabled || this.isEnabledStateUnknown;
  }

  /** See `UserCountLimiter.highestUsage`. */
  get highestStreamUsage(): ReturnType<GuardedStreams['streamLimiter']['highestUsage']> {
    return this.streams.streamLimiter.highestUsage();
  }

  /** Serves the request or responds with an error. */
  request(caller: Caller, frame: RequestFrame): void {
    // A login and a join need no user.
    if (frame.kind !== 'login' && frame.kind !== 'join') this.recentCallers.record(caller.principal.name);
    if (this.isEnabledStateUnknown || (isClusterMutation(frame) && this.options.isLaggingLeader()))
      this.serveWhenFresh(caller, frame);
    else if (this.needsFreshTable || caller.principal.tokenId !== undefined)
      this.authorizeAndServe(caller, frame, false);
    else this.options.serve(caller, frame, undefined);
  }

  /** Throws as `StreamTopic.open` does. */
  openStream(opening: PendingStreamOpen): StreamSource {
    this.recentCallers.record(opening.caller.principal.name);
    return this.streams.open(opening);
  }

  isAllowed({ principal }: Caller, frame: RequestFrame): boolean {
    const { authorizer } = this;
    if (!authorizer.isEnforcedFor(principal)) return true;
    try {
      return authorizer.findDenial(principal, requiredRights(frame)) === undefined;
    } catch (error) {
      if (KvorumError.is(error)) return false;
      throw error;
    }
  }

  /**
   * Authorizes something that is not a request to the replica, such as reading metrics. `done` gets `DENIED`, with
   * the `reason` of the refusal in its details, `UNAVAILABLE`, or `undefined`. It may be called before this returns.
   */
  authorize(requester: Requester, rights: Rights, done: (error: KvorumError | undefined) => void): void {
    if (rights.privilege !== 'anyone') this.recentCallers.record(requester.principal.name);
    const decide = (): void => {
      if (this.isEnabledStateUnknown) return done(new KvorumError('UNAVAILABLE', staleAccessTableMessage));
      const denial = this.authorizer.findDenial(requester.principal, rights);
      this.authorizer.reportDecision(requester, rights, denial);
      done(denial && new KvorumError('DENIED', denial.message, { details: { reason: denial.reason } }));
    };
    if (!this.isEnabledStateUnknown && this.authorizer.findDenial(requester.principal, rights) === undefined) decide();
    else this.freshnessGuard.awaitFresh(Infinity, 0, decide);
  }

  onWriteApplied(caller: Caller, command: ClientCommand, result: CommandResult): void {
    const { observer } = this.authorizer;
    if (observer === undefined) return;
    const isIgnored =
      command.authorization === undefined || (observer.skipsAppliedWrites === true && result.code !== 'DENIED');
    if (isIgnored && command.operation.kind !== 'changeAccess') return;
    this.authorizer.reportApplied(caller, requiredRights(command), command, result);
  }

  maySeeLease(principal: Principal, lease: Lease, what: 'lease' | 'keys'): boolean {
    return this.authorizer.maySeeLease(principal, lease, what);
  }

  query(frame: AccessQuery, principal: Principal): AccessQueryResponse {
    const { table, clock } = this.options;
    return buildAccessResponse(table, frame, principal, Math.floor(clock.wallMs()), () => {
      for (const name of this.streams.principals()) this.recentCallers.record(name);
      return this.recentCallers.list();
    });
  }

  /** Called after entries were applied, and before any stream is given their changes. */
  onStateAdvanced(): void {
    if (this.accessRevision === this.reauthorizedRevision) return;
    this.reauthorizedRevision = this.accessRevision;
    this.updateAccessMarker();
    // Connections go first: a client that loses its connection resumes its streams with a fresh token.
    this.tokens.reauthorizeAll();
    this.streams.reauthorize(false);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const { table, clock } = this.options;
    const nowMs = clock.nowMs();
    this.recentCallers.tick(nowMs);
    this.freshnessGuard.tick(this.isEnabled);
    this.updateAccessMarker();
    if (!table.state.isEnabled) this.lastAccessDisabledAtMs = nowMs;
    // The first ReadIndex round after `enable` needs time too, so streams get one confirmation window before
    // they are ended.
    const isOverdue = nowMs - this.lastAccessDisabledAtMs > this.freshnessGuard.windowMs;
    if (isOverdue && !this.freshnessGuard.isFresh) this.streams.endStreamsExposingKeys();
    const mayHaveTokens = table.tokens.size > 0 || this.options.jwtAuthenticator !== undefined;
    if (!mayHaveTokens || nowMs - this.lastExpiryCheckMs < expiryCheckIntervalMs) return;
    this.lastExpiryCheckMs = nowMs;
    this.tokens.reauthorizeAll();
    this.streams.reauthorize(true);
    const extensions = this.loginActivity.findDueExtensions();
    if (extensions.length > 0) this.options.extendLogins?.(extensions);
  }

  halt(): void {
    this.freshnessGuard.halt();
  }

  /**
   * Whether the table says that access control is off while the marker on disk says that it was on. The table
   * may then predate `enable`: the node is replaying the log after a restart, a repair or a join. Nothing is
   * served until a ReadIndex round shows that access control was really disabled.
   */
  private get isEnabledStateUnknown(): boolean {
    const { accessMarker, table } = this.options;
    return accessMarker.isSet && !table.state.isEnabled && !this.freshnessGuard.isFresh;
  }

  private updateAccessMarker(): void {
    this.options.accessMarker.update(this.isEnabled, this.options.table.state.isEnabled);
  }

  private get needsFreshTable(): boolean {
    return this.options.table.state.isEnabled || this.options.mayHaveMissedAccessEnable();
  }

  private authorizeAndServe(caller: Caller, frame: RequestFrame, isConfirmed: boolean): void {
    const { authorizer } = this;
    this.loginActivity.recordUse(caller.principal.tokenId);
    let command: ClientCommand | undefined;
    let rights: Rights;
    try {
      command = frame.kind === 'write' ? this.decodeWrite(caller.principal, frame.command) : undefined;
      rights = requiredRights(command ?? frame);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return caller.respond(errorResponse(frame.requestId, error.code, error.message));
    }
    const denial = authorizer.findDenial(caller.principal, rights);
    if (!isConfirmed && (denial !== undefined || this.isTooStaleFor(frame))) {
      this.serveWhenFresh(caller, frame);
    } else if (denial === undefined) {
      authorizer.reportDecision(caller, rights, undefined);
      this.options.serve(caller, frame, command);
    } else if (denial.reason === 'right' && frame.kind === 'get' && frame.key === leaderProbeKey) {
      // A client without the right to the probe key must still be able to connect. The empty key is read
      // instead: it never exists, so the response is "absent".
      this.options.serve(caller, { ...frame, key: '' }, undefined);
    } else {
      this.deny(caller, frame, rights, denial);
    }
  }

  /**
   * Decodes a write together with the stamp that it carries if it is allowed, which saves a copy of each command.
   * The result must be checked against the same table, and dropped if it is refused.
   */
  private decodeWrite(principal: Principal, bytes: Uint8Array): ClientCommand {
    const authorization = this.authorizer.authorizationFor(principal);
    if (authorization === undefined) return decodeClientCommand(bytes);
    return decodeClientCommand(bytes, loggedName(principal), authorization);
  }

  /**
   * Whether the table must be confirmed before this read is served. A linearizable read needs no separate
   * confirmation: it runs its own ReadIndex round, and is authorized again afterwards.
   */
  private isTooStaleFor(frame: RequestFrame): boolean {
    if (!('consistency' in frame)) return false;
    const { kind } = frame.consistency;
    if (kind === 'linearizable' || kind === 'leaderLease') return false;
    return this.needsFreshTable && !this.freshnessGuard.isFresh;
  }

  private serveWhenFresh(caller: Caller, frame: RequestFrame): void {
    // Half of the timeout is left for another node.
    this.freshnessGuard.awaitFresh(frame.timeoutMs / 2, writeSizeBytes(frame), (isConfirmed) => {
      if (caller.isGone || caller.isCancelled(frame.requestId)) {
        return caller.respond(errorResponse(frame.requestId, 'ABORTED', 'the client cancelled the request'));
      }
      // No other node can report this node's status, so the local table decides that request.
      if (isConfirmed || (frame.kind === 'status' && !this.isEnabledStateUnknown))
        return this.authorizeAndServe(caller, frame, true);
      caller.respond(errorResponse(frame.requestId, 'UNAVAILABLE', staleAccessTableMessage));
    });
  }

  private deny(caller: Caller, { requestId }: RequestFrame, rights: Rights, denial: Denial): void {
    this.authorizer.reportDecision(caller, rights, denial);
    this.closeIfTokenInvalid(caller.principal);
    caller.respond(errorResponse(requestId, 'DENIED', denial.message));
  }

  /**
   * Closes the connections that use the principal's token if the token is no longer valid. A client whose
   * token has just expired then retries with a fresh one, instead of failing the request.
   */
  private closeIfTokenInvalid({ tokenId }: Principal): void {
    if (tokenId !== undefined) this.tokens.reauthorize(tokenId);
  }
}

/**
 * Whether the request changes the membership or the format level. Unlike writes, these requests do not record
 * the access revision at which they were authorized, so nothing checks them again when they are applied.
 */
function isClusterMutation({ kind }: RequestFrame): boolean {
  return kind === 'changeMember' || kind === 'raiseFormat';
}

function writeSizeBytes(frame: RequestFrame): number {
  if (frame.kind === 'write') return frame.command.length;
  return frame.kind === 'readTransaction' ? frame.transaction.length : 0;
}
