// Sends a write with its guards. A command carries only one guard, so a write with more becomes a transaction that
// compares the others.

import { KvorumError } from '../../base/errors.js';
import type {
  ClientOperation,
  Compare,
  DeleteOperation,
  Guard,
  PutOperation,
  TransactionOperation,
  TransactionStep,
} from '../../kv/commands.js';
import type { TransactionResponse, WriteResponse } from '../../wire/clients/responses.js';
import { formatKey } from '../calls/call-errors.js';
import { companionOf, toPutResponse, type CompanionDelete, type PutWithCompanion } from '../calls/companion-delete.js';
import { commandGuardOf, FencedGuard } from '../calls/fences.js';
import type { WriteHold } from '../calls/write-hold.js';
import type { EngineTransaction, EngineWrite } from '../engine/requests.js';
import type { CallOptions, WriteOptions } from '../options.js';
import { buildOutcome } from './operations.js';

interface WriteCalls {
  write(request: EngineWrite, options: CallOptions): Promise<WriteResponse | KvorumError>;
  commit(request: EngineTransaction, options: CallOptions): Promise<TransactionResponse | KvorumError>;
}

/** Reports a failed guard to its lock, and returns the error for the write. */
type GuardFailureHandler = (guard: Guard, error: KvorumError) => Promise<KvorumError>;

const fenceAdvice =
  'a write inside withLock or lead needs that lock, so stop and acquire it again; pass guard: null only in a write that is safe without it, as in a cleanup or a shared batcher';

/** Its methods resolve with the error of a failed request. */
export class GuardedWrites {
  readonly #calls: WriteCalls;
  readonly #hold: WriteHold;
  readonly #onGuardFailed: GuardFailureHandler;

  constructor(calls: WriteCalls, hold: WriteHold, onGuardFailed: GuardFailureHandler) {
    this.#calls = calls;
    this.#hold = hold;
    this.#onGuardFailed = onGuardFailed;
  }

  write(operation: ClientOperation, options: WriteOptions): Promise<WriteResponse | KvorumError> {
    const companion = operation.kind === 'put' ? companionOf(options) : undefined;
    const isAllowed = companion?.isAllowed ?? false;
    const send = (given: WriteOptions, withCompanion: boolean): Promise<WriteResponse | KvorumError> =>
      withCompanion && companion !== undefined && operation.kind === 'put'
        ? this.#putWithCompanion(operation, companion, given)
        : this.#writeAlone(operation, given);
    if (typeof isAllowed === 'boolean' && !this.#hold.isActive) return send(options, isAllowed);
    return this.#hold.run(options, isAllowed, send);
  }

  #writeAlone(operation: ClientOperation, options: WriteOptions): Promise<WriteResponse | KvorumError> {
    const guard = commandGuardOf(options);
    if (guard === undefined) return this.#calls.write({ kind: 'write', operation }, options);
    if (listOtherGuards(options).length > 0) return this.#writeWithOtherGuards(operation, guard, options);
    return this.#writeWithGuard(operation, guard, options);
  }

  commit(operation: TransactionOperation, options: WriteOptions): Promise<TransactionResponse | KvorumError> {
    if (!this.#hold.isActive) return this.#commit(operation, options);
    return this.#hold.run(options, undefined, (given) => this.#commit(operation, given));
  }

  #commit(operation: TransactionOperation, options: WriteOptions): Promise<TransactionResponse | KvorumError> {
    const guard = commandGuardOf(options);
    if (guard === undefined) return this.#calls.commit({ kind: 'transaction', operation }, options);
    return this.#commitWithGuards(operation, guard, options);
  }

  async #writeWithGuard(
    operation: ClientOperation,
    guard: Guard,
    options: WriteOptions,
  ): Promise<WriteResponse | KvorumError> {
    const response = await this.#calls.write({ kind: 'write', operation, guard }, options);
    return response instanceof KvorumError ? this.#explain(response, guard, options) : response;
  }

  async #commitWithGuards(
    operation: TransactionOperation,
    guard: Guard,
    options: WriteOptions,
  ): Promise<TransactionResponse | KvorumError> {
    const request = { kind: 'transaction', operation: withOtherGuards(operation, options), guard } as const;
    const response = await this.#calls.commit(request, options);
    if (response instanceof KvorumError) return this.#explain(response, guard, options);
    const others = listOtherGuards(options);
    if (others[0] === undefined) return response;
    if (response.path.charCodeAt(0) === 1) return { ...response, path: response.path.slice(1) };
    const isLost = ({ createRevision }: Guard, at: number): boolean =>
      response.results[at]?.records[0]?.createRevision !== createRevision;
    const lost = others.find(isLost) ?? others[0];
    const message = `the guard ${formatKey(lost.key)} with token ${lost.createRevision} no longer holds; nothing was changed`;
    return this.#explain(new KvorumError('GUARD_FAILED', message), lost, options);
  }

  async #writeWithOtherGuards(
    operation: ClientOperation,
    guard: Guard,
    options: WriteOptions,
  ): Promise<WriteResponse | KvorumError> {
    const transaction = toTransaction(operation);
    const response = await this.#commitWithGuards(transaction ?? emptyTransaction, guard, options);
    if (response instanceof KvorumError) return response;
    // An operation that cannot be a step follows the check of its other guards.
    if (transaction === undefined) return this.#writeWithGuard(operation, guard, options);
    return toWriteResponse(transaction, response);
  }

  async #putWithCompanion(
    put: PutOperation,
    companion: CompanionDelete,
    options: WriteOptions,
  ): Promise<WriteResponse | KvorumError> {
    const transaction: PutWithCompanion = { ...toConditionalSteps(put, [{ kind: 'delete', key: companion.key }]), put };
    const response = await this.#commit(transaction, options);
    if (!(response instanceof KvorumError)) return toWriteResponse(transaction, response);
    if (response.outcome !== 'none' || !['DENIED', 'UNSUPPORTED'].includes(response.code)) return response;
    companion.onRefused();
    return this.#writeAlone(put, options);
  }

  async #explain(error: KvorumError, guard: Guard, { guard: given }: WriteOptions): Promise<KvorumError> {
    if (error.code !== 'GUARD_FAILED') return error;
    const explained = await this.#onGuardFailed(guard, error);
    if (!FencedGuard.is(given) || !given.isInsideLock || (given.hasOwn && guard === given.first)) return explained;
    const { message, outcome, details } = explained;
    return new KvorumError('GUARD_FAILED', `${message}; ${fenceAdvice}`, { outcome, details });
  }
}

/** The transaction as it is sent. If one of the other guards fails, it reads their keys to find out which. */
export function withOtherGuards(operation: TransactionOperation, options: WriteOptions): TransactionOperation {
  const others = listOtherGuards(options);
  if (others.length === 0) return operation;
  return {
    kind: 'transaction',
    compare: others.map(({ key, createRevision }) => equals('createRevision', key, createRevision)),
    success: [operation],
    failure: others.map(({ key }) => ({ kind: 'get', key })),
  };
}

function listOtherGuards({ guard }: WriteOptions): readonly Guard[] {
  return FencedGuard.is(guard) ? guard.others : [];
}

const emptyTransaction: TransactionOperation = { kind: 'transaction', compare: [], success: [], failure: [] };

/** Returns `undefined` for an operation that cannot be a step. */
function toTransaction(operation: ClientOperation): TransactionOperation | undefined {
  if (operation.kind === 'deleteRange') return { ...emptyTransaction, success: [operation] };
  return operation.kind === 'put' || operation.kind === 'delete' ? toConditionalSteps(operation, []) : undefined;
}

function toWriteResponse(transaction: TransactionOperation, response: TransactionResponse): WriteResponse {
  const written = toPutResponse(response);
  const deleted = buildOutcome(transaction, response).results[0]?.deleted;
  return deleted === undefined ? written : { ...written, count: deleted };
}

/** `others` share the write's condition. If that fails, the transaction reads the current entry. */
function toConditionalSteps(
  { condition, ...step }: PutOperation | DeleteOperation,
  others: readonly TransactionStep[],
): TransactionOperation {
  const success = [step, ...others];
  if (condition === undefined) return { ...emptyTransaction, success };
  const compare = [equals('modRevision', step.key, condition.revision)];
  return { kind: 'transaction', compare, success, failure: [{ kind: 'get', key: step.key }] };
}

function equals(kind: 'createRevision' | 'modRevision', of: string, number: number): Compare {
  return { kind, of, relation: '=', number };
}
