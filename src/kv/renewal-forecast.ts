// Predicts the results of committed renewals that wait behind other commands, so that a bulk delete costs nobody a lock.
//
// The forecast is shown the unapplied commands in the order of the log. It predicts a result only if the state machine's
// own checks pass on the current tables, and if no earlier command can change their outcome, whether or not that command
// succeeds. The leader asserts each prediction when it applies the renewal.

import { appendTo } from '../base/collections.js';
import { assertNever } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import {
  kvLimits,
  usesSlot,
  type ClientCommand,
  type ClientOperation,
  type Command,
  type CommandResult,
  type LeaseId,
  type PrincipalName,
  type SessionId,
} from './commands.js';
import { checkAuthorization } from './execute.js';
import type { CommandLevels } from './format-level.js';
import { mayRenew } from './operations/lease-access.js';
import { allSteps, type LeafStep } from './operations/transactions/walk.js';
import type { Tables } from './tables/index.js';
import type { Lease } from './tables/leases.js';
import { findReservePercent } from './tables/session-reserve.js';
import { isValidHeader } from './tables/sessions.js';
import { userLoginsMax } from './tables/token-limits.js';

/** For each lease of a renewal, its deadline afterwards in cluster time, or `undefined` if there is no such lease. */
export type RenewedDeadlines = readonly (number | undefined)[];

/** What the earlier unapplied commands may do to one session. */
interface PendingSession {
  /** The session did not exist when the forecast first saw it. */
  readonly isNew: boolean;
  mayBeClosed: boolean;
  acknowledgedThrough: number;
  /** The session exists until then, because of a predicted renewal. That renewal's sender may use it. */
  certain: { readonly untilMs: number; readonly principal: PrincipalName | undefined } | undefined;
  /** Every sequence that was used, with the prediction for its first command if there is one. */
  readonly predictionBySequence: Map<number, Prediction | undefined>;
}

interface Prediction {
  readonly leaseIds: readonly LeaseId[];
  readonly deadlines: RenewedDeadlines;
}

export class RenewalForecast {
  private readonly tables: Tables;
  private readonly levels: CommandLevels;
  private readonly formatLevel: number;
  /** An earlier command may change the access rules or the format level, so nothing more can be predicted. */
  private mayChangeRules: boolean;
  private commandCount = 0;
  private openingCount = 0;
  private loginCount = 0;
  /** The latest cluster times at which an earlier command expires leases and sessions. */
  private leasesExpireAtMs = -Infinity;
  private sessionsExpireAtMs = -Infinity;
  private readonly grantedIds = new Set<LeaseId>();
  /** The leases that may be revoked, or that may get a key whose name is not known yet. */
  private readonly uncertainIds = new Set<LeaseId>();
  private readonly attachedKeysById = new Map<LeaseId, ByteString[]>();
  private readonly deadlineMsById = new Map<LeaseId, number>();
  private readonly pendingBySession = new Map<SessionId, PendingSession>();
  /** An earlier command names a slot that no session has yet, and may be meant for any session that is about to open. */
  private hasUnknownSlot = false;

  constructor(tables: Tables, levels: CommandLevels, formatLevel: number) {
    this.tables = tables;
    this.levels = levels;
    this.formatLevel = formatLevel;
    // Lower levels have other rules for sessions, principals and logins.
    this.mayChangeRules = formatLevel < Math.max(levels.principal, levels.sessionReserve, levels.fleetLogins);
  }

  /** The outcome of a renewal that has returned `result`, in a partly applied entry or as an earlier copy. */
  describeExecuted(
    { operation, principal }: ClientCommand,
    { code, count }: CommandResult,
  ): RenewedDeadlines | undefined {
    if (operation.kind !== 'keepLeases' || code !== 'OK' || count !== operation.leaseIds.length) return undefined;
    const { tables, levels, formatLevel } = this;
    const leases = operation.leaseIds.map((id) => tables.leases.get(id));
    const areAlive = leases.every(
      (lease) => lease !== undefined && mayRenew(tables, lease, principal, levels, formatLevel),
    );
    return areAlive ? leases.map((lease) => lease?.deadlineMs) : undefined;
  }

  /** Takes the next command that is not completely applied, and returns its outcome if it is a predictable renewal. */
  next(command: Command, clusterTimeMs: number): RenewedDeadlines | undefined {
    if (this.mayChangeRules) return undefined;
    if (command.kind !== 'client') return void this.recordLeaderCommand(command, clusterTimeMs);
    const { operation, session: header, principal } = command;
    const session = this.findPendingSession(command);
    let prediction: Prediction | undefined;
    if (session !== undefined) {
      if (operation.kind === 'keepLeases')
        prediction = this.predict(command, operation.leaseIds, session, clusterTimeMs);
      if (prediction !== undefined) session.certain = { untilMs: clusterTimeMs + kvLimits.sessionTtlMs, principal };
      if (!session.predictionBySequence.has(header.sequence))
        session.predictionBySequence.set(header.sequence, prediction);
      session.acknowledgedThrough = Math.max(session.acknowledgedThrough, header.acknowledgedThrough);
      session.mayBeClosed ||= operation.kind === 'closeSession';
    }
    this.commandCount++;
    if (header.sequence === 1) this.openingCount++;
    this.recordOperation(operation);
    return prediction?.deadlines;
  }

  private predict(
    command: ClientCommand,
    leaseIds: readonly LeaseId[],
    pending: PendingSession,
    nowMs: number,
  ): Prediction | undefined {
    const verdict = this.predictSessionVerdict(command, pending, nowMs);
    if (verdict === undefined || command.guard !== undefined) return undefined;
    const { sequence } = command.session;
    if (pending.predictionBySequence.has(sequence)) {
      // A retry gets the result of its first copy.
      const first = pending.predictionBySequence.get(sequence);
      return first?.leaseIds.join() === leaseIds.join() ? first : undefined;
    }
    const deadlines =
      verdict === 'execute' ? this.predictDeadlines(command, leaseIds, nowMs) : this.describeExecuted(command, verdict);
    return deadlines && { leaseIds, deadlines };
  }

  /** Returns `undefined` if the command may be rejected. */
  private predictSessionVerdict(
    command: ClientCommand,
    pending: PendingSession,
    nowMs: number,
  ): 'execute' | CommandResult | undefined {
    const { sessions, access } = this.tables;
    const { session: header, principal } = command;
    if (!isValidHeader(header) || pending.mayBeClosed || header.sequence <= pending.acknowledgedThrough)
      return undefined;
    if (pending.isNew && this.hasUnknownSlot && pending.predictionBySequence.size > 0) return undefined;
    const reservePercent = findReservePercent(command);
    if (!sessions.hasCapacityAfter(header, this.commandCount, this.openingCount)) return undefined;
    if (
      access.state.isEnabled &&
      checkAuthorization(this.tables, command, reservePercent, this.openingCount) !== 'execute'
    )
      return undefined;
    const stored = sessions.find(header);
    if (stored === undefined && pending.predictionBySequence.size > 0) {
      const { certain } = pending;
      const isOpen =
        certain !== undefined && certain.principal === principal && certain.untilMs > this.sessionsExpireAtMs;
      return isOpen && header.sequence <= kvLimits.sessionWindow ? 'execute' : undefined;
    }
    if (stored !== undefined && Math.max(stored.deadlineMs, pending.certain?.untilMs ?? 0) <= this.sessionsExpireAtMs)
      return undefined;
    const verdict = sessions.checkCommand(header, nowMs, false, principal, reservePercent);
    return verdict === 'execute' || typeof verdict !== 'string' ? verdict : undefined;
  }

  private predictDeadlines(
    { principal }: ClientCommand,
    leaseIds: readonly LeaseId[],
    nowMs: number,
  ): RenewedDeadlines | undefined {
    const leases = leaseIds.map((id) => this.tables.leases.get(id));
    const isCertain = leaseIds.every((id, at) => {
      const lease = leases[at];
      return lease === undefined ? !this.grantedIds.has(id) : this.willRenew(lease, principal);
    });
    if (!isCertain) return undefined;
    return leases.map((lease) => {
      if (lease === undefined) return undefined;
      const deadlineMs = Math.max(lease.deadlineMs, nowMs + lease.ttlMs);
      this.deadlineMsById.set(lease.id, deadlineMs);
      return deadlineMs;
    });
  }

  /** Whether the renewal certainly succeeds. That of a TTL lease is never certain, because other commands can end it early. */
  private willRenew(lease: Lease, principal: PrincipalName | undefined): boolean {
    const { tables, levels, formatLevel } = this;
    if (lease.holdsTtlKeys || this.uncertainIds.has(lease.id)) return false;
    if (Math.max(lease.deadlineMs, this.deadlineMsById.get(lease.id) ?? 0) <= this.leasesExpireAtMs) return false;
    const attached = this.attachedKeysById.get(lease.id);
    const variants = attached === undefined ? [lease] : [lease, { ...lease, keys: new Set(attached) }];
    return variants.every((each) => mayRenew(tables, each, principal, levels, formatLevel));
  }

  private findPendingSession({ session: header }: ClientCommand): PendingSession | undefined {
    const stored = this.tables.sessions.find(header);
    const id = usesSlot(header) ? stored?.id : header.sessionId;
    this.hasUnknownSlot ||= id === undefined;
    if (id === undefined) return undefined;
    return this.pendingBySession.getOrInsertComputed(id, () => ({
      isNew: stored === undefined,
      mayBeClosed: false,
      acknowledgedThrough: 0,
      certain: undefined,
      predictionBySequence: new Map(),
    }));
  }

  private recordLeaderCommand(command: Exclude<Command, ClientCommand>, clusterTimeMs: number): void {
    switch (command.kind) {
      case 'expireLeases':
        this.leasesExpireAtMs = clusterTimeMs;
        return;
      case 'expireTables':
        this.sessionsExpireAtMs = clusterTimeMs;
        return;
      case 'login':
        this.mayChangeRules = this.mayRevokeLogin(command.token.user, this.loginCount++);
        return;
      case 'raiseFormat':
        this.mayChangeRules = true;
        return;
      case 'ageTtlLeases':
      case 'countOutage':
      case 'compactHistory':
        return;
      default:
        assertNever(command);
    }
  }

  /** At a user's limit, a login revokes the oldest one. */
  private mayRevokeLogin(user: string, earlierCount: number): boolean {
    const { access } = this.tables;
    return access.countTokens(user) + earlierCount >= userLoginsMax(true, access.tokens.size + earlierCount);
  }

  private recordOperation(operation: ClientOperation): void {
    switch (operation.kind) {
      case 'grantLease':
        this.grantedIds.add(operation.leaseId);
        return;
      case 'revokeLease':
        this.uncertainIds.add(operation.leaseId);
        return;
      case 'changeAccess':
        this.mayChangeRules = operation.changes.some(({ kind }) => kind !== 'extendLogin');
        return;
      case 'put':
        if (this.tables.access.state.isEnabled) this.recordAttachment(operation);
        return;
      case 'transaction':
        if (this.tables.access.state.isEnabled) for (const step of allSteps(operation)) this.recordAttachment(step);
        return;
      case 'beginRevisions':
      case 'closeSession':
      case 'compact':
      case 'delete':
      case 'deleteRange':
      case 'keepLeases':
      case 'raiseRevision':
        return;
      default:
        assertNever(operation);
    }
  }

  /** With access control, a renewal needs the right to write all keys of its lease. */
  private recordAttachment(step: LeafStep): void {
    if (!('leaseId' in step) || step.leaseId === undefined) return;
    if (step.kind === 'putStamped') this.uncertainIds.add(step.leaseId);
    else appendTo(this.attachedKeysById, step.leaseId, step.key);
  }
}
