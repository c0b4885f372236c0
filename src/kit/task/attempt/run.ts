// Runs user code for a task once: a handler with its steps, or one undo or confirm function. It owns the
// abort signal and the timeout. The reads and writes of `tx` are collected in a draft, which is committed
// together with the task's new state.

import { KvorumError } from '../../../base/errors.js';
import type { TransactionScope } from '../../../client/index.js';
import { requireScopeControl, type DetachedCommit } from '../../../client/internal.js';
import { backoffMs, sleepUnlessAborted } from '../../common/backoff.js';
import { deriveIdsFrom } from '../../common/ids.js';
import { kitLimits } from '../../common/limits.js';
import { interruptedError, RepeatedConflicts } from '../stored/errors.js';
import type { QueueContext } from '../queue/settings.js';

/** How many times user code runs in a row if what it has read changes or is compacted. */
const runsMax = 5;

/**
 * Counts the calls of user code that have not returned. While there are any, the task counts against the
 * worker's `parallel` limit.
 */
export interface UserCallCounter {
  begin(): void;
  end(): void;
  /** No further call will begin, and the task's last commit has been sent. */
  markFinishing(): void;
}

/** What the ids that user code generates depend on, besides the id of that code. */
export interface GeneratedIdSeed {
  readonly nonce: string | undefined;
  /** Stores the nonce. */
  ensureEnvelope(): Promise<void> | undefined;
}

interface DraftedCommit<T> {
  readonly result: T;
  readonly draftCommit: DetachedCommit;
  /** The function has read keys, so its commit fails if one of them has changed. */
  readonly canConflict: boolean;
}

export class HandlerRun {
  readonly #queue: QueueContext;
  readonly #callCounter: UserCallCounter;
  readonly #idSeed: GeneratedIdSeed;
  readonly #controller = new AbortController();
  /** The calls of user code that count as running. */
  readonly #openScopes = new Set<TransactionScope>();
  #label = 'the handler';
  #deadlineMs = 0;
  #cancelTimer: (() => void) | undefined;
  /** The first reason to abort. */
  failure: { readonly error: unknown } | undefined;

  constructor(queue: QueueContext, callCounter: UserCallCounter, idSeed: GeneratedIdSeed) {
    this.#idSeed = idSeed;
    this.#queue = queue;
    this.#callCounter = callCounter;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  abort(error: unknown): void {
    if (this.failure !== undefined) return;
    this.failure = { error };
    this.stopTimer();
    this.#controller.abort(error);
  }

  /** Ends the run of a task that is suspended. Its handler never returns, and so does not keep a slot. */
  abandon(): void {
    for (const tx of this.#openScopes) this.#endCall(tx);
    this.abort(interruptedError('the task is suspended'));
  }

  throwIfAborted(): void {
    if (this.failure !== undefined) throw this.failure.error;
  }

  /** Gives `what` a full `timeoutMs`. */
  startTimer(what: string): void {
    this.#label = what;
    this.#deadlineMs = this.#queue.kv.clock.nowMs() + this.#queue.timeoutMs;
    this.#resumeTimer();
  }

  stopTimer(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /** Calls `fn` with a new scope. Fails as soon as the run is aborted, even if `fn` has not returned. */
  async callWithoutCommit<T>(id: string, fn: (tx: TransactionScope) => T | Promise<T>): Promise<DraftedCommit<T>> {
    const call = async (tx: TransactionScope): Promise<DraftedCommit<T>> => {
      const { nonce } = this.#idSeed;
      if (nonce === undefined) deriveIdsFrom(tx, id);
      else deriveIdsFrom(tx, `${id}\0${nonce}`, () => (this.failure ? undefined : this.#idSeed.ensureEnvelope()));
      const control = requireScopeControl(tx);
      const draftCommit = control.detach();
      this.#callCounter.begin();
      this.#openScopes.add(tx);
      try {
        const result = await fn(tx);
        return { result, draftCommit, canConflict: control.size().readCount > 0 };
      } finally {
        this.#endCall(tx);
      }
    };
    try {
      this.throwIfAborted();
      return await this.#queue.kv.transact(call, {
        timeoutMs: kitLimits.delayMsMax,
        signal: this.signal,
        attemptsMax: runsMax,
      });
    } catch (error) {
      this.throwIfAborted();
      throw error;
    }
  }

  /**
   * Calls `fn` and commits its draft, again after a conflict. After a few of those, it throws
   * `RepeatedConflicts`. The timer is paused during a commit, so a run that committed is never late.
   */
  async retryUntilCommitted<T>(
    id: string,
    fn: (tx: TransactionScope) => T | Promise<T>,
    commit: (result: T, draft: DetachedCommit, canConflict: boolean) => Promise<boolean>,
  ): Promise<void> {
    const { clock } = this.#queue.kv;
    for (let conflicts = 1; ; conflicts++) {
      const { result, draftCommit, canConflict } = await this.callWithoutCommit(id, fn);
      this.throwIfAborted();
      this.stopTimer();
      if (await commit(result, draftCommit, canConflict)) return;
      if (conflicts === runsMax) throw new RepeatedConflicts(this.#label, runsMax);
      this.#resumeTimer(`; keys that it read through tx were changed by others ${conflicts} times`);
      await sleepUnlessAborted(clock, clock.random() * backoffMs(clock, conflicts, 10, 200), this.signal);
    }
  }

  #endCall(tx: TransactionScope): void {
    if (this.#openScopes.delete(tx)) this.#callCounter.end();
  }

  #resumeTimer(hint = ''): void {
    this.stopTimer();
    if (this.failure !== undefined) return;
    const { kv, timeoutMs } = this.#queue;
    const leftMs = Math.min(Math.max(0, this.#deadlineMs - kv.clock.nowMs()), timeoutMs);
    this.#cancelTimer = kv.clock.setTimer(leftMs, (isClosed) => {
      const message = `${this.#label} did not finish within timeoutMs (${timeoutMs} ms)${hint}`;
      this.abort(isClosed ? new KvorumError('CLOSED', 'the client was closed') : new KvorumError('TIMEOUT', message));
    });
  }
}
