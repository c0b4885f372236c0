// Connects callers' abort signals to calls. Each signal gets one listener, however many calls use it: a
// service may pass one signal to thousands of calls, and Node warns above ten listeners. An exception from a
// signal's own methods must never reach a socket handler.

import { KvorumError } from '../../base/errors.js';
import type { RequestSubmitter } from '../engine/engine.js';
import type { EngineCallback, EngineRequest } from '../engine/requests.js';

/** An operation that a signal can cancel. */
export interface Cancellable {
  cancel(cause?: unknown): void;
}

/**
 * The single listener on one signal, and the calls that it cancels. The client's limit on pending requests
 * bounds their number.
 */
class SignalListener {
  readonly cancellables = new Set<Cancellable>();
  private readonly signal: AbortSignal;
  private readonly listener = (): void => this.onAbort();

  constructor(signal: AbortSignal) {
    this.signal = signal;
    try {
      signal.addEventListener('abort', this.listener);
    } catch (cause) {
      throw new KvorumError('INVALID_ARGUMENT', 'signal is unusable: its addEventListener threw (see cause)', {
        cause,
      });
    }
  }

  stop(): void {
    listenerBySignal.delete(this.signal);
    try {
      this.signal.removeEventListener('abort', this.listener);
    } catch {
      // No call uses the signal any more, so a leftover listener is harmless.
    }
  }

  private onAbort(): void {
    const calls = [...this.cancellables];
    const reason = abortReason(this.signal);
    for (const call of calls) call.cancel(reason);
  }
}

const listenerBySignal = new WeakMap<AbortSignal, SignalListener>();

export function isAborted(signal: AbortSignal | undefined): boolean {
  if (signal === undefined) return false;
  try {
    return signal.aborted;
  } catch {
    return false;
  }
}

/** The signal's abort reason, or `undefined` if reading it throws. */
export function abortReason(signal: AbortSignal | undefined): unknown {
  try {
    return signal?.reason;
  } catch {
    return undefined;
  }
}

/** Cancels `call` when the signal aborts. Throws INVALID_ARGUMENT if no listener can be added. */
export function cancelOnAbort(signal: AbortSignal, call: Cancellable): void {
  let listener = listenerBySignal.get(signal);
  if (listener === undefined) {
    listener = new SignalListener(signal);
    listenerBySignal.set(signal, listener);
  }
  listener.cancellables.add(call);
}

/** Throws INVALID_ARGUMENT if no listener can be added to the signal. */
export function checkSignalAcceptsListener(signal: AbortSignal | undefined): void {
  if (signal === undefined) return;
  const call = { cancel: () => undefined };
  cancelOnAbort(signal, call);
  stopListening(signal, call);
}

/** Unregisters a finished call, and removes the listener after the last one. */
export function stopListening(signal: AbortSignal, call: Cancellable): void {
  const listener = listenerBySignal.get(signal);
  if (listener === undefined) return;
  listener.cancellables.delete(call);
  if (listener.cancellables.size === 0) listener.stop();
}

/**
 * Submits a request that the signal can cancel. Throws INVALID_ARGUMENT, before sending, if the signal is
 * unusable.
 */
export function submitAbortable(
  submitter: RequestSubmitter,
  request: EngineRequest,
  timeoutMs: number,
  signal: AbortSignal,
  done: EngineCallback,
): void {
  if (isAborted(signal)) {
    const cause = abortReason(signal);
    done(new KvorumError('ABORTED', 'the call was aborted before it was sent', { cause }));
    return;
  }
  let pending: Cancellable | undefined = undefined;
  const call = { cancel: (cause: unknown): void => pending?.cancel(cause) };
  cancelOnAbort(signal, call);
  pending = submitter.submitCancellable(request, timeoutMs, (result) => {
    stopListening(signal, call);
    done(result);
  });
}
