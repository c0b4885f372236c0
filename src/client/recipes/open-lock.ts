// Implements the `Lock` object that a caller gets once it holds a lock. The object provides the abort signal,
// releases the lock, and records whether the lock was lost before its release.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { checkKey, checkOptions, noOptions } from '../arguments.js';
import { cancelOnAbort, stopListening } from '../calls/abort-signals.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import type { OpenLease } from '../leases/open-lease.js';
import type { CallOptions, LeaseState } from '../options.js';
import { WaitScope } from '../calls/wait-scope.js';
import type { WaitQueue } from './wait-queue.js';
import type { Lock } from './types.js';
import { defineInspectFields } from '../calls/printable.js';
import { Fence, withoutFences } from '../calls/fences.js';

const defaultReleaseTimeoutMs = 10_000;
/** Stands in for the "released" error, which takes 30 µs to create and is rarely read. */
const releasedSentinel = Symbol('released');

export class OpenLock implements Lock {
  readonly name: string;
  readonly token: Revision;
  readonly lease: LeaseState;
  readonly #engine: ClientEngine;
  readonly #waitQueue: WaitQueue;
  /** The lease that was granted for this lock alone, or `undefined` if the caller supplied the lease. */
  readonly #ownedLease: OpenLease | undefined;
  /** Releases the local mutex, so that this client's next call for the same lock and lease can start. */
  readonly #releaseLocalMutex: () => void;
  /** Called when the lock is no longer held. */
  readonly #onEnded: () => void;
  readonly #leaseLossListener = { cancel: (cause: unknown): void => this.#finish(cause) };
  /** The reason why the lock is no longer held, or `undefined` while it is held. */
  #endReason: unknown;
  /** Created on first access to `signal`. */
  #controller: AbortController | undefined;
  /** Set if the lock runs a function. */
  #fence: Fence | undefined;
  #releasePromise: Promise<void> | undefined;
  /** The release found that the key had been deleted. */
  #wasDeleted = false;

  constructor(
    engine: ClientEngine,
    waitQueue: WaitQueue,
    held: {
      readonly name: string;
      readonly token: Revision;
      readonly lease: LeaseState;
      readonly ownedLease: OpenLease | undefined;
      readonly releaseLocalMutex: () => void;
      readonly onEnded: () => void;
    },
  ) {
    this.#engine = engine;
    this.#waitQueue = waitQueue;
    this.name = held.name;
    this.token = held.token;
    this.lease = held.lease;
    this.#ownedLease = held.ownedLease;
    this.#releaseLocalMutex = held.releaseLocalMutex;
    this.#onEnded = held.onEnded;
    cancelOnAbort(this.lease.signal, this.#leaseLossListener);
    if (this.lease.signal.aborted) this.#finish(this.lease.signal.reason);
  }

  get key(): string {
    return this.#waitQueue.key;
  }

  get isHeld(): boolean {
    return this.#endReason === undefined && this.lease.isAlive;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (!this.isHeld) this.#controller.abort(this.#abortReason);
    }
    return this.#controller.signal;
  }

  /** Runs `fn`, and guards the writes that it makes through `client` until the release. */
  runFenced<T>(client: object, fn: () => T): T {
    this.#fence = new Fence(client, this.name, { key: checkKey(this.key), createRevision: this.token });
    return this.#fence.run(fn);
  }

  async release(given: CallOptions = noOptions): Promise<void> {
    const options = checkOptions(given, 'release');
    const isFirst = this.#releasePromise === undefined;
    // Stop work under the lock first. `isHeld` checks the clock, so an expired lease is reported as the
    // reason.
    if (this.isHeld) this.#finish(releasedSentinel);
    this.#releasePromise ??= this.#fence?.end()?.then(() => this.#deleteKey(options)) ?? this.#deleteKey(options);
    if (isFirst) this.#releasePromise.then(this.#releaseLocalMutex, this.#releaseLocalMutex);
    const scope = new WaitScope();
    const { timeoutMs = defaultReleaseTimeoutMs, signal } = options;
    try {
      const message = `release of lock ${this.name}`;
      scope.endOnAbort(signal, (cause) => releasePendingError('ABORTED', `${message} was aborted`, cause));
      scope.endAfter(this.#engine, timeoutMs, () =>
        releasePendingError('TIMEOUT', `${message}: no response before the timeout`),
      );
      await scope.race(this.#releasePromise);
    } finally {
      scope.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(() => undefined);
  }

  /**
   * The reason why the lock was lost before its release, or `undefined` if it was not lost. The value is
   * final once the release has completed.
   */
  get lossReason(): unknown {
    if (this.#wasDeleted && this.#endReason === releasedSentinel) {
      return new KvorumError('GUARD_FAILED', 'its key was deleted, or its lease was revoked');
    }
    return this.isHeld || this.#endReason === releasedSentinel ? undefined : this.#endReason;
  }

  /**
   * Aborts the signal. The lease, the local mutex and, if it still exists, the key are kept until the
   * release.
   */
  markLost(cause: KvorumError): void {
    // `isHeld` checks the clock first, so an expired lease takes precedence as the reason.
    if (this.isHeld) this.#finish(cause);
  }

  async #deleteKey(options: CallOptions): Promise<void> {
    const [began, remainingMs] = [this.#engine.readClocks(), this.lease.remainingMs];
    const guard = { key: this.key, token: this.token };
    const existed = await (this.#ownedLease?.revokeAndCheckGuard(guard, options) ??
      this.#waitQueue.dequeue(this.token));
    // A missing key counts as deleted only if the lease cannot have expired yet. Otherwise the key may have
    // expired during a slow release, after the holder had finished its work.
    this.#wasDeleted = !existed && this.#engine.elapsedMs(began) < remainingMs;
  }

  #finish(cause: unknown): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = cause;
    this.#onEnded();
    stopListening(this.lease.signal, this.#leaseLossListener);
    withoutFences(() => this.#controller?.abort(this.#abortReason));
  }

  get #abortReason(): unknown {
    return this.#endReason === releasedSentinel
      ? new KvorumError('ABORTED', `lock ${this.name} was released`)
      : this.#endReason;
  }

  static {
    defineInspectFields(this.prototype, 'Lock', ({ name, key, token, lease, isHeld }) => ({
      name,
      key,
      token,
      lease,
      isHeld,
    }));
  }
}

rejectExtraArguments(OpenLock.prototype, { release: 1 });

function releasePendingError(code: 'ABORTED' | 'TIMEOUT', message: string, cause?: unknown): KvorumError {
  return new KvorumError(code, `${message}; the release continues in the background`, {
    outcome: 'unknown',
    cause,
  });
}
