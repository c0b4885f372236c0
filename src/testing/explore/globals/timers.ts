// Node's timer functions in virtual time, for the code of one host.

import { AsyncResource } from 'node:async_hooks';
import { timeoutMsMax } from '../../../wire/limits.js';
import { timerSource } from './calendar.js';
import { currentHost, currentWork, type Host } from './host.js';

type TimerCallback = (...parameters: unknown[]) => void;

interface TimerOptions {
  readonly signal?: AbortSignal | undefined;
  readonly ref?: boolean | undefined;
}

/** An immediate takes some time, so that a loop of them lets the cluster make progress. */
export const immediateDelayMs = 0.02;

/** Far above the numbers of real timers. */
let lastTimerId = 2 ** 40;

/** Stands in for Node's timeout and immediate objects. */
export class VirtualTimer {
  readonly #host: Host;
  readonly #delayMs: number;
  readonly #callback: () => void;
  readonly #isRepeating: boolean;
  #cancel: (() => void) | undefined;
  #id: number | undefined;
  #isClosed = false;
  #isPending = false;
  #hasRef = true;
  #releaseProcess: (() => void) | undefined;

  constructor(host: Host, delayMs: number, isRepeating: boolean, callback: TimerCallback, parameters: unknown[]) {
    this.#host = host;
    this.#delayMs = delayMs;
    // As in Node, the callback runs in the asynchronous context that has set the timer.
    const resource = new AsyncResource('VirtualTimer', { requireManualDestroy: true });
    const work = currentWork();
    this.#callback = () => resource.runInAsyncScope(() => host.run(() => callback.apply(this, parameters), work));
    this.#isRepeating = isRepeating;
    host.events.onTimerSet(delayMs, () => !this.#isPending);
    this.refresh();
  }

  refresh(): this {
    if (this.#isClosed) return this;
    const [host, delayMs] = [this.#host, this.#delayMs];
    const set = (leftMs: number, onDue: () => void): (() => void) => {
      const handle = host.setTimer(leftMs, onDue);
      return () => host.clearTimer(handle);
    };
    this.#cancel?.();
    this.#cancel = host.calendar.setTimer({ delayMs, source: timerSource(delayMs), host }, set, () => {
      if (this.#isRepeating) this.refresh();
      else this.#update(false, this.#hasRef);
      this.#callback();
    });
    return this.#update(true, this.#hasRef);
  }

  close(): this {
    this.#isClosed = true;
    this.#cancel?.();
    if (this.#id !== undefined) this.#host.timersById.delete(this.#id);
    return this.#update(false, this.#hasRef);
  }

  ref(): this {
    return this.#update(this.#isPending, true);
  }

  unref(): this {
    return this.#update(this.#isPending, false);
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.toPrimitive](): number {
    this.#id ??= ++lastTimerId;
    this.#host.timersById.set(this.#id, this);
    return this.#id;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #update(isPending: boolean, hasRef: boolean): this {
    this.#isPending = isPending;
    this.#hasRef = hasRef;
    this.#releaseProcess?.();
    this.#releaseProcess = isPending && hasRef ? this.#host.keepAlive() : undefined;
    return this;
  }
}

/** Node's rule for the delay of a timer. */
export function toDelayMs(given: unknown): number {
  const delayMs = Number(given);
  if (delayMs > timeoutMsMax && delayMs < Infinity) currentHost()?.events.onTimerOverflow?.(delayMs);
  return delayMs >= 1 && delayMs <= timeoutMsMax ? Math.trunc(delayMs) : 1;
}

/** The `setTimeout` of node:timers/promises. */
export function sleep(
  host: Host,
  delayMs: number,
  value?: unknown,
  { signal, ref }: TimerOptions = {},
): Promise<unknown> {
  if (signal?.aborted === true) return Promise.reject(abortError(signal));
  return new Promise((resolve, reject) => {
    const onDue = (): void => {
      signal?.removeEventListener('abort', onAbort);
      resolve(value);
    };
    const timer = new VirtualTimer(host, delayMs, false, onDue, []);
    if (ref === false) timer.unref();
    const onAbort = (): void => {
      timer.close();
      reject(abortError(signal));
    };
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** The `setInterval` of node:timers/promises. Like Node's, it remembers the ticks that a slow reader has missed. */
export async function* tick(
  host: Host,
  delayMs: number,
  value?: unknown,
  { signal, ref }: TimerOptions = {},
): AsyncGenerator<unknown> {
  let unreadCount = 0;
  let wake = (): void => undefined;
  const onAbort = (): void => wake();
  const onDue = (): void => {
    unreadCount++;
    wake();
  };
  const timer = new VirtualTimer(host, delayMs, true, onDue, []);
  if (ref === false) timer.unref();
  signal?.addEventListener('abort', onAbort);
  try {
    while (signal?.aborted !== true) {
      if (unreadCount === 0) await new Promise<void>((resolve) => (wake = resolve));
      for (; unreadCount > 0; unreadCount--) yield value;
    }
    throw abortError(signal);
  } finally {
    timer.close();
    signal?.removeEventListener('abort', onAbort);
  }
}

export function timeoutSignal(host: Host, delayMs: number): AbortSignal {
  const controller = new AbortController();
  const abort = (): void =>
    controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'));
  new VirtualTimer(host, toDelayMs(delayMs), false, abort, []).unref();
  return controller.signal;
}

function abortError(signal: AbortSignal | undefined): Error {
  const error = new Error('The operation was aborted', { cause: signal?.reason });
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' });
}
