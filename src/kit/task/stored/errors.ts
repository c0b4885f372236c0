// The error of a task that did not succeed, the one that sets the delay of a retry, and the internal errors that end a run.

import { KvorumError } from '../../../base/errors.js';
import { checkInteger, checkOptions } from '../../common/arguments.js';
import { Fatal, toErrorRecord, isFatal, type ErrorRecord } from '../../common/errors.js';
import { schemalessSerializer } from '../../common/values.js';
import type { TaskFailure } from './records.js';

/** The error of `result` for a task that did not succeed. */
export class TaskError extends Error {
  override readonly name: string = 'TaskError';
  readonly id: string;
  readonly state: 'dead' | 'cancelled' | 'discarded';
  /** The last error of the handler, if there was one. */
  readonly error: ErrorRecord | undefined;

  /** @internal */
  constructor(prefix: string, id: string, state: TaskError['state'], error: ErrorRecord | undefined) {
    const what = state === 'dead' ? 'failed' : `was ${state}`;
    super(`task ${prefix}${id} ${what}${error === undefined ? '' : `: ${error.message}`}`);
    this.id = id;
    this.state = state;
    this.error = error;
  }
}

const retryBrandSymbol = Symbol.for('kvorum.retry');
const postponeBrandSymbol = Symbol.for('kvorum.postpone');
const yearMs = 365 * 86_400_000;

/** The options of `Retry`. */
export interface RetryErrorOptions {
  /** The delay before the next attempt, up to a year. A fraction is rounded up, and a negative delay counts as 0. */
  readonly afterMs: number;
  readonly message?: string | undefined;
  readonly cause?: unknown;
}

/**
 * Throw this from a task's handler or step to set the delay before the next attempt, in place of the backoff.
 * The attempt counts like any other. The constructor throws INVALID_ARGUMENT.
 *
 * @example
 * ```ts
 * import { Retry } from 'kvorum/kit';
 *
 * throw new Retry({ afterMs: 3_600_000, message: 'the hourly limit of the mail service is used up' });
 * ```
 */
export class Retry extends Error {
  override readonly name: string = 'Retry';
  readonly afterMs: number;

  constructor(options: RetryErrorOptions) {
    const { afterMs, message, cause } = checkOptions(options, 'Retry', ['afterMs', 'message', 'cause']);
    const delayMs = checkDelay(afterMs);
    super(message ?? `the handler asked for a retry after ${delayMs} ms`, cause === undefined ? {} : { cause });
    this.afterMs = delayMs;
    Object.defineProperty(this, retryBrandSymbol, { value: true });
  }
}

/** The options of `Postpone`. */
export interface PostponeOptions {
  /** The delay, up to a year. A fraction is rounded up, and a negative delay counts as 0. */
  readonly afterMs: number;
}

/**
 * Throw this from a task's handler or step to run it again later. It uses no attempt and is not reported as an error.
 * Writes to `tx` are dropped, and the task keeps its ordering key. The constructor throws INVALID_ARGUMENT.
 *
 * @example
 * ```ts
 * import { Postpone } from 'kvorum/kit';
 *
 * throw new Postpone({ afterMs: 30_000 });
 * ```
 */
export class Postpone extends Error {
  override readonly name: string = 'Postpone';
  readonly afterMs: number;

  constructor(options: PostponeOptions) {
    const delayMs = checkDelay(checkOptions(options, 'Postpone', ['afterMs']).afterMs);
    super(`the handler postponed its task by ${delayMs} ms`);
    this.afterMs = delayMs;
    Object.defineProperty(this, postponeBrandSymbol, { value: true });
  }
}

function checkDelay(afterMs: unknown): number {
  return checkInteger(typeof afterMs === 'number' ? Math.max(0, Math.ceil(afterMs)) : afterMs, 'afterMs', 0, yearMs);
}

/** This and `requestedDelayMs` also recognize the errors of another copy of the package. */
export function isPostponement(error: unknown): error is Postpone {
  return error instanceof Error && postponeBrandSymbol in error;
}

/** The delay that a `Retry` or a `Postpone` asks for. */
export function requestedDelayMs(error: unknown): number | undefined {
  if (isPostponement(error)) return error.afterMs;
  return error instanceof Error && retryBrandSymbol in error ? (error as unknown as Retry).afterMs : undefined;
}

const mismatchAdvice = 'run the code that began this task until it ends, and use the option code to change steps';

/** This worker's handler or schemas do not fit the steps that a saga has recorded. */
export class JournalMismatch extends Error {
  override readonly name: string = 'JournalMismatch';

  static forStepNames(step: number, recorded: string | undefined, called: string | undefined): JournalMismatch {
    const show = (name: string | undefined): string => (name === undefined ? 'none' : JSON.stringify(name));
    return new JournalMismatch(
      `step ${step + 1} is ${show(recorded)} in the journal, but ${show(called)} in the handler; ${mismatchAdvice}`,
    );
  }

  static forStepKinds(step: number, recorded = 'step', called = 'step'): JournalMismatch {
    return new JournalMismatch(
      `step ${step + 1} is ctx.${recorded} in the journal, but ctx.${called} in the handler; ${mismatchAdvice}`,
    );
  }

  static causedBy(cause: unknown): JournalMismatch {
    if (cause instanceof JournalMismatch) return cause;
    const reason = toErrorRecord(cause).message.slice(0, 1_000);
    const message = `the handler or a schema does not fit the steps in the journal: ${reason}; ${mismatchAdvice}`;
    return new this(message, { cause });
  }
}

/** The handler threw before it had passed the recorded steps, which need not mean that it does not fit them. */
export class EarlyHandlerFailure extends JournalMismatch {}

/** User code has run several times, and each time another client changed what it had read. */
export class RepeatedConflicts extends Error {
  override readonly name: string = 'RepeatedConflicts';
  readonly code = 'CONFLICT';

  constructor(what: string, runs: number) {
    super(
      `${what} ran ${runs} times, and each time a key that it read through tx changed before its commit; use tx.increment for a counter, read a busy key with kv.get if the commit need not depend on it, or give tasks that share a key the same ordering key`,
    );
  }
}

/** The error of reading the result of a task that has succeeded without storing it. */
export function droppedResultError(prefix: string, id: string, reason: string): KvorumError {
  const message = `task ${prefix}${id} has succeeded, but its result was not stored (${reason}); let the handler return nothing, or only plain data of at most 512 KiB`;
  return new KvorumError('INVALID_VALUE', message, { details: { id, reason: 'droppedResult' } });
}

/** Turns the error of a check into one that is not retried, because the same code would fail it again. */
export function rethrowAsFatal<T>(check: () => T): T {
  try {
    return check();
  } catch (cause) {
    if (!KvorumError.is(cause)) throw cause;
    throw Object.assign(new Fatal(cause.message, { cause }), { code: cause.code });
  }
}

/** Decodes the payload of a decision to undo. The record's own error may be that of a later, failed undo. */
export function decodeUndoCause(payload: Uint8Array): TaskFailure | undefined {
  return schemalessSerializer.decode('', payload) as TaskFailure | undefined;
}

export function interruptedError(reason: string): KvorumError {
  return new KvorumError('ABORTED', reason);
}

export function leaseLostError(): KvorumError {
  return new KvorumError('LEASE_NOT_FOUND', 'the worker lost its lease; its tasks will run again');
}

export function isRetriable(error: unknown): boolean {
  return !isFatal(error) && !KvorumError.is(error, 'TOO_LARGE');
}
