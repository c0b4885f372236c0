// A cancellation scope for a wait, which ends on an abort signal, a deadline or an explicit error such as a
// lost lease. Ending the scope does not stop the awaited operation: the code that started it must clean it
// up.

import { KvorumError } from '../../base/errors.js';
import { isAborted, cancelOnAbort, abortReason, stopListening } from './abort-signals.js';
import type { ClientEngine } from '../engine/engine.js';
import { timeoutMsMax } from '../../wire/limits.js';

export class WaitScope {
  readonly #cleanups: (() => void)[] = [];
  readonly #pendingRejects = new Set<(error: KvorumError) => void>();
  #endError: KvorumError | undefined;

  /** The error that ended the scope, if it has ended. */
  get endError(): KvorumError | undefined {
    return this.#endError;
  }

  /** Ends the scope when the signal aborts. Throws INVALID_ARGUMENT if no listener can be added. */
  endOnAbort(signal: AbortSignal | undefined, errorOf: (cause: unknown) => KvorumError): void {
    if (signal === undefined) return;
    const call = { cancel: (cause: unknown): void => this.#finish(errorOf(cause)) };
    cancelOnAbort(signal, call);
    this.#cleanups.push(() => stopListening(signal, call));
    if (isAborted(signal)) call.cancel(abortReason(signal));
  }

  endAfter(engine: ClientEngine, timeMs: number, errorOf: () => KvorumError): void {
    const timer = engine.createTimer(() => this.#finish(errorOf()));
    this.#cleanups.push(() => timer.clear());
    timer.set(engine.nowMs() + timeMs);
  }

  /**
   * Settles like `awaited`, but rejects if the scope ends first. `onCancel` is then called to cancel the
   * operation.
   */
  race<T>(awaited: Promise<T>, onCancel?: () => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = (error: KvorumError): void => {
        onCancel?.();
        reject(error);
      };
      if (this.#endError === undefined) this.#pendingRejects.add(stop);
      else stop(this.#endError);
      const settled = (): void => void this.#pendingRejects.delete(stop);
      void awaited.then(resolve, reject).then(settled);
    });
  }

  /** Calls `listener` synchronously when the scope ends. */
  onEnd(listener: (error: KvorumError) => void): void {
    if (this.#endError === undefined) this.#pendingRejects.add(listener);
    else listener(this.#endError);
  }

  /** Calls `cleanup` when the scope ends or is closed. */
  onClose(cleanup: () => void): void {
    this.#cleanups.push(cleanup);
  }

  /** Ends the scope with `error`. */
  stop(error: KvorumError): void {
    this.#finish(error);
  }

  /** Removes the scope's signal listeners and timers. */
  close(): void {
    for (const stop of this.#cleanups.splice(0)) stop();
  }

  #finish(error: KvorumError): void {
    if (this.#endError !== undefined) return;
    this.#endError = error;
    this.close();
    for (const stop of [...this.#pendingRejects]) stop(error);
  }
}

export interface WaitLimits {
  /** 0 means a single attempt. */
  readonly waitMs: number | undefined;
  /** The time limit of that single attempt. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Creates the scope for a recipe's wait. `what` names the recipe in error messages. */
export function createWaitScope(engine: ClientEngine, what: string, limits: WaitLimits): WaitScope {
  const { waitMs, timeoutMs, signal } = limits;
  const scope = new WaitScope();
  scope.endOnAbort(signal, (cause) => new KvorumError('ABORTED', `${what} was aborted`, { cause }));
  if (waitMs === 0) {
    const message = `${what}: no response within ${timeoutMs} ms; check that a majority of the nodes is running`;
    scope.endAfter(engine, timeoutMs, () => new KvorumError('UNAVAILABLE', message));
  } else if (waitMs !== undefined) {
    const timeoutError = (): KvorumError => new KvorumError('TIMEOUT', `${what}: timed out after waiting ${waitMs} ms`);
    scope.endAfter(engine, waitMs, timeoutError);
  }
  return scope;
}

/**
 * The `timeoutMs` of one of several requests that share a deadline. It is rounded up and clamped, because
 * rounding could push the longest timeout over the limit.
 */
export function timeLeftMs(deadlineMs: number, nowMs: number): number {
  return Math.min(Math.max(1, Math.ceil(deadlineMs - nowMs)), timeoutMsMax);
}
