// Implements `transact`: runs the caller's function repeatedly until an attempt commits, the deadline passes
// or the signal aborts. It never retries a commit that may have taken effect, and sends nothing once the call
// has ended.

import { exponentialBackoffMs } from '../../base/backoff.js';
import type { ByteString } from '../../base/bytes.js';
import { formatKey, withConflictCount } from '../calls/call-errors.js';
import { sleepRandom } from '../runtime/clock.js';
import { KvorumError } from '../../base/errors.js';
import { countOf } from '../../base/plural.js';
import type { ClientEngine } from '../engine/engine.js';
import { limitScope } from '../calls/key-waiters.js';
import { WaitScope } from '../calls/wait-scope.js';
import { TransactionAttempt, isTransient, type Conflict, type TransactCalls, type TransactContext } from './attempt.js';
import type { ConflictQueues, QueuePermit } from './conflict-queues.js';
import { recordOutsideWrites } from './outside-writes.js';
import type { TransactionFunction, TransactResult } from './types.js';

export interface TransactLimits {
  readonly timeoutMs: number;
  /** Infinity retries until the deadline. */
  readonly attemptsMax: number;
  readonly signal: AbortSignal | undefined;
}

/** The longest pause between attempts, in milliseconds and in durations of an attempt. */
const backoffMsMax = 2_000;
const backoffMultiplierMax = 64;
/** A pause takes at most this part of the remaining time, so a call tries more often as its deadline nears. */
const backoffTimeLeftFractionMax = 1 / 16;
/** How much longer than two attempts the cluster may be silent before a deadline counts as an outage. */
const silenceGraceMs = 1_000;

export function transact<T>(
  fn: TransactionFunction<T>,
  engine: ClientEngine,
  queues: ConflictQueues,
  calls: TransactCalls,
  bounds: TransactLimits,
): Promise<TransactResult<T>> {
  return new TransactCall(fn, engine, queues, calls, bounds).run();
}

class TransactCall<T> implements TransactContext {
  readonly engine: ClientEngine;
  readonly calls: TransactCalls;
  readonly waitScope = new WaitScope();
  readonly deadlineMs: number;
  readonly #fn: TransactionFunction<T>;
  readonly #queues: ConflictQueues;
  readonly #limits: TransactLimits;
  #attempt: TransactionAttempt | undefined;
  #queuePermit: QueuePermit | undefined;
  #lastConflict: Conflict | undefined;
  #conflictCount = 0;
  /** Whether the latest attempt conflicted after its function had written a key of its reads outside the scope. */
  #hadOutsideWrite = false;
  /** The durations of the latest attempt, without its wait for another transaction, and of the latest commit. */
  #lastAttemptMs = 0;
  #lastCommitMs = 0;

  constructor(
    fn: TransactionFunction<T>,
    engine: ClientEngine,
    queues: ConflictQueues,
    calls: TransactCalls,
    limits: TransactLimits,
  ) {
    this.#fn = fn;
    this.engine = engine;
    this.#queues = queues;
    this.calls = calls;
    this.#limits = limits;
    this.deadlineMs = engine.nowMs() + limits.timeoutMs;
  }

  timeoutError(): KvorumError {
    return uncommittedError('TIMEOUT', `it did not finish within ${this.#limits.timeoutMs} ms`);
  }

  async run(): Promise<TransactResult<T>> {
    const { engine, waitScope, deadlineMs } = this;
    const onDeadline = (): void => {
      // If a read is pending, let it end the call: it has the same deadline, and its error says why the cluster
      // did not respond.
      if (this.#attempt?.isReading === true) this.#attempt.expireWhenReadCompletes();
      else waitScope.stop(this.timeoutError());
    };
    limitScope(
      engine,
      waitScope,
      { deadlineMs, signal: this.#limits.signal },
      { errorOf: uncommittedError, onDeadline },
    );
    try {
      return await this.#runWithRetries();
    } catch (error) {
      if (KvorumError.is(error) && error.outcome === 'unknown' && engine.nowMs() >= deadlineMs - 1)
        throw withConflictCount(error, this.#conflictCount);
      const isExpired = isTransient(error) && error.outcome === 'none' && engine.nowMs() >= deadlineMs - 1;
      if (!isExpired || !this.#isContended(error)) throw error;
      throw this.#conflictError(this.#conflictCount, error);
    } finally {
      this.#queuePermit?.release();
      waitScope.close();
    }
  }

  /**
   * Whether contention, and not an outage, explains the error at the deadline. A call that waits in a conflict queue
   * sends nothing itself, so the commits of all of this client's transactions count as responses.
   */
  #isContended(error: KvorumError): boolean {
    if (this.#lastConflict === undefined || error.code !== 'TIMEOUT') return false;
    const silenceMsMax = Math.min(2 * this.#lastAttemptMs + silenceGraceMs, this.#limits.timeoutMs / 2);
    return this.engine.nowMs() - this.#queues.lastCommitResponseMs <= silenceMsMax;
  }

  async #runWithRetries(): Promise<TransactResult<T>> {
    for (let attempts = 1; ; attempts++) {
      const isLast = attempts >= this.#limits.attemptsMax;
      const done = await (this.#queuePermit?.run(this.#lastAttemptMs, () => this.#runAttempt(isLast)) ??
        this.#runAttempt(isLast));
      if (done !== undefined) {
        this.#queuePermit?.releaseAfterCommit(this.#lastAttemptMs);
        return done;
      }
      if (isLast) throw this.#conflictError(attempts);
      await this.#waitToRetry(attempts);
    }
  }

  /** Returns `undefined` after a conflict, or if the revision that the attempt read was compacted. */
  async #runAttempt(isLast: boolean): Promise<TransactResult<T> | undefined> {
    const attempt = (this.#attempt = new TransactionAttempt(this));
    const startMs = this.engine.nowMs();
    const outsideWrites: ByteString[] = [];
    // Recording has a cost, so it begins after a conflict.
    const done = await (this.#conflictCount === 0
      ? attempt.run(this.#fn, isLast)
      : recordOutsideWrites(this.engine, outsideWrites, () => attempt.run(this.#fn, isLast)));
    this.#lastAttemptMs = this.engine.nowMs() - startMs;
    if (done === undefined) return undefined;
    const isSent = attempt.needsCommitRequest;
    const delay = isSent ? this.#waitBeforeCommit(attempt, isLast) : undefined;
    if (delay !== undefined) await this.waitScope.race(delay);
    const sentMs = this.engine.nowMs();
    // The commit is not raced against the deadline, because only the request's own error shows whether the
    // commit may have taken effect.
    const outcome = await attempt.commit();
    if (isSent) this.#queues.lastCommitResponseMs = this.engine.nowMs();
    this.#lastCommitMs = this.engine.nowMs() - sentMs;
    this.#lastAttemptMs += this.#lastCommitMs;
    if ('revision' in outcome) return { result: done.result, revision: outcome.revision };
    this.#lastConflict = outcome;
    this.#conflictCount++;
    const ownKey = outsideWrites.find((key) => attempt.hasRead(key));
    // One such attempt may only have initialized the key.
    if (ownKey !== undefined && this.#hadOutsideWrite) throw outsideWriteError(ownKey);
    this.#hadOutsideWrite = ownKey !== undefined;
    return undefined;
  }

  #waitBeforeCommit(attempt: TransactionAttempt, isLast: boolean): Promise<void> | undefined {
    if (this.#lastConflict !== undefined) {
      // A commit that the deadline would cut off has an unknown outcome. Let the deadline pass instead.
      const leftMs = this.deadlineMs - this.engine.nowMs();
      const neededMs = Math.min(2 * this.#lastCommitMs, this.#limits.timeoutMs / 20);
      if (leftMs > 0 && leftMs < neededMs) return sleepRandom(this.engine, leftMs + 1, leftMs + 1);
    }
    if (this.#queuePermit !== undefined || isLast) return undefined;
    const attemptEnd = this.#queues.findBlockingAttempt(() => attempt.modifiedKeys());
    if (attemptEnd === undefined) return undefined;
    this.engine.beginCallerWait();
    return this.waitScope.race(attemptEnd).finally(() => this.engine.endCallerWait());
  }

  async #waitToRetry(attempts: number): Promise<void> {
    // Only the state of an index has changed, so the retries will not conflict with each other.
    if (attempts === 1 && this.#lastConflict?.contendedKeys.length === 0) return;
    const keys = this.#lastConflict?.contendedKeys ?? [];
    if (this.#queuePermit?.keepAfterConflict(keys, this.#lastAttemptMs) !== true)
      this.#queuePermit = await this.#queues.acquire(keys, this.#lastAttemptMs, this.waitScope);
    const { conflictCount, attemptMs } = this.#queuePermit?.conflictStats ?? {
      conflictCount: attempts,
      attemptMs: this.#lastAttemptMs,
    };
    if (conflictCount === 0) return;
    // Pauses scale with the attempts, so that the share of wasted attempts does not depend on the cluster's speed.
    const firstMs = Math.max(1, attemptMs);
    const backoffMs = exponentialBackoffMs(conflictCount, firstMs, firstMs * backoffMultiplierMax);
    const limitMs = Math.max(1, (this.deadlineMs - this.engine.nowMs()) * backoffTimeLeftFractionMax);
    await this.waitScope.race(sleepRandom(this.engine, 0, Math.min(backoffMs, limitMs, backoffMsMax)));
  }

  /** `timeout` is the error with which the deadline ended the call. */
  #conflictError(attempts: number, timeout?: KvorumError): KvorumError {
    const changed = this.#lastConflict?.changed ?? [];
    const names = changed.map(({ key, readRevision, revision }) => `${key} (read at ${readRevision}, now ${revision})`);
    const what = names.length === 0 ? 'a range that it read' : names.join(', ');
    const late = timeout === undefined ? '' : `, and did not finish within ${this.#limits.timeoutMs} ms`;
    const message = `transact: conflicted with other writes ${countOf(attempts, 'time')}, most recently on ${what}${late}; nothing was changed`;
    const details = { operation: 'transact', reason: 'contention', attempts, changed };
    return new KvorumError('CONFLICT', message, { details, cause: timeout });
  }
}

function uncommittedError(code: KvorumError['code'], reason: string, cause?: unknown): KvorumError {
  const details = { operation: 'transact' };
  return new KvorumError(code, `transact: ${reason}; nothing was changed`, { details, cause });
}

function outsideWriteError(key: ByteString): KvorumError {
  const message = `transact: the function reads ${formatKey(key)} in the transaction but writes it outside, so each attempt repeats that write and conflicts with it; write through the tx argument, as in collection.in(tx).put()`;
  return new KvorumError('INVALID_ARGUMENT', message, { details: { operation: 'transact', key: formatKey(key) } });
}
