// What ends a wait before its time: the caller's signal, a time, a lease that is lost. What was waited for
// goes on by itself: whoever began it looks after it.

import { KvorumError } from '../base/errors.js';
import { isAborted, listenTo, reasonOf, stopListening } from './abort-signals.js';
import type { ClientEngine } from './engine/engine.js';

export class Patience {
  readonly #stops: (() => void)[] = [];
  readonly #waiting = new Set<(error: KvorumError) => void>();
  #end: KvorumError | undefined;

  /** Why it is over. */
  get end(): KvorumError | undefined {
    return this.#end;
  }

  /** Throws INVALID_ARGUMENT when the signal cannot be listened to. */
  endWith(signal: AbortSignal | undefined, errorOf: (cause: unknown) => KvorumError): void {
    if (signal === undefined) return;
    const call = { cancel: (cause: unknown): void => this.#over(errorOf(cause)) };
    listenTo(signal, call);
    this.#stops.push(() => stopListening(signal, call));
    if (isAborted(signal)) call.cancel(reasonOf(signal));
  }

  endAfter(engine: ClientEngine, timeMs: number, errorOf: () => KvorumError): void {
    const alarm = engine.alarm(() => this.#over(errorOf()));
    this.#stops.push(() => alarm.clear());
    alarm.set(engine.nowMs() + timeMs);
  }

  /** Rejects when the wait is over first. `whenOver`: to end what is awaited then. */
  race<T>(awaited: Promise<T>, whenOver?: () => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const stop = (error: KvorumError): void => {
        whenOver?.();
        reject(error);
      };
      if (this.#end === undefined) this.#waiting.add(stop);
      else stop(this.#end);
      const settled = (): void => void this.#waiting.delete(stop);
      awaited.then(resolve, reject).finally(settled);
    });
  }

  /** Calls `listener` in the same step in which the wait ends. */
  onEnd(listener: (error: KvorumError) => void): void {
    if (this.#end === undefined) this.#waiting.add(listener);
    else listener(this.#end);
  }

  /** It is over now. */
  stop(error: KvorumError): void {
    this.#over(error);
  }

  /** Nobody waits any more. */
  close(): void {
    for (const stop of this.#stops.splice(0)) stop();
  }

  #over(error: KvorumError): void {
    if (this.#end !== undefined) return;
    this.#end = error;
    this.close();
    for (const stop of [...this.#waiting]) stop(error);
  }
}

export interface WaitLimits {
  /** 0: try once. */
  readonly waitMs: number | undefined;
  /** How long a single try may take. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** `what` names the recipe in messages. */
export function patienceOf(engine: ClientEngine, what: string, limits: WaitLimits): Patience {
  const { waitMs, timeoutMs, signal } = limits;
  const patience = new Patience();
  patience.endWith(signal, (cause) => new KvorumError('ABORTED', `${what} was aborted`, { cause }));
  if (waitMs === 0) {
    const message = `${what}: no response within ${timeoutMs} ms; check that a majority of the nodes runs`;
    patience.endAfter(engine, timeoutMs, () => new KvorumError('UNAVAILABLE', message));
  } else if (waitMs !== undefined) {
    const late = (): KvorumError => new KvorumError('TIMEOUT', `${what}: nothing came within ${waitMs} ms`);
    patience.endAfter(engine, waitMs, late);
  }
  return patience;
}
