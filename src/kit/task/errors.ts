// The error of a task that did not succeed, and the internal errors that end a run.

import { KvorumError } from '../../base/errors.js';
import { isFatal, type ErrorRecord } from '../common/errors.js';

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

/** The steps of the handler differ from those in the journal. */
export class JournalMismatch extends Error {
  override readonly name: string = 'JournalMismatch';

  constructor(step: number, recorded: string | undefined, called: string | undefined) {
    const show = (name: string | undefined): string => (name === undefined ? 'none' : JSON.stringify(name));
    super(
      `step ${step + 1} is ${show(recorded)} in the journal, but ${show(called)} in the handler; run the earlier code until this task ends, and give incompatible code a new prefix`,
    );
  }
}

export function interruption(reason: string): KvorumError {
  return new KvorumError('ABORTED', reason);
}

export function leaseLostError(): KvorumError {
  return new KvorumError('LEASE_NOT_FOUND', 'the worker lost its lease; its tasks will run again');
}

export function isRetriable(error: unknown): boolean {
  return !isFatal(error) && !KvorumError.is(error, 'TOO_LARGE');
}
