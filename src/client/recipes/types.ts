// Locks and elections as callers see them.

import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { BytesLike, CallOptions, Guard, LeaseState, TakeOptions, WriteOptions } from '../options.js';

/**
 * A lock that is held. Whoever holds it may be suspended, or cut off, for longer than others wait: then two
 * believe that they hold it. Give it as the `guard` of writes, or its `token` to what is written elsewhere:
 * each holder has a larger one than those before it.
 */
export interface Lock extends Guard, AsyncDisposable {
  readonly name: string;
  /** The key by which it is held. */
  readonly key: string;
  /** Larger than that of every holder before: the revision at which it got its place in line. */
  readonly token: Revision;
  readonly lease: LeaseState;
  /**
   * Aborts when the lock is released, when the signal of its lease does, and when a write of this client
   * fails by it as the guard. That somebody has deleted its key shows by such a write alone.
   */
  readonly signal: AbortSignal;
  /** Looks at the clock, as `isAlive` of a lease does. */
  readonly isHeld: boolean;
  /**
   * Lets the next one have it. May be called again. Fails as `put` does: then it is tried on until the lease
   * ends. `await using` does the same and never fails.
   */
  release(options?: CallOptions): Promise<void>;
}

/** Called while the lock is held. `lock.signal` tells when that has ended before its time. */
export type LockedFunction<T> = (lock: Lock) => Promise<T> | T;

/** Leadership, from the election to its end. */
export type Term = Omit<Lock, 'release' | keyof AsyncDisposable>;

/** Called for each term of this candidate: what it does should end when `term.signal` aborts. */
export type LeadFunction<T> = (term: Term) => Promise<T> | T;

/** Who leads, as everybody sees it. */
export interface Leader {
  /** Of its term: give it to what only the leader may do. */
  readonly token: Revision;
  readonly leaseId: number;
  /** With the value that it announces, and the key of its candidacy. */
  readonly entry: Entry;
}

/** Something out of a queue, claimed for whoever took it. Nobody else has it while the lease lives. */
export interface Job extends Guard, AsyncDisposable {
  /** What was put in. */
  readonly entry: Entry;
  readonly lease: LeaseState;
  /** Aborts when the claim is lost or its queue is disposed: another worker may have the job already. */
  readonly signal: AbortSignal;
  /**
   * Takes it out of the queue for good. Fails with GUARD_FAILED when it was lost meanwhile, and as `txn`
   * does. What belongs to the job can be written at the same moment with the job as the guard, or in a
   * transaction that deletes `entry.keyText` and `key` itself.
   */
  done(options?: WriteOptions): Promise<void>;
  /** Lets somebody else have it. Without effect on one that is done. `await using` does the same. */
  giveBack(options?: WriteOptions): Promise<void>;
}

/**
 * A queue that many may fill and many may work on. Disposing it gives back the jobs taken through this object,
 * and its pending and later `take` calls fail with CLOSED.
 */
export interface Queue extends AsyncDisposable {
  readonly name: string;
  /** Puts a value at its end. Fails as `txn` does, but never with RESULT_GONE. */
  push(value: BytesLike, options?: WriteOptions): Promise<{ readonly revision: Revision }>;
  /**
   * The oldest value that nobody works on; waits for one. Each is taken by one at a time, and again when that
   * one dies: at least once in all. Fails with TIMEOUT after `waitMs`, with ABORTED, and as `lease` and
   * `txn`.
   */
  take(options?: TakeOptions): Promise<Job>;
}
