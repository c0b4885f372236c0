// Orders the asynchronous calls of collections within one transaction, and fails the transaction if a write was
// refused and nothing handles that refusal. A synchronous write needs neither, because it throws at once.

import * as check from '../arguments.js';
import { findScopeControl, type ScopeControl } from '../transactions/control.js';
import type { TransactionScope } from '../transactions/types.js';

/** The calls of a transaction for which later ones wait. These promises never reject. */
interface PendingCalls {
  /** The end of the latest write of any collection. */
  lastWrite: Promise<void> | undefined;
  /** The same for each collection, by its prefix. */
  readonly lastWriteByPrefix: Map<string, Promise<void>>;
  /** The end of all queries of indexes so far. */
  queries: Promise<void> | undefined;
}

const pendingCallsByScope = new WeakMap<TransactionScope, PendingCalls>();

const ignore = (): void => undefined;

function pendingCallsOf(scope: TransactionScope): PendingCalls {
  const calls = pendingCallsByScope.get(scope) ?? {
    lastWrite: undefined,
    lastWriteByPrefix: new Map(),
    queries: undefined,
  };
  pendingCallsByScope.set(scope, calls);
  return calls;
}

/** Starts `read` once the earlier writes of the collection with this prefix are buffered, so that it sees them. */
export function readInOrder<T>(scope: TransactionScope, prefix: string, read: () => Promise<T>): Promise<T> {
  return pendingCallsByScope.get(scope)?.lastWriteByPrefix.get(prefix)?.then(read) ?? read();
}

/** A query of an index takes several reads, so later writes wait for it. It would otherwise see only a part of them. */
export function queryInOrder<T>(scope: TransactionScope, query: () => Promise<T>): Promise<T> {
  const calls = pendingCallsOf(scope);
  const done = calls.lastWrite?.then(query) ?? query();
  calls.queries = Promise.allSettled([calls.queries, done]).then(ignore);
  return done;
}

/**
 * Runs a write in two phases. `prepare` starts at once, so the reads of concurrent writes share their round trip. The
 * function that it returns runs after all earlier writes, because two puts would otherwise miss each other's entries.
 */
export function writeInOrder<T>(
  scope: TransactionScope,
  prefix: string,
  prepare: () => Promise<() => T | Promise<T>>,
): Promise<T> {
  const write: WriteState = { isPending: true, isObserved: false };
  let control: ScopeControl | undefined;
  try {
    control = findScopeControl(scope);
    control?.verifyBeforeCommit(() => verify(write));
  } catch (error) {
    return Promise.reject(error as Error);
  }
  const calls = pendingCallsOf(scope);
  const earlier = calls.queries === undefined ? calls.lastWrite : Promise.all([calls.lastWrite, calls.queries]);
  const run = async (): Promise<T> => {
    try {
      const apply = await prepare().finally(() => earlier);
      return await apply();
    } catch (error) {
      write.failure = { error };
      throw error;
    } finally {
      write.isPending = false;
      if (calls.lastWrite === end) calls.lastWrite = undefined;
      if (calls.lastWriteByPrefix.get(prefix) === end) calls.lastWriteByPrefix.delete(prefix);
    }
  };
  const done = run();
  const end = done.then(ignore, ignore);
  calls.lastWrite = end;
  calls.lastWriteByPrefix.set(prefix, end);
  // Behind a wrapper, the transaction cannot learn of a refusal, which therefore stays an ordinary rejection.
  if (control === undefined) return done.then((result) => result);
  const observed = ObservedPromise.of(done, write);
  // The transaction reports a refusal that nothing handles, so it must not also end the process.
  void Promise.prototype.then.call(observed, undefined, ignore);
  return observed;
}

interface WriteState {
  isPending: boolean;
  /** Whether the write is awaited, or has a handler for its rejection. */
  isObserved: boolean;
  failure?: { readonly error: unknown };
}

function verify({ isPending, isObserved, failure }: WriteState): void {
  if (failure !== undefined && !isObserved) throw failure.error;
  if (!isPending) return;
  throw check.invalidArgumentError(
    'a write of a collection was still pending at the end of its transaction; await every call on in(tx); nothing was changed',
  );
}

/** Records whether its rejection has a handler. It is a subclass because `await` bypasses the `then` of a plain promise. */
class ObservedPromise<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;
  #write: WriteState | undefined;

  static of<T>(source: Promise<T>, write: WriteState | undefined): Promise<T> {
    const promise = new ObservedPromise<T>((resolve, reject) => void source.then(resolve, reject));
    promise.#write = write;
    return promise;
  }

  override then<Fulfilled = T, Rejected = never>(
    onFulfilled?: ((value: T) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    const next = super.then(onFulfilled, onRejected);
    if (typeof onRejected !== 'function') return ObservedPromise.of(next, this.#write);
    if (this.#write !== undefined) this.#write.isObserved = true;
    return next;
  }

  /** `finally` passes the rejection on, so it does not count as a handler. */
  override finally(onFinally?: (() => void) | null): Promise<T> {
    return ObservedPromise.of(super.then().finally(onFinally), this.#write);
  }
}
