// Defines `Running`, the handle of a background task worker or event log follower, and delivers its errors to
// listeners.

import { KvorumError } from '../../base/errors.js';
import { describeArgument, invalidArgumentError, listenersMax, platform } from '../../client/internal.js';
import { checkFunction, checkInteger, checkOptions } from './arguments.js';
import { toErrorRecord } from './errors.js';
import { kitLimits } from './limits.js';

/** The options of `close` on a worker, follower or subscription. */
export interface CloseOptions {
  /** How long running handlers may go on before they are aborted. 0 aborts them at once. Default 5,000. */
  readonly graceMs?: number | undefined;
}

/** Shorter than the ten seconds after which Docker kills a container that it stops. */
const graceMsDefault = 5_000;

/** Throws INVALID_ARGUMENT. */
export function parseGraceMs(options: CloseOptions = {}): number {
  // A bound `close` that listens for a signal is called with the signal's name.
  if (typeof options === 'string' && /^SIG[A-Z\d]+$/.test(options)) return graceMsDefault;
  const { graceMs = graceMsDefault } = checkOptions(options, 'close', ['graceMs']);
  return checkInteger(graceMs, 'graceMs', 0, kitLimits.delayMsMax);
}

/** A worker or follower. It runs in the background until it is closed, or its client is. */
export interface Running<Status = unknown> extends AsyncDisposable {
  /** Reads its lag, what blocks it, and since when. Fails with the same errors as `get`. */
  status(): Promise<Status>;
  /**
   * Adds a listener for the errors that it recovers from, such as a handler that threw. Without a listener,
   * they are process warnings.
   */
  on(event: 'error', listener: (error: Error) => void): this;
  /** Removes a listener. */
  off(event: 'error', listener: (error: Error) => void): this;
  /**
   * Stops taking work, lets running handlers finish for up to `graceMs`, records their progress and gives the rest
   * back. Fails only with INVALID_ARGUMENT. `await using` calls it too.
   */
  close(options?: CloseOptions): Promise<void>;
}

type ErrorListener = (error: Error) => unknown;

/** The `error` listeners of one `Running`. */
export class ErrorListeners {
  readonly #listeners = new Set<ErrorListener>();
  readonly #sourceName: string;
  #lastWarning: string | undefined;

  /** `sourceName` names the worker or follower in warnings. */
  constructor(sourceName: string) {
    this.#sourceName = sourceName;
  }

  add(event: string, listener: ErrorListener): void {
    checkEvent(event, listener);
    if (this.#listeners.size >= listenersMax && !this.#listeners.has(listener)) {
      const message = `the 'error' event has ${listenersMax} listeners already, which is the limit; remove some with off`;
      throw new KvorumError('OVERLOADED', message, { details: { listenersMax } });
    }
    this.#listeners.add(listener);
  }

  remove(event: string, listener: ErrorListener): void {
    checkEvent(event, listener);
    this.#listeners.delete(listener);
  }

  /** Never throws. */
  emit(thrown: unknown): void {
    const error = thrown instanceof Error ? thrown : new Error(toErrorRecord(thrown).message, { cause: thrown });
    if (this.#listeners.size === 0) this.#warn(toErrorRecord(error).message);
    const failed = (cause: unknown): void => this.#warn(`an error listener failed: ${toErrorRecord(cause).message}`);
    for (const listener of [...this.#listeners]) {
      try {
        const result = listener(error);
        if (result instanceof Promise) result.catch(failed);
      } catch (cause) {
        failed(cause);
      }
    }
  }

  /** Omits immediate repeats, because an outage produces the same error at every retry. */
  #warn(message: string): void {
    if (message !== this.#lastWarning) platform.warn(`${this.#sourceName}: ${message}`);
    this.#lastWarning = message;
  }
}

function checkEvent(event: string, listener: ErrorListener): void {
  if (event !== 'error') throw invalidArgumentError(`the only event is 'error', not ${describeArgument(event)}`);
  checkFunction(listener, 'the listener');
}
