// Validates the requests that the dispatcher passes to a replica, and builds the responses to writes.
// Writes go to the log, reads to `reads`; every request is answered
// exactly once.

import { assertNever } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Clock } from '../../base/env.js';
import {
  usesSlot,
  kvLimits,
  type ClientCommand,
  type ClientOperation,
  type CommandResult,
  type CachedResult,
  type KeyRecord,
  type LeaseId,
  type Revision,
  type SessionId,
  type SessionSlot,
  type TransactionOperation,
} from '../../kv/commands.js';
import { findNewestFeature } from '../../kv/format-level.js';
import { ttlLeaseRevocationError } from '../../kv/operations/leases/ttl-lease-error.js';
import type { HeavyRead } from '../../kv/state-machine.js';
import { findSingleKey } from '../../kv/operations/index.js';
import { describeExceededBounds, mutationType } from '../../kv/operations/transactions/mutations.js';
import { executedSteps } from '../../kv/operations/transactions/walk.js';
import { findDuplicateWrite } from '../../kv/operations/transactions/duplicate-writes.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import type { ErrorResponse, WriteResponse } from '../../wire/clients/responses.js';
import {
  isReadFrame,
  type ChangeMemberRequest,
  type JoinRequest,
  type LoginRequest,
  type MembersRequest,
  type UpgradeFormatRequest,
  type WriteRequest,
} from '../../wire/clients/requests.js';
import type { AccessChecks } from './access-checks.js';
import { accessChangeError } from './access-errors.js';
import { errorResponse, isStorageFailure, type ResponseFrame, type Caller } from './caller.js';
import type { RequestFrame } from './dispatcher.js';
import type { PendingWrite, Proposals } from './proposals.js';
import { buildRenewals } from './lease-responses.js';
import { unsupportedError } from './level-check.js';
import type { DeferredGet } from './deferred-get.js';
import type { Reads } from './reads.js';
import type { SessionLimiter } from './session-limiter.js';
import type { StatusRequests } from './status-requests.js';
import { WriteFailures } from './write-failures.js';

export interface RequestsOptions {
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly access: AccessChecks;
  readonly clock: Clock;
  readonly statusRequests: StatusRequests;
  readonly sessionLimiter: SessionLimiter;
  /** The error that prevents this write now, or `undefined`. */
  checkWrite(command: ClientCommand, caller: Caller): KvorumError | undefined;
  /** The most that the write can add to the data that the store quota limits. */
  growthBytesMax?(command: ClientCommand): number;
  /**
   * The session's slot (a short id that replaces the session id in later writes) as of the last applied
   * entry, or `undefined` if it has none.
   */
  findSessionSlot(sessionId: SessionId): SessionSlot | undefined;
  /** Responds once the format level is upgraded, or with an error. */
  upgradeFormat(caller: Caller, frame: UpgradeFormatRequest): void;
  /** Responds with the member list, or once the membership change is done. */
  handleMemberRequest(caller: Caller, frame: MembersRequest | ChangeMemberRequest | JoinRequest): void;
  /** Responds with a token, or with an error. */
  login(caller: Caller, frame: LoginRequest): void;
  /** Stops the node because its store is corrupt. */
  onCorruption(error: Error): void;
  /** Requests that the queued writes be proposed at the end of this tick. */
  scheduleFlush(): void;
}

/**
 * Format upgrade requests accepted per second. An operator needs only one, and each rejection writes a log
 * line.
 */
const upgradesPerSecondMax = 4;

/** How long a conflict response with a large value may wait in the heavy-read queue. */
const conflictWaitMsMax = 5_000;

/** An overloaded node refuses many writes, so it does not create an error with a stack trace for each. */
type Rejection = Pick<KvorumError, 'code' | 'message' | 'outcome'>;

export class Requests {
  private readonly options: RequestsOptions;
  /** Writes refused for lack of capacity, by error code. */
  readonly rejectedWriteCounts = { NO_SPACE: 0, OVERLOADED: 0 };
  readonly writeFailures = new WriteFailures();
  private formatUpgradesInWindow = 0;
  private upgradeWindowStartMs = -Infinity;

  constructor(options: RequestsOptions) {
    this.options = options;
  }

  /** `allowed` is the command of a write that access control has decoded and allowed. */
  receive(caller: Caller, frame: Exclude<RequestFrame, { kind: 'inspect' }>, allowed?: ClientCommand): void {
    if (isReadFrame(frame)) return this.options.reads.submit(caller, frame);
    switch (frame.kind) {
      case 'write':
        this.receiveWrite(caller, frame, allowed);
        return;
      case 'login':
        this.options.login(caller, frame);
        return;
      case 'status':
        this.options.statusRequests.submit(caller, frame.requestId, frame);
        return;
      case 'raiseFormat':
        this.receiveUpgrade(caller, frame);
        return;
      case 'members':
      case 'changeMember':
      case 'join':
        this.options.handleMemberRequest(caller, frame);
        return;
      default:
        assertNever(frame);
    }
  }

  /**
   * Responds to a write whose entry was applied, or was overwritten if `result` is `undefined`. Runs during
   * apply, so a failure to build the response must not throw.
   */
  respondToWrite(write: PendingWrite, result: CommandResult | undefined, hasResponse = false): void {
    if (result?.code === 'UNAVAILABLE' && !write.caller.isGone && !write.caller.isCancelled(write.requestId)) {
      // The access rules changed between this node's check and the write's position in the log, so authorize
      // the write again.
      const { caller, requestId, encodedCommand: command } = write;
      const timeoutMs = Math.max(1, Math.ceil(write.arrivedMs + write.timeoutMs - this.options.clock.nowMs()));
      this.options.access.request(caller, { kind: 'write', requestId, timeoutMs, command });
      return;
    }
    if (result !== undefined) this.options.access.onWriteApplied(write.caller, write.command, result);
    if (hasResponse) return;
    const { session } = write.command;
    if (result?.code === 'SESSION_LIMIT' && session.sequence === 1 && !usesSlot(session))
      this.options.sessionLimiter.onSessionRefused(write.caller, session.sessionId);
    const response = this.buildResponse(write, result);
    if (response !== undefined) write.caller.respond(response);
  }

  /**
   * Fails a write after leadership was lost. `sent` means that it is in the log and may still take effect.
   */
  failLostLeadership(write: PendingWrite, sent: boolean): void {
    const { caller, requestId } = write;
    const message = 'this node lost leadership before the write was committed; retry on the new leader';
    this.writeFailures.countsByReason.leader_lost++;
    const outcome = sent ? 'unknown' : 'none';
    caller.respond(errorResponse(requestId, 'NOT_LEADER', message, outcome));
  }

  /** Fails a write that the scheduler or the Raft core rejected. Nothing was appended. */
  failRejected(write: PendingWrite, error: Rejection): void {
    this.reject(write.caller, write.requestId, error);
  }

  private reject(caller: Caller, requestId: number, error: Rejection): void {
    if (error.code === 'NO_SPACE' || error.code === 'OVERLOADED') this.rejectedWriteCounts[error.code]++;
    this.writeFailures.onRejected(error.code);
    caller.respond(errorToResponse(requestId, error));
  }

  private receiveUpgrade(caller: Caller, frame: UpgradeFormatRequest): void {
    const nowMs = this.options.clock.nowMs();
    if (nowMs - this.upgradeWindowStartMs >= 1_000) {
      this.upgradeWindowStartMs = nowMs;
      this.formatUpgradesInWindow = 0;
    }
    if (this.formatUpgradesInWindow >= upgradesPerSecondMax) {
      caller.respond(
        errorResponse(
          frame.requestId,
          'OVERLOADED',
          `more than ${upgradesPerSecondMax} format upgrade requests in one second; retry later`,
        ),
      );
      return;
    }
    this.formatUpgradesInWindow++;
    this.options.upgradeFormat(caller, frame);
  }

  private receiveWrite(caller: Caller, frame: WriteRequest, allowed: ClientCommand | undefined): void {
    try {
      const command = allowed ?? decodeClientCommand(frame.command);
      checkNoDuplicateWrites(command.operation);
      const rejection = this.options.checkWrite(command, caller);
      if (rejection !== undefined) throw rejection;
      const { session } = command;
      if (session.sequence === 1 && !usesSlot(session))
        this.options.sessionLimiter.admitSession(caller, session.sessionId);
      const growthBytes = this.options.growthBytesMax?.(command);
      const { requestId, command: encodedCommand, timeoutMs } = frame;
      const arrivedMs = this.options.clock.nowMs();
      const write = { caller, requestId, encodedCommand, command, growthBytes, arrivedMs, timeoutMs };
      if (this.options.proposals.add(write)) this.options.scheduleFlush();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.reject(caller, frame.requestId, error);
    }
  }

  /** Returns `undefined` if the response needs a heavy read and will be sent later. */
  private buildResponse(write: PendingWrite, result: CommandResult | undefined): ResponseFrame | undefined {
    const { requestId } = write;
    if (result === undefined) {
      return errorResponse(requestId, 'NOT_LEADER', 'the write was not applied because the leader changed; retry');
    }
    try {
      return this.withSessionSlot(write, this.responseForResult(write, result));
    } catch (error) {
      return this.onResponseBuildError(requestId, error);
    }
  }

  /**
   * Adds the session's slot to the response if the client identified its session by id. Only an applied write
   * proves that the caller may use the session, so errors and deferred responses leave this to a later write.
   */
  private withSessionSlot(
    { caller, command }: PendingWrite,
    response: ResponseFrame | undefined,
  ): ResponseFrame | undefined {
    const { session } = command;
    if (usesSlot(session) || !caller.supportsSlots) return response;
    if (response?.kind !== 'written' && response?.kind !== 'transacted') return response;
    const sessionSlot = this.options.findSessionSlot(session.sessionId);
    return sessionSlot === undefined ? response : { ...response, sessionSlot };
  }

  private onResponseBuildError(requestId: number, error: unknown): ErrorResponse {
    if (KvorumError.is(error) && isStorageFailure(error)) this.options.onCorruption(error);
    const reason = error instanceof Error ? error.message : String(error);
    const message = `the write was committed, but its response cannot be built: ${reason}`;
    return errorResponse(requestId, KvorumError.is(error) ? error.code : 'INTERNAL', message, 'unknown');
  }

  /**
   * Builds the response to a failed condition. It carries the key as of `revision`, when the condition was
   * evaluated, so every retry gets the same response. A large value is fetched as a heavy read.
   */
  private conflictResponse(write: PendingWrite, result: CommandResult): WriteResponse | undefined {
    const { caller, requestId, command } = write;
    const { revision, count } = result;
    const { operation } = command;
    // A write without a condition needs no right to read. It gets a conflict only by reusing the sequence
    // number of another write, and must then reveal nothing.
    const key = 'condition' in operation ? findSingleKey(operation) : undefined;
    // The store was empty at revision 0, and a read at 0 would mean the latest revision.
    const isAbsent = key === undefined || revision === 0;
    const current = isAbsent ? undefined : this.readKeyAt(key, revision);
    const code = 'CONFLICT' as const;
    if (current !== 'heavy') return { kind: 'written', requestId, code, revision, count, current };
    const deliver: DeferredGet['deliver'] = (error, _at, record) => {
      if (error === undefined) {
        caller.respond({ kind: 'written', requestId, code, revision, count, current: record });
      } else if (KvorumError.is(error) && !isStorageFailure(error)) {
        // The condition failed, so the write was not executed and never will be. A retry gets the conflict
        // response.
        caller.respond(
          errorResponse(
            requestId,
            'OVERLOADED',
            `the write conflicted, and the current value could not be returned: ${error.message}`,
          ),
        );
      } else {
        caller.respond(this.onResponseBuildError(requestId, error));
      }
    };
    const deadlineMs = this.options.clock.nowMs() + conflictWaitMsMax;
    this.options.reads.readDeferred({ caller, requestId, deadlineMs, key: key ?? '', revision, deliver });
    return undefined;
  }

  /** Returns `undefined` if the revision has been compacted. */
  private readKeyAt(key: ByteString, revision: Revision): KeyRecord | undefined | HeavyRead {
    try {
      return this.options.reads.tryReadSync(key, revision);
    } catch (error) {
      if (KvorumError.is(error, 'COMPACTED')) return undefined;
      throw error;
    }
  }

  /**
   * Returns `undefined` if the step results are too large to read inline. The response is then sent later.
   */
  private transactionResponse(
    { caller, requestId, command }: PendingWrite,
    result: CommandResult,
  ): ResponseFrame | undefined {
    let isReturned = false;
    let now: ResponseFrame | undefined;
    const operation = command.operation as TransactionOperation;
    const outcome = result as CachedResult;
    this.options.reads.transactionResponses.buildWriteResponse(
      { caller, requestId },
      operation,
      outcome,
      command.authorization?.isRoot === false,
      (error, response) => {
        let given = response;
        if (error !== undefined) {
          // The transaction was applied. A retry with the same session header gets its response.
          const message = `the transaction was applied, but its results could not be returned: ${error.message}`;
          const canWait = KvorumError.is(error) && !isStorageFailure(error);
          given = canWait
            ? errorResponse(requestId, 'OVERLOADED', message, 'unknown')
            : this.onResponseBuildError(requestId, error);
        }
        if (isReturned && given !== undefined) caller.respond(given);
        else now = given;
      },
    );
    isReturned = true;
    return now;
  }

  private responseForResult(write: PendingWrite, result: CommandResult): ResponseFrame | undefined {
    const { requestId, command } = write;
    const { code, revision, count } = result;
    switch (code) {
      case 'OK':
        if (command.operation.kind === 'transaction') return this.transactionResponse(write, result);
        if (command.operation.kind === 'keepLeases') {
          const { leaseState } = this.options.reads;
          const leases = buildRenewals(leaseState, command.operation.leaseIds, write.caller.principal);
          return { kind: 'written', requestId, code, revision, count, current: undefined, leases };
        }
        return { kind: 'written', requestId, code, revision, count, current: undefined };
      case 'CONFLICT':
        if (command.operation.kind === 'compact') {
          return errorResponse(
            requestId,
            'FUTURE_REVISION',
            `revision ${command.operation.revision} is above the latest revision, ${revision}; nothing was compacted`,
          );
        }
        if (command.operation.kind === 'transaction' && result.path !== undefined)
          return errorResponse(requestId, code, boundsMessage(command.operation, result));
        return this.conflictResponse(write, result);
      case 'TOO_LARGE':
        return errorResponse(requestId, code, tooLargeMessage(command, count));
      case 'INVALID_ARGUMENT':
        if (command.operation.kind === 'changeAccess') {
          return errorToResponse(requestId, accessChangeError(command.operation, count));
        }
        if (command.operation.kind === 'revokeLease') {
          return errorToResponse(requestId, ttlLeaseRevocationError(command.operation.leaseId));
        }
        return errorResponse(requestId, code, invalidStepMessage(command.operation, result));
      case 'LEASE_NOT_FOUND':
      case 'LEASE_LIMIT':
        return errorResponse(requestId, code, leaseErrorMessage(command.operation, code, result));
      case 'COMPACTED':
      case 'FUTURE_REVISION':
        return errorResponse(requestId, code, unreadableRevisionMessage(command.operation, result));
      case 'GUARD_FAILED':
        return errorResponse(requestId, code, guardFailedMessage(command));
      case 'DENIED':
        return deniedResponse(requestId, command.operation, result);
      case 'SESSION_LIMIT': {
        const message = `session limit reached (${kvLimits.sessionsMax} sessions or ${kvLimits.sessionTableBytesMax} bytes per cluster, ${kvLimits.sessionWindow} open writes per session, and with access control a user's limit of sessions); reuse one client for many calls, and close unused clients`;
        return errorResponse(requestId, code, message);
      }
      case 'SESSION_EXPIRED':
        return errorResponse(
          requestId,
          code,
          'the session is unknown or has expired; this attempt of the write was not executed',
        );
      case 'STALE':
        return errorResponse(
          requestId,
          code,
          'this write is a duplicate: the client has already confirmed that it received the response',
        );
      case 'UNAVAILABLE':
        return errorResponse(requestId, code, 'the access rules changed before the write was applied; retry');
      case 'UNSUPPORTED':
        return errorResponse(requestId, code, unsupportedError(findNewestFeature(command)).message);
      default:
        return assertNever(code);
    }
  }
}

/** Rejects a well-formed transaction that puts a key and writes it again. */
function checkNoDuplicateWrites(operation: ClientOperation): void {
  if (operation.kind !== 'transaction') return;
  const key = findDuplicateWrite(operation);
  if (key === undefined) return;
  const name = JSON.stringify(key.slice(0, 100));
  const message = `the transaction writes the key ${name} more than once; write each key once`;
  throw new KvorumError('INVALID_ARGUMENT', message);
}

function tooLargeMessage({ operation }: ClientCommand, count: number): string {
  const { commandKeysMax, commandBytesMax, transactionKeyUsesMax, transactionReadBytesMax } = kvLimits;
  if (operation.kind === 'deleteRange' && operation.bulk === true) {
    return `the range has ${count} keys or more; the limit is ${kvLimits.bulkDeleteKeysMax} keys (${kvLimits.smallBulkDeleteKeysMax} below format level 10) and ${kvLimits.bulkDeleteBytesMax} bytes of keys; delete in smaller ranges`;
  }
  if (operation.kind !== 'transaction') {
    return `the command touches ${count} keys or more; the limit is ${commandKeysMax} keys and ${commandBytesMax} bytes of keys; delete in smaller ranges`;
  }
  return `the transaction touches ${count} keys or more; the limits are ${commandKeysMax} keys, ${commandBytesMax} bytes of keys, ${transactionKeyUsesMax} key accesses, and ${commandKeysMax} entries and ${transactionReadBytesMax} bytes read; split it into smaller transactions`;
}

/** The lease that caused the operation to be rejected. */
function rejectedLeaseId(operation: ClientOperation, { count, path = '' }: CommandResult): LeaseId {
  const step = operation.kind === 'transaction' ? executedSteps(operation, path)[count] : operation;
  return step !== undefined && 'leaseId' in step ? (step.leaseId ?? 0) : 0;
}

/**
 * Builds the error for a session or lease that belongs to another principal. For a session the outcome is
 * `unknown`, because only its owner may learn what happened to earlier attempts.
 */
function deniedResponse(requestId: number, operation: ClientOperation, result: CommandResult): ErrorResponse {
  const isPlanned = result.path !== undefined;
  const usesLease = operation.kind === 'revokeLease' || (operation.kind === 'put' && operation.leaseId !== undefined);
  if (!isPlanned && !usesLease) {
    return errorResponse(
      requestId,
      'DENIED',
      'the session belongs to another client identity; this attempt of the write was not executed',
      'unknown',
    );
  }
  const what = `lease ${rejectedLeaseId(operation, result)}${isPlanned ? '' : ', or the session,'}`;
  const orKeys = operation.kind === 'revokeLease' ? ', or the lease has keys that this user may not write' : '';
  return errorResponse(requestId, 'DENIED', `${what} belongs to another client identity${orKeys}; nothing was changed`);
}

/** The error message for `LEASE_NOT_FOUND` or `LEASE_LIMIT`. */
function leaseErrorMessage(
  operation: ClientOperation,
  code: 'LEASE_NOT_FOUND' | 'LEASE_LIMIT',
  result: CommandResult,
): string {
  const id = rejectedLeaseId(operation, result);
  if (code === 'LEASE_NOT_FOUND') {
    return `lease ${id} not found (expired, revoked or never granted); nothing was changed`;
  }
  const { leasesMax, leaseTableBytesMax, leaseKeysMax, leaseKeyBytesMax } = kvLimits;
  if (operation.kind === 'grantLease') {
    return `the cluster has reached its limit of ${leasesMax} leases or ${leaseTableBytesMax} bytes of leases and their keys, or with access control the user its limit of leases; use one lease for many keys`;
  }
  return `lease ${id} has reached its limit of ${leaseKeysMax} keys or ${leaseKeyBytesMax} bytes of keys, or the cluster its limit of ${leaseTableBytesMax} bytes of leases and their keys; nothing was changed`;
}

function guardFailedMessage({ guard }: ClientCommand): string {
  const name = JSON.stringify(guard?.key.slice(0, 100));
  return `the lock that guards the write is lost: the key ${name} created at revision ${guard?.createRevision} no longer exists; nothing was changed`;
}

function unreadableRevisionMessage(operation: ClientOperation, { code, count, path = '' }: CommandResult): string {
  const step = operation.kind === 'transaction' ? executedSteps(operation, path)[count] : undefined;
  const revision = step?.kind === 'readable' ? step.revision : 0;
  const reason = code === 'COMPACTED' ? 'was compacted' : 'is in the future';
  return `the transaction reads revision ${revision}, which ${reason}; nothing was changed`;
}

function boundsMessage(operation: TransactionOperation, { count, path = '' }: CommandResult): string {
  const step = executedSteps(operation, path)[count];
  // A command that reuses the sequence number of another one gets that one's result.
  if (step?.kind !== 'mutate') return 'an increment would leave its bounds; nothing was changed';
  return `${describeExceededBounds(JSON.stringify(step.key.slice(0, 100)), step)}; nothing was changed`;
}

/** The error message for a transaction step that cannot be executed. */
function invalidStepMessage(operation: ClientOperation, { count, path = '' }: CommandResult): string {
  const step = operation.kind === 'transaction' ? executedSteps(operation, path)[count] : operation;
  if (step?.kind === 'put') {
    return `cannot keep the value or lease of the key ${JSON.stringify(step.key.slice(0, 100))}: it does not exist; nothing was changed`;
  }
  if (step?.kind === 'mutate') {
    const name = JSON.stringify(step.key.slice(0, 100));
    const rule =
      mutationType(step) === 'bytes'
        ? `its value would exceed ${kvLimits.valueBytesMax} bytes`
        : 'its value and the result must be integers of up to 18 digits';
    return `cannot apply ${step.how} to the key ${name}: ${rule}; nothing was changed`;
  }
  return 'the generated sequential key already exists because it was written directly; nothing was changed';
}

function errorToResponse(requestId: number, { code, message, outcome }: Rejection): ErrorResponse {
  return errorResponse(requestId, code, message, outcome);
}
