// Runs a follower, a named reader of an event log, in one process. The follower registers its cursor (its
// stored position), waits for its lock, handles events, and starts over after any error. The lock only
// prevents duplicate work. Correctness comes from comparing the cursor in every commit.

import { KvorumError } from '../../base/errors.js';
import type { CallOptions } from '../../client/index.js';
import {
  describeArgument,
  invalidArgumentError,
  checkSignal,
  checkTimeout,
  rejectExtraArguments,
  withoutFences,
} from '../../client/internal.js';
import { backoffMs, sleepUnlessAborted } from '../common/backoff.js';
import { checkName, checkOptions } from '../common/arguments.js';
import { singleKeyRange, waitForChange } from '../common/changes.js';
import { isTransient } from '../common/commit.js';
import { toErrorRecord, type ErrorRecord } from '../common/errors.js';
import { kitLimits } from '../common/limits.js';
import { ErrorListeners, parseGraceMs, type CloseOptions } from '../common/running.js';
import { isStamp, stampAfterRevision } from '../common/stamps.js';
import { CrashMarker } from './crash-marker.js';
import { readCursor, skipEvent, writeCursor } from './cursors.js';
import { readFollowerReport } from './inspect.js';
import type { FollowerSettings } from './plan.js';
import { FollowLoop, type IncompatibleEvent } from './follow-loop.js';
import { startTrimming } from './retention.js';
import { StagedShutdown } from './shutdown.js';
import type { Follower, FollowerStatus } from './types.js';

/** How long a follower that stops tries to release its lock. After that, the lock ends with its lease. */
const lockReleaseMsMax = 1_000;
/** How long a process leaves an event to other software before it looks again. The event may have been erased. */
const standbyRecheckMsMax = 30_000;

export class LogFollower implements Follower {
  readonly started: Promise<void>;
  readonly #settings: FollowerSettings;
  readonly #cursorKey: string;
  readonly #errors: ErrorListeners;
  /** Ends when the follower stops permanently. `started` and `reached` fail with the reason. */
  readonly #shutdown = new StagedShutdown();
  readonly #crashMarker: CrashMarker;
  /** The pending `reached` calls. */
  readonly #waitControllers = new Set<AbortController>();
  /** Resolves when the follower has stopped permanently. */
  readonly done: Promise<void>;
  /** Settles after the first attempt to register, whatever its outcome. */
  readonly #firstRegistration: Promise<void>;
  #onStarted: () => void = () => undefined;
  /** The revision that `from: 'now'` means. It is kept in case a restore removes the cursor. */
  #startRevision = Infinity;
  #isFollowing = false;
  /** Since the last failure, it has committed a batch, or has followed until it lost its lock. */
  #hasWorked = false;
  #lastError: ErrorRecord | undefined;
  /** The position of the last event that was reported as needing other software. */
  #reportedIncompatiblePosition = '';

  constructor(settings: FollowerSettings) {
    this.#settings = settings;
    this.#cursorKey = settings.store.keys.cursorKey(settings.name);
    this.#errors = new ErrorListeners(`follower ${settings.name} of ${settings.store.keys.prefix}`);
    this.#crashMarker = new CrashMarker(settings.store.kv);
    const signal = this.#shutdown.endSignal;
    this.started = new Promise((resolve, reject) => {
      this.#onStarted = resolve;
      signal.addEventListener('abort', () => {
        reject(signal.reason as Error);
        for (const wait of this.#waitControllers) wait.abort(signal.reason);
      });
    });
    this.started.catch(() => undefined);
    const registering = withoutFences(() => this.#register());
    this.#firstRegistration = registering.catch(() => undefined);
    settings.store.trackRegistration(this.#firstRegistration);
    this.done = withoutFences(() => this.#run(registering)).then(() => this.#shutdown.end(closedError()));
  }

  async status(): Promise<FollowerStatus> {
    const { store, name, kind, types } = this.#settings;
    await this.#firstRegistration;
    const { cursor = { kind, position: '', types } } = await readCursor(store.kv, this.#cursorKey);
    const report = await readFollowerReport(store.kv, store.keys, name, { ...cursor, kind });
    const active = report.blocked === undefined ? 'following' : 'blocked';
    return {
      ...report,
      error: this.#lastError,
      state: this.#shutdown.endSignal.aborted ? 'closed' : this.#isFollowing ? active : 'standby',
    };
  }

  async reached(position: string, options: CallOptions = {}): Promise<void> {
    const { kv } = this.#settings.store;
    const given = checkOptions(options, 'reached', ['timeoutMs', 'signal']);
    if (!isStamp(position)) {
      throw invalidArgumentError(
        `position must be the 20 hexadecimal digits of an event, not ${describeArgument(position)}`,
      );
    }
    const [timeoutMs, signal] = [checkTimeout(given.timeoutMs, kitLimits.delayMsMax), checkSignal(given.signal)];
    const wait = new AbortController();
    const onAbort = (): void =>
      wait.abort(new KvorumError('ABORTED', 'reached() was aborted', { cause: signal?.reason }));
    const message = `the follower ${this.#settings.name} did not reach ${position} within ${timeoutMs} ms; see its status()`;
    const cancel = kv.clock.setTimer(timeoutMs, (isClosed) =>
      wait.abort(isClosed ? closedError() : new KvorumError('TIMEOUT', message)),
    );
    signal?.addEventListener('abort', onAbort);
    if (signal?.aborted === true) onAbort();
    if (this.#shutdown.endSignal.aborted) wait.abort(this.#shutdown.endSignal.reason);
    this.#waitControllers.add(wait);
    try {
      await this.#waitForPosition(position, wait.signal);
    } finally {
      cancel();
      this.#waitControllers.delete(wait);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  async #waitForPosition(position: string, signal: AbortSignal): Promise<void> {
    const { kv } = this.#settings.store;
    for (;;) {
      try {
        const { cursor, revision } = await readCursor(kv, this.#cursorKey, { signal });
        if (cursor?.kind === 'forgotten') throw this.#followerForgottenError();
        if (cursor !== undefined && cursor.position >= position) return;
        await waitForChange(kv, [singleKeyRange(this.#cursorKey)], revision, signal);
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error)) throw error;
        await kv.clock.sleep(100);
      }
    }
  }

  async skip(id: string): Promise<void> {
    await skipEvent(this.#settings.store.kv, this.#cursorKey, checkName(id, 'id'));
  }

  on(event: 'error', listener: (error: Error) => void): this {
    this.#errors.add(event, listener);
    return this;
  }

  off(event: 'error', listener: (error: Error) => void): this {
    this.#errors.remove(event, listener);
    return this;
  }

  async close(options?: CloseOptions): Promise<void> {
    const graceMs = parseGraceMs(options);
    void withoutFences(() => this.#shutdown.drain(this.#settings.store.kv.clock, graceMs, closedError()));
    return this.done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(first: Promise<void>): Promise<void> {
    const { kv } = this.#settings.store;
    const signal = this.#shutdown.drainSignal;
    let registering: Promise<void> | undefined = first;
    for (let failures = 0; !signal.aborted; registering = undefined) {
      const startMs = kv.clock.nowMs();
      this.#hasWorked = false;
      try {
        await (registering ?? this.#register());
        await this.#crashMarker.clearMark({ signal });
        const mismatch = await this.#follow();
        if (mismatch !== undefined) await this.#standBy(mismatch);
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        if (!KvorumError.is(error, 'CLOSED')) this.#reportError(error);
        if (isUnrecoverable(error)) this.#shutdown.end(error);
        failures = this.#hasWorked || kv.clock.nowMs() - startMs > 10_000 ? 1 : failures + 1;
        if (!(await sleepUnlessAborted(kv.clock, backoffMs(kv.clock, failures, 100, 5_000), signal))) return;
      }
    }
  }

  /**
   * Creates the cursor, or adds this process's event types to it. A process that has no handlers for the
   * added types then stops at the first such event instead of passing over it.
   */
  async #register(): Promise<void> {
    const { store, kind, from, types } = this.#settings;
    const signal = this.#shutdown.drainSignal;
    await store.checkSettingsAndPosition(signal);
    // A full store may refuse the lock until the log has been trimmed.
    startTrimming(store);
    for (let isDone = false; !isDone;) {
      const state = await this.#readOwnCursor();
      this.#startRevision = Math.min(this.#startRevision, state.revision);
      const position = from === 'now' ? stampAfterRevision(this.#startRevision) : '';
      const { cursor = { kind, types: [], position } } = state;
      const all = [...new Set([...cursor.types, ...types])].sort();
      const isKnown = state.cursor !== undefined && all.length === cursor.types.length;
      isDone = isKnown || (await writeCursor(store.kv, state, { ...cursor, types: all }, signal));
    }
    this.#onStarted();
  }

  /** Leaves the lock to other processes until the event is done or its type is dropped. */
  async #standBy({ event, error }: IncompatibleEvent): Promise<void> {
    const { kv } = this.#settings.store;
    if (this.#reportedIncompatiblePosition !== event.position) this.#errors.emit(error);
    this.#reportedIncompatiblePosition = event.position;
    this.#lastError = toErrorRecord(error);
    const endMs = kv.clock.nowMs() + standbyRecheckMsMax;
    for (let leftMs = standbyRecheckMsMax; leftMs > 0; leftMs = endMs - kv.clock.nowMs()) {
      const { cursor, revision } = await this.#readOwnCursor();
      if (cursor === undefined || cursor.position >= event.position || !cursor.types.includes(event.type)) {
        this.#lastError = undefined;
        return;
      }
      await waitForChange(kv, [singleKeyRange(this.#cursorKey)], revision, this.#shutdown.drainSignal, leftMs);
    }
  }

  async #follow(): Promise<IncompatibleEvent | undefined> {
    const { store, name, ttlMs } = this.#settings;
    const marker = this.#crashMarker;
    const lock = await store.kv.lock(store.keys.lockName(name), { ttlMs, signal: this.#shutdown.drainSignal });
    const shutdown = new StagedShutdown();
    const unlink = shutdown.linkToParent(this.#shutdown);
    let withdrawing: Promise<void> | undefined;
    const withdraw = (): Promise<void> =>
      (withdrawing ??= marker.clearMark({ timeoutMs: lockReleaseMsMax }).catch(() => undefined));
    const onLost = (): void => {
      if (!KvorumError.is(lock.signal.reason, 'CLOSED')) marker.onLockLost();
      this.#hasWorked ||= this.#isFollowing;
      // A closing client accepts requests only until it has revoked its leases, so this cannot wait.
      void withdraw();
      shutdown.end(lock.signal.reason);
    };
    lock.signal.addEventListener('abort', onLost);
    if (lock.signal.aborted) onLost();
    this.#isFollowing = true;
    try {
      return await this.#runLoop(shutdown);
    } finally {
      this.#isFollowing = false;
      unlink();
      lock.signal.removeEventListener('abort', onLost);
      const time = this.#shutdown.drainSignal.aborted ? { timeoutMs: lockReleaseMsMax } : {};
      await Promise.all([withdraw(), lock.release(time).catch(() => undefined)]);
    }
  }

  async #runLoop(shutdown: StagedShutdown): Promise<IncompatibleEvent | undefined> {
    const loop = new FollowLoop(this.#settings, {
      shutdown,
      crashMarker: this.#crashMarker,
      reportError: (error) => this.#errors.emit(error),
      onProgress: () => (this.#lastError = undefined),
      onCommitted: () => (this.#hasWorked = true),
    });
    const { endSignal } = this.#shutdown;
    let onEnded = (): void => undefined;
    // A commit cannot be aborted, and a close must not wait for it through an outage.
    const stopped = new Promise<undefined>((resolve) => (onEnded = () => resolve(undefined)));
    endSignal.addEventListener('abort', onEnded);
    try {
      return await Promise.race([loop.run(), stopped]);
    } catch (error) {
      shutdown.endSignal.throwIfAborted();
      throw error;
    } finally {
      endSignal.removeEventListener('abort', onEnded);
    }
  }

  async #readOwnCursor(): ReturnType<typeof readCursor> {
    const { store, name, kind } = this.#settings;
    const state = await readCursor(store.kv, this.#cursorKey, { signal: this.#shutdown.drainSignal });
    const found = state.cursor?.kind ?? kind;
    if (found === kind) return state;
    if (found === 'forgotten') throw this.#followerForgottenError();
    throw invalidArgumentError(
      `the name ${name} is used with ${found} on the log ${store.keys.prefix}; choose another for ${kind}`,
    );
  }

  #reportError(error: unknown): void {
    this.#lastError = toErrorRecord(error);
    this.#errors.emit(error);
  }

  #followerForgottenError(): KvorumError {
    const { store, name } = this.#settings;
    return invalidArgumentError(
      `the follower ${name} of the log ${store.keys.prefix} was forgotten; follow under a new name`,
    );
  }
}

/** Whether a follower cannot recover from the error by waiting. */
function isUnrecoverable(error: unknown): boolean {
  if (!KvorumError.is(error)) return false;
  // Compacted history only interrupts a read, but trimmed events are gone.
  if (error.code === 'COMPACTED') return 'floor' in error.details;
  return ['CLOSED', 'INVALID_ARGUMENT', 'FUTURE_REVISION'].includes(error.code);
}

function closedError(): KvorumError {
  return new KvorumError('CLOSED', 'the follower was closed');
}

rejectExtraArguments<Follower>(LogFollower.prototype, { reached: 2, skip: 1 });
