// Runs a follower, a named consumer of an event log, in one process. The follower registers its cursor (its
// stored position), waits for its lock, handles events, and starts over after any error. The lock only
// prevents duplicate work. Correctness comes from comparing the cursor in every commit.

import { KvorumError } from '../../base/errors.js';
import type { CallOptions } from '../../client/index.js';
import { describeArgument, invalid, signalOf, timeoutOf } from '../../client/internal.js';
import { backoffMs, pause } from '../common/backoff.js';
import { checkName, checkOptions } from '../common/arguments.js';
import { onlyKey, waitForChange } from '../common/changes.js';
import { isTransient } from '../common/commit.js';
import { errorRecordOf, type ErrorRecord } from '../common/errors.js';
import { kitLimits } from '../common/limits.js';
import { ErrorListeners } from '../common/running.js';
import { isStamp, stampAfter } from '../common/stamps.js';
import { readCursor, skipEvent, writeCursor } from './cursors.js';
import { reportOf } from './inspect.js';
import { missingTypes, type FollowerPlan } from './plan.js';
import { FollowLoop } from './follow-loop.js';
import type { Follower, FollowerStatus } from './types.js';

export class OpenFollower implements Follower {
  readonly started: Promise<void>;
  readonly #plan: FollowerPlan;
  readonly #key: string;
  readonly #errors: ErrorListeners;
  /** Aborts when the follower stops permanently. `started` and `reached` fail with the abort reason. */
  readonly #stop = new AbortController();
  /** The pending `reached` calls. */
  readonly #waits = new Set<AbortController>();
  /** Resolves when the follower has stopped permanently. */
  readonly done: Promise<void>;
  /** Settles after the first attempt to register, whatever its outcome. */
  readonly #firstAttempt: Promise<void>;
  #onStarted: () => void = () => undefined;
  /** The revision that `from: 'now'` means. It is kept in case a restore removes the cursor. */
  #nowRevision = Infinity;
  #isFollowing = false;
  #error: ErrorRecord | undefined;

  constructor(plan: FollowerPlan) {
    this.#plan = plan;
    this.#key = plan.store.keys.cursor(plan.name);
    this.#errors = new ErrorListeners(`follower ${plan.name} of ${plan.store.keys.prefix}`);
    const { signal } = this.#stop;
    this.started = new Promise((resolve, reject) => {
      this.#onStarted = resolve;
      signal.addEventListener('abort', () => {
        reject(signal.reason as Error);
        for (const wait of this.#waits) wait.abort(signal.reason);
      });
    });
    this.started.catch(() => undefined);
    const registering = this.#register();
    this.#firstAttempt = registering.catch(() => undefined);
    plan.store.noteRegistering(this.#firstAttempt);
    this.done = this.#run(registering);
  }

  async status(): Promise<FollowerStatus> {
    const { store, name, kind, types } = this.#plan;
    await this.#firstAttempt;
    const { cursor = { kind, position: '', types } } = await readCursor(store.kv, this.#key);
    const report = await reportOf(store.kv, store.keys, name, { ...cursor, kind });
    const active = report.blocked === undefined ? 'following' : 'blocked';
    return {
      ...report,
      error: this.#error,
      state: this.#stop.signal.aborted ? 'closed' : this.#isFollowing ? active : 'standby',
    };
  }

  async reached(position: string, options: CallOptions = {}): Promise<void> {
    const { kv } = this.#plan.store;
    const given = checkOptions(options, 'reached', ['timeoutMs', 'signal']);
    if (!isStamp(position)) {
      throw invalid(
        `position must be the 20 hexadecimal digits of an event, not ${describeArgument(position)}`,
      );
    }
    const [timeoutMs, signal] = [timeoutOf(given.timeoutMs, kitLimits.delayMsMax), signalOf(given.signal)];
    const wait = new AbortController();
    const onAbort = (): void =>
      wait.abort(new KvorumError('ABORTED', 'reached() was aborted', { cause: signal?.reason }));
    const message = `the follower ${this.#plan.name} did not reach ${position} within ${timeoutMs} ms; see its status()`;
    const cancel = kv.clock.setTimer(timeoutMs, (isClosed) =>
      wait.abort(isClosed ? closedError() : new KvorumError('TIMEOUT', message)),
    );
    signal?.addEventListener('abort', onAbort);
    if (signal?.aborted === true) onAbort();
    if (this.#stop.signal.aborted) wait.abort(this.#stop.signal.reason);
    this.#waits.add(wait);
    try {
      await this.#waitUntil(position, wait.signal);
    } finally {
      cancel();
      this.#waits.delete(wait);
      signal?.removeEventListener('abort', onAbort);
    }
  }

  async #waitUntil(position: string, signal: AbortSignal): Promise<void> {
    const { kv } = this.#plan.store;
    for (;;) {
      try {
        const { cursor, revision } = await readCursor(kv, this.#key, { signal });
        if (cursor?.kind === 'forgotten') throw this.#forgottenError();
        if (cursor !== undefined && cursor.position >= position) return;
        await waitForChange(kv, [onlyKey(this.#key)], revision, signal);
      } catch (error) {
        signal.throwIfAborted();
        if (!isTransient(error)) throw error;
        await kv.clock.sleep(100);
      }
    }
  }

  async skip(id: string): Promise<void> {
    await skipEvent(this.#plan.store.kv, this.#key, checkName(id, 'id'));
  }

  on(event: 'error', listener: (error: Error) => void): this {
    this.#errors.add(event, listener);
    return this;
  }

  off(event: 'error', listener: (error: Error) => void): this {
    this.#errors.remove(event, listener);
    return this;
  }

  close(): Promise<void> {
    this.#stop.abort(closedError());
    return this.done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(first: Promise<void>): Promise<void> {
    const { kv } = this.#plan.store;
    const { signal } = this.#stop;
    let registering: Promise<void> | undefined = first;
    for (let failures = 0; !signal.aborted; registering = undefined) {
      const startMs = kv.clock.nowMs();
      try {
        await (registering ?? this.#register());
        await this.#standBy();
        await this.#follow();
      } catch (error) {
        if (signal.aborted) return;
        if (!KvorumError.is(error, 'CLOSED')) this.#report(error);
        if (isFinal(error)) this.#stop.abort(error);
        failures = kv.clock.nowMs() - startMs > 10_000 ? 1 : failures + 1;
        if (!(await pause(kv.clock, backoffMs(kv.clock, failures, 100, 5_000), signal)))
          this.#stop.abort(closedError());
      }
    }
  }

  /**
   * Creates the cursor, or adds this process's event types to it. A process that has no handlers for the
   * added types then stops following, so that it cannot skip those events.
   */
  async #register(): Promise<void> {
    const { store, kind, from, types } = this.#plan;
    const { signal } = this.#stop;
    await store.check(signal);
    for (let isDone = false; !isDone;) {
      const state = await this.#readOwnCursor();
      this.#nowRevision = Math.min(this.#nowRevision, state.revision);
      const position = from === 'now' ? stampAfter(this.#nowRevision) : '';
      const { cursor = { kind, types: [], position } } = state;
      const all = [...new Set([...cursor.types, ...types])].sort();
      const isKnown = state.cursor !== undefined && all.length === cursor.types.length;
      isDone =
        isKnown ||
        missingTypes(this.#plan, cursor).length > 0 ||
        (await writeCursor(store.kv, state, { ...cursor, types: all }, signal));
    }
    this.#onStarted();
  }

  /** Waits while the cursor lists event types for which this process has no handler. */
  async #standBy(): Promise<void> {
    for (let isReported = false; ; isReported = true) {
      const { cursor, revision } = await this.#readOwnCursor();
      const missing = cursor === undefined ? [] : missingTypes(this.#plan, cursor);
      if (missing.length === 0) return;
      const message = `the follower ${this.#plan.name} also handles ${missing.join(', ')}, so this process stands by; add the handlers, or give them as undefined to drop them`;
      if (!isReported) this.#report(new KvorumError('CONFLICT', message, { details: { missing } }));
      const { kv } = this.#plan.store;
      await waitForChange(kv, [onlyKey(this.#key)], revision, this.#stop.signal);
      await pause(kv.clock, 1_000, this.#stop.signal);
    }
  }

  async #follow(): Promise<void> {
    const { store, name, ttlMs } = this.#plan;
    const stopped = this.#stop.signal;
    const lock = await store.kv.lock(store.keys.lock(name), { ttlMs, signal: stopped });
    const loop = new AbortController();
    const end = (): void => loop.abort(stopped.aborted ? stopped.reason : lock.signal.reason);
    for (const signal of [stopped, lock.signal]) signal.addEventListener('abort', end);
    if (stopped.aborted || lock.signal.aborted) end();
    this.#isFollowing = true;
    this.#error = undefined;
    try {
      await new FollowLoop(this.#plan, loop.signal, (error) => this.#errors.emit(error)).run();
    } catch (error) {
      loop.signal.throwIfAborted();
      throw error;
    } finally {
      this.#isFollowing = false;
      stopped.removeEventListener('abort', end);
      await lock[Symbol.asyncDispose]();
    }
  }

  async #readOwnCursor(): ReturnType<typeof readCursor> {
    const { store, name, kind } = this.#plan;
    const state = await readCursor(store.kv, this.#key, { signal: this.#stop.signal });
    const found = state.cursor?.kind ?? kind;
    if (found === kind) return state;
    if (found === 'forgotten') throw this.#forgottenError();
    throw invalid(
      `the name ${name} is used with ${found} on the log ${store.keys.prefix}; choose another for ${kind}`,
    );
  }

  #report(error: unknown): void {
    this.#error = errorRecordOf(error);
    this.#errors.emit(error);
  }

  #forgottenError(): KvorumError {
    const { store, name } = this.#plan;
    return invalid(
      `the follower ${name} of the log ${store.keys.prefix} was forgotten; follow under a new name`,
    );
  }
}

/** Whether a follower cannot recover from the error by waiting. */
function isFinal(error: unknown): boolean {
  if (!KvorumError.is(error)) return false;
  // Compacted history only interrupts a read, but trimmed events are gone.
  if (error.code === 'COMPACTED') return 'floor' in error.details;
  return ['CLOSED', 'INVALID_ARGUMENT', 'FUTURE_REVISION'].includes(error.code);
}

function closedError(): KvorumError {
  return new KvorumError('CLOSED', 'the follower was closed');
}
