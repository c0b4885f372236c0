// The pending `next` calls of one of the client's async iterators (watches, backups), served in order. Each
// pending call is reported to the engine with `beginCallerWait`, which keeps the process alive and must be matched
// by an `endCallerWait`.

import type { KvorumError } from '../../base/errors.js';
import type { ClientEngine } from '../engine/engine.js';

interface PendingRead<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void;
  readonly reject: (error: KvorumError) => void;
}

export const doneResult: IteratorResult<never, undefined> = { done: true, value: undefined };

export class PendingReads<T> {
  readonly #engine: ClientEngine;
  readonly #reads: PendingRead<T>[] = [];
  #hasEnded = false;
  /** The error that ended the iterator. Only the first `next` call receives it. */
  #error: KvorumError | undefined;

  constructor(engine: ClientEngine) {
    this.#engine = engine;
  }

  get isWaiting(): boolean {
    return this.#reads.length > 0;
  }

  /** Waits for the next value or the end. */
  wait(): Promise<IteratorResult<T, undefined>> {
    const error = this.#error;
    this.#error = undefined;
    if (error !== undefined) return Promise.reject(error);
    if (this.#hasEnded) return Promise.resolve(doneResult);
    this.#engine.beginCallerWait();
    return new Promise((resolve, reject) => this.#reads.push({ resolve, reject }));
  }

  /** Returns false if no caller is waiting. */
  deliver(value: T): boolean {
    const pending = this.#reads.shift();
    if (pending === undefined) return false;
    this.#engine.endCallerWait();
    pending.resolve({ done: false, value });
    return true;
  }

  /** Ends the iterator. CLOSED counts as a normal end. */
  end(error: KvorumError | undefined): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#error = error?.code === 'CLOSED' ? undefined : error;
    for (const pending of this.#reads.splice(0)) {
      this.#engine.endCallerWait();
      if (this.#error === undefined) pending.resolve(doneResult);
      else pending.reject(this.#error);
      this.#error = undefined;
    }
  }
}
