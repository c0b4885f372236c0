// The public types of locks, elections and queues.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { BytesLike, CallOptions, Guard, LeaseState, TakeOptions, WriteOptions } from '../options.js';

/**
 * A held lock. If its holder is paused or disconnected for longer than the TTL, two processes can both
 * believe that they hold it. To be safe, write inside `withLock` or pass the lock as the `guard` of writes, and send
 * its fencing `token` to external systems.
 */
export interface Lock extends Guard, AsyncDisposable {
  readonly name: string;
  /** The key that represents this holder. */
  readonly key: string;
  /**
   * The fencing token, larger than that of every earlier holder. It is the revision at which this holder
   * joined the wait queue.
   */
  readonly token: Revision;
  readonly lease: LeaseState;
  /**
   * Aborts when the lock is released, when its lease's signal aborts, or when a write of this client fails
   * with the lock as its guard. If another client deletes the lock's key, only such a write reveals it.
   */
  readonly signal: AbortSignal;
  /** Whether the lock is still held. Checks the clock, like `isAlive` of a lease. */
  readonly isHeld: boolean;
  /**
   * Releases the lock. Idempotent. Fails as `put` does, and the client then retries in the background until
   * the lease ends. `await using` also releases the lock, but never fails.
   *
   * @example
   * ```ts
   * const lock = await kv.lock('locks/report');
   * try {
   *   await kv.put('report', 'done', { guard: lock });
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  release(options?: CallOptions): Promise<void>;
}

/** The function that `withLock` runs. `lock.signal` aborts if the lock is lost. */
export type LockedFunction<T> = (lock: Lock) => Promise<T> | T;

/** One period of leadership in an election. Like a lock, it can be the `guard` of a write. */
export type Term = Omit<Lock, 'release' | keyof AsyncDisposable>;

/** The function that `lead` runs once per term. It should stop when `term.signal` aborts. */
export type LeadFunction<T> = (term: Term) => Promise<T> | T;

/** The leader of an election, as observers see it. */
export interface Leader {
  /** The fencing token of the leader's term. */
  readonly token: Revision;
  readonly leaseId: number;
  /** The leader's election key, with the `value` that it announced. */
  readonly entry: Entry;
}

/** A queue item claimed by this worker. No other worker can claim it while the lease is alive. */
export interface Job extends Guard, AsyncDisposable {
  /** The item, with the value that was pushed. */
  readonly entry: Entry;
  readonly lease: LeaseState;
  /** Aborts when the claim is lost or its queue is disposed: another worker may have the job already. */
  readonly signal: AbortSignal;
  /**
   * Removes the job from the queue. Fails with GUARD_FAILED if the claim was lost, and as `txn` does. To
   * fence the job's own writes, pass the job as their `guard`. To commit them together with the removal, use
   * a transaction that also deletes `entry.keyText` and `key`.
   */
  done(options?: WriteOptions): Promise<void>;
  /**
   * Returns the job to the queue for another worker. Does nothing after `done`. `await using` does the same.
   */
  giveBack(options?: WriteOptions): Promise<void>;
}

/**
 * A work queue for any number of producers and workers. Disposing it gives back the jobs taken through this
 * object, and its pending and later `take` calls fail with CLOSED.
 */
export interface Queue extends AsyncDisposable {
  readonly name: string;
  /**
   * Appends a value to the queue. Fails as `txn` does, but never with RESULT_GONE.
   *
   * @example
   * ```ts
   * await kv.queue('queues/emails').push('ada@example.com');
   * ```
   */
  push(value: BytesLike, options?: WriteOptions): Promise<{ readonly revision: Revision }>;
  /**
   * Claims the oldest unclaimed job, waiting for one if necessary. Delivery is at least once: if a worker
   * dies, its job is delivered again. Fails with TIMEOUT after `waitMs`, with ABORTED, and as `lease` and
   * `txn` do.
   *
   * @example
   * ```ts
   * await using emails = kv.queue('queues/emails');
   * await using job = await emails.take();
   * console.log('sending to', job.entry.text());
   * await job.done();
   * ```
   */
  take(options?: TakeOptions): Promise<Job>;
}
