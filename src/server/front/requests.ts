// Validates the requests that the dispatcher passes to a replica, and builds the responses to writes.
// Writes go to the log, reads to `reads`; every request is answered
// exactly once.

import { assertNever } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Clock } from '../../base/env.js';
import {
  isBySlot,
  kvLimits,
  type ClientCommand,
  type ClientOperation,
  type CommandResult,
  type KeptResult,
  type KeyRecord,
  type LeaseId,
  type Revision,
  type SessionId,
  type SessionSlot,
  type TransactionOperation,
} from '../../kv/commands.js';
import { newestPartOf } from '../../kv/format-level.js';
import type { Heavy } from '../../kv/state-machine.js';
import { soleKeyOf } from '../../kv/operations/index.js';
import { stepsOn } from '../../kv/operations/transactions/walk.js';
import { keyWrittenTwice } from '../../kv/operations/transactions/written-once.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import type { ErrorAnswer, WriteAnswer } from '../../wire/clients/answers.js';
import type {
  ChangeMemberRequest,
  JoinRequest,
  MembersRequest,
  RaiseFormatRequest,
  WriteRequest,
} from '../../wire/clients/requests.js';
import { errorAnswer, isDamage, type AnswerFrame, type Caller } from './caller.js';
import type { RequestFrame } from './dispatcher.js';
import type { PendingWrite, Proposals } from './proposals.js';
import { unsupported } from './level-check.js';
import type { LaterRead } from './later-read.js';
import type { Reads } from './reads.js';
import type { SessionOpenings } from './session-openings.js';
import type { Statuses } from './statuses.js';

export interface RequestsOptions {
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly clock: Clock;
  readonly statuses: Statuses;
  readonly openings: SessionOpenings;
  /** The error that prevents this write now, or `undefined`. */
  refuseWrite(command: ClientCommand, caller: Caller): KvorumError | undefined;
  /** The session's slot as of the last applied entry, or `undefined` if it has none. */
  slotOf(sessionId: SessionId): SessionSlot | undefined;
  /** Responds once the format level is upgraded, or with an error. */
  raiseFormat(caller: Caller, frame: RaiseFormatRequest): void;
  /** Responds with the member list, or once the membership change is done. */
  members(caller: Caller, frame: MembersRequest | ChangeMemberRequest | JoinRequest): void;
  /** Stops the node because its store is corrupt. */
  damaged(error: Error): void;
  /** Requests that the queued writes be proposed at the end of this tick. */
  wake(): void;
}

/**
 * Format upgrade requests accepted per second. An operator needs only one, and each rejection writes a log
 * line.
 */
const secondRaisesMax = 4;

/** How long a conflict response with a large value may wait in the heavy-read queue. */
const conflictWaitMsMax = 5_000;

export class Requests {
  private readonly options: RequestsOptions;
  /** Writes refused for lack of capacity, by error code. */
  readonly refusedWrites = { NO_SPACE: 0, OVERLOADED: 0 };
  private raises = 0;
  private raisesSinceMs = -Infinity;

  constructor(options: RequestsOptions) {
    this.options = options;
  }

  receive(caller: Caller, frame: RequestFrame): void {
    switch (frame.kind) {
      case 'write':
        this.receiveWrite(caller, frame);
        return;
      case 'status':
        this.options.statuses.ask(caller, frame.requestId);
        return;
      case 'raiseFormat':
        this.receiveRaise(caller, frame);
        return;
      case 'members':
      case 'changeMember':
      case 'join':
        this.options.members(caller, frame);
        return;
      case 'get':
      case 'range':
      case 'count':
      case 'readTransaction':
      case 'history':
      case 'changes':
      case 'revisionAt':
      case 'leases':
      case 'leaseKeys':
        this.options.reads.submit(caller, frame);
        return;
      default:
        assertNever(frame);
    }
  }

  /**
   * Responds to a write whose entry was applied, or was overwritten if `result` is `undefined`. Runs during
   * apply, so a failure to build the response must not throw.
   */
  answerWrite(write: PendingWrite, result: CommandResult | undefined): void {
    const answer = this.answerTo(write, result);
    if (answer !== undefined) write.caller.answer(answer);
  }

  /**
   * Fails a write after leadership was lost. `sent` means that it is in the log and may still take effect.
   */
  answerLostLeadership(write: PendingWrite, sent: boolean): void {
    const { caller, requestId } = write;
    const message = 'this node stopped leading before the write was decided; the next leader knows';
    const outcome = sent ? 'unknown' : 'none';
    caller.answer(errorAnswer(requestId, 'NOT_LEADER', message, outcome));
  }

  /** Fails a write that the Raft core rejected. Nothing was appended. */
  answerRefused(write: PendingWrite, error: KvorumError): void {
    this.refuse(write.caller, write.requestId, error);
  }

  private refuse(caller: Caller, requestId: number, error: KvorumError): void {
    if (error.code === 'NO_SPACE' || error.code === 'OVERLOADED') this.refusedWrites[error.code]++;
    caller.answer(refusal(requestId, error));
  }

  private receiveRaise(caller: Caller, frame: RaiseFormatRequest): void {
    const nowMs = this.options.clock.nowMs();
    if (nowMs - this.raisesSinceMs >= 1_000) {
      this.raisesSinceMs = nowMs;
      this.raises = 0;
    }
    if (this.raises >= secondRaisesMax) {
      const fact = `more than ${secondRaisesMax} raises of the format level were asked for in a second`;
      caller.answer(errorAnswer(frame.requestId, 'OVERLOADED', `${fact}; one is enough, try again`));
      return;
    }
    this.raises++;
    this.options.raiseFormat(caller, frame);
  }

  private receiveWrite(caller: Caller, frame: WriteRequest): void {
    try {
      const command = decodeClientCommand(frame.command);
      checkSense(command.operation);
      const refusal = this.options.refuseWrite(command, caller);
      if (refusal !== undefined) throw refusal;
      const { session } = command;
      if (session.sequence === 1 && !isBySlot(session))
        this.options.openings.claim(caller, session.sessionId);
      const first = !this.options.proposals.hasGathered;
      if (
        !this.options.proposals.add({ caller, requestId: frame.requestId, bytes: frame.command, command })
      ) {
        throw new KvorumError(
          'OVERLOADED',
          'more writes wait on this node than its limits allow; send less at a time',
        );
      }
      if (first) this.options.wake();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.refuse(caller, frame.requestId, error);
    }
  }

  /** Returns `undefined` if the response needs a heavy read and will be sent later. */
  private answerTo(write: PendingWrite, result: CommandResult | undefined): AnswerFrame | undefined {
    const { requestId } = write;
    if (result === undefined) {
      return errorAnswer(requestId, 'NOT_LEADER', 'the write lost its place to another leader');
    }
    try {
      return this.withSlot(write, this.verdictOn(write, result));
    } catch (error) {
      return this.unanswerable(requestId, error);
    }
  }

  /**
   * Adds the session's slot to the response if the client identified its session by id. Only an applied write
   * proves that the caller may use the session, so errors and deferred responses leave this to a later write.
   */
  private withSlot(
    { caller, command }: PendingWrite,
    answer: AnswerFrame | undefined,
  ): AnswerFrame | undefined {
    const { session } = command;
    if (isBySlot(session) || !caller.knowsSlots) return answer;
    if (answer?.kind !== 'written' && answer?.kind !== 'transacted') return answer;
    const sessionSlot = this.options.slotOf(session.sessionId);
    return sessionSlot === undefined ? answer : { ...answer, sessionSlot };
  }

  private unanswerable(requestId: number, error: unknown): ErrorAnswer {
    if (KvorumError.is(error) && isDamage(error)) this.options.damaged(error);
    const reason = error instanceof Error ? error.message : String(error);
    const message = `the write was decided, and its answer cannot be made: ${reason}`;
    return errorAnswer(requestId, KvorumError.is(error) ? error.code : 'INTERNAL', message, 'unknown');
  }

  /**
   * Builds the response to a failed condition. It carries the key as of `revision`, when the condition was
   * evaluated, so every retry gets the same response. A large value is fetched as a heavy read.
   */
  private conflictAnswer(write: PendingWrite, result: CommandResult): WriteAnswer | undefined {
    const { caller, requestId, command } = write;
    const { revision, count } = result;
    const key = soleKeyOf(command.operation);
    // The store was empty at revision 0, and a read at 0 would mean the latest revision.
    const isAbsent = key === undefined || revision === 0;
    const current = isAbsent ? undefined : this.currentAt(key, revision);
    const code = 'CONFLICT' as const;
    if (current !== 'heavy') return { kind: 'written', requestId, code, revision, count, current };
    const give: LaterRead['give'] = (error, _at, record) => {
      if (error === undefined) {
        caller.answer({ kind: 'written', requestId, code, revision, count, current: record });
      } else if (KvorumError.is(error) && !isDamage(error)) {
        // The write was not executed and never will be. A retry gets the conflict response.
        caller.answer(errorAnswer(requestId, 'OVERLOADED', `a conflict: ${error.message}`));
      } else {
        caller.answer(this.unanswerable(requestId, error));
      }
    };
    const deadlineMs = this.options.clock.nowMs() + conflictWaitMsMax;
    this.options.reads.readLater({ caller, requestId, deadlineMs, key: key ?? '', revision, give });
    return undefined;
  }

  /** Returns `undefined` if the revision has been compacted. */
  private currentAt(key: ByteString, revision: Revision): KeyRecord | undefined | Heavy {
    try {
      return this.options.reads.readNow(key, revision);
    } catch (error) {
      if (KvorumError.is(error, 'COMPACTED')) return undefined;
      throw error;
    }
  }

  /**
   * Returns `undefined` if the step results are too large to read inline. The response is then sent later.
   */
  private transactionAnswer(
    { caller, requestId, command }: PendingWrite,
    result: CommandResult,
  ): AnswerFrame | undefined {
    let isReturned = false;
    let now: AnswerFrame | undefined;
    const operation = command.operation as TransactionOperation;
    const outcome = result as KeptResult;
    this.options.reads.transactions.ofOutcome({ caller, requestId }, operation, outcome, (error, answer) => {
      let given = answer;
      if (error !== undefined) {
        // The transaction was applied. A retry with the same session header gets its response.
        const message = `the transaction was done, and its answer has to wait: ${error.message}`;
        const canWait = KvorumError.is(error) && !isDamage(error);
        given = canWait
          ? errorAnswer(requestId, 'OVERLOADED', message, 'unknown')
          : this.unanswerable(requestId, error);
      }
      if (isReturned && given !== undefined) caller.answer(given);
      else now = given;
    });
    isReturned = true;
    return now;
  }

  private verdictOn(write: PendingWrite, result: CommandResult): AnswerFrame | undefined {
    const { requestId, command } = write;
    const { code, revision, count } = result;
    switch (code) {
      case 'OK':
        if (command.operation.kind === 'transaction') return this.transactionAnswer(write, result);
        return { kind: 'written', requestId, code, revision, count, current: undefined };
      case 'CONFLICT':
        if (command.operation.kind === 'compact') {
          const message = `revision ${command.operation.revision} is above the newest one, ${revision}`;
          return errorAnswer(requestId, 'FUTURE_REVISION', `${message}: nothing was compacted`);
        }
        return this.conflictAnswer(write, result);
      case 'TOO_LARGE':
        return errorAnswer(requestId, code, tooLarge(command, count));
      case 'INVALID_ARGUMENT':
        return errorAnswer(requestId, code, impossible(command.operation, result));
      case 'LEASE_NOT_FOUND':
      case 'LEASE_LIMIT':
        return errorAnswer(requestId, code, leaseRefusal(command.operation, code, result));
      case 'GUARD_FAILED':
        return errorAnswer(requestId, code, guardFailed(command));
      case 'DENIED':
        return denied(requestId, command.operation, result);
      case 'SESSION_LIMIT': {
        const message =
          `the cluster holds ${kvLimits.sessionsMax} sessions or ${kvLimits.sessionTableBytesMax} bytes of ` +
          `them, or this one ${kvLimits.sessionWindow} open writes; use one client for many calls, and ` +
          'close clients that are not used';
        return errorAnswer(requestId, code, message);
      }
      case 'SESSION_EXPIRED':
        return errorAnswer(
          requestId,
          code,
          'the session is unknown or has expired; the write was not run now',
        );
      case 'STALE':
        return errorAnswer(requestId, code, 'the client has acknowledged this write already');
      case 'UNSUPPORTED':
        return errorAnswer(requestId, code, unsupported(newestPartOf(command)).message);
      default:
        return assertNever(code);
    }
  }
}

/** Rejects a well-formed transaction that puts a key and writes it again. */
function checkSense(operation: ClientOperation): void {
  if (operation.kind !== 'transaction') return;
  const key = keyWrittenTwice(operation);
  if (key === undefined) return;
  const name = JSON.stringify(key.slice(0, 100));
  const message = `the transaction puts the key ${name} and writes it a second time; write each key once`;
  throw new KvorumError('INVALID_ARGUMENT', message);
}

function tooLarge({ operation }: ClientCommand, count: number): string {
  const { commandKeysMax, commandBytesMax, transactionKeyUsesMax, transactionReadBytesMax } = kvLimits;
  const keys = `${commandKeysMax} keys and ${commandBytesMax} bytes of keys`;
  if (operation.kind !== 'transaction') {
    return `the command touches ${count} keys or more, the limit is ${keys}; delete in smaller ranges`;
  }
  const uses = `${transactionKeyUsesMax} uses of keys`;
  const read = `${commandKeysMax} entries and ${transactionReadBytesMax} bytes that it reads`;
  return `the transaction touches ${count} keys or more; its limits are ${keys}, ${uses}, and ${read}; do it in parts`;
}

/** The lease that caused the operation to be rejected. */
function leaseOf(operation: ClientOperation, { count, path = '' }: CommandResult): LeaseId {
  const step = operation.kind === 'transaction' ? stepsOn(operation, path)[count] : operation;
  return step !== undefined && 'leaseId' in step ? (step.leaseId ?? 0) : 0;
}

/**
 * Builds the error for a session or lease that belongs to another principal. For a session the outcome is
 * `unknown`, because only its owner may learn what happened to earlier attempts.
 */
function denied(requestId: number, operation: ClientOperation, result: CommandResult): ErrorAnswer {
  const isPlanned = result.path !== undefined;
  const usesLease =
    operation.kind === 'revokeLease' || (operation.kind === 'put' && operation.leaseId !== undefined);
  if (!isPlanned && !usesLease) {
    const fact = 'the session belongs to somebody else; the write was not run now';
    return errorAnswer(requestId, 'DENIED', fact, 'unknown');
  }
  const what = `lease ${leaseOf(operation, result)}${isPlanned ? '' : ', or the session,'}`;
  return errorAnswer(requestId, 'DENIED', `${what} belongs to somebody else; nothing was changed`);
}

/** The error message for `LEASE_NOT_FOUND` or `LEASE_LIMIT`. */
function leaseRefusal(
  operation: ClientOperation,
  code: 'LEASE_NOT_FOUND' | 'LEASE_LIMIT',
  result: CommandResult,
): string {
  const id = leaseOf(operation, result);
  if (code === 'LEASE_NOT_FOUND') {
    return `lease ${id} has ended, or never was; nothing was changed`;
  }
  const { leasesMax, leaseTableBytesMax, leaseKeysMax, leaseKeyBytesMax } = kvLimits;
  const inAll = `${leaseTableBytesMax} bytes of leases with their keys`;
  if (operation.kind === 'grantLease') {
    return `the cluster holds ${leasesMax} leases, or ${inAll}; use one lease for many keys`;
  }
  const own = `lease ${id} has ${leaseKeysMax} keys, or ${leaseKeyBytesMax} bytes of them`;
  return `${own}, or the cluster ${inAll}; nothing was changed`;
}

function guardFailed({ guard }: ClientCommand): string {
  const name = JSON.stringify(guard?.key.slice(0, 100));
  const fact = `the lock that guards the write is lost: its key ${name} is not the one that was created at`;
  return `${fact} revision ${guard?.createRevision} any more; nothing was changed`;
}

/** The error message for a transaction step that cannot be executed. */
function impossible(operation: ClientOperation, { count, path = '' }: CommandResult): string {
  const step = operation.kind === 'transaction' ? stepsOn(operation, path)[count] : undefined;
  if (step?.kind === 'mutate') {
    const name = JSON.stringify(step.key.slice(0, 100));
    const rule =
      step.how === 'append'
        ? `its value would have more than ${kvLimits.valueBytesMax} bytes`
        : 'its value is no integer of up to 18 digits, or would not be one';
    return `the ${step.how} of the key ${name} cannot be done: ${rule}; nothing was changed`;
  }
  return 'a key that was to be made exists already, written by hand; nothing was changed';
}

function refusal(requestId: number, { code, message, outcome }: KvorumError): ErrorAnswer {
  return errorAnswer(requestId, code, message, outcome);
}
