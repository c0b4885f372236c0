// Runs one client's conflicting transactions one at a time. Of several transactions that change the same key, only one
// can commit. After a conflict, they therefore queue for that key, and only the holder of the queue's permit retries.
// A permit only saves work: the commit's compares alone keep a transaction correct, so a permit may be skipped or taken
// away at any time.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { ByteString } from '../../base/bytes.js';
import type { ClientEngine } from '../engine/engine.js';
import { KeyWaiters } from '../calls/key-waiters.js';
import type { WaitScope } from '../calls/wait-scope.js';

/** Further transactions retry without a permit. */
const waitersMax = 10_000;
/** After this many commits in a row the queue pauses, or other clients would rarely get a commit in. */
const commitsBeforePauseMax = 16;
/** A transaction that conflicts this often with one permit goes to the back, because it may never succeed. */
const conflictsPerPermitMax = 8;
/** An attempt loses its permit if it takes this much longer than twice the previous attempt. */
const attemptOverrunGraceMs = 100;
const fairnessPauseMsMax = 200;

interface KeyConflictQueue {
  readonly key: ByteString;
  /** Each with the duration of its latest attempt. */
  readonly waiters: KeyWaiters<number>;
  /** Resolves when the running attempt of the permit's holder ends. */
  whenAttemptEnds: Promise<void> | undefined;
  /** Consecutive outcomes of the holders' attempts. One of the two is 0. */
  commitCount: number;
  conflictCount: number;
  /** The duration of the latest attempt that conflicted. */
  attemptMs: number;
}

/** The attempt, if any, within whose function the current code runs while that attempt holds a permit. */
const enclosingAttempt = new AsyncLocalStorage<{ isRunning: boolean }>();

/** The queues of one client, by key. A queue exists while a transaction holds its permit. */
export class ConflictQueues {
  /** When the cluster last responded to the commit of one of this client's transactions. */
  lastCommitResponseMs = -Infinity;
  readonly #engine: ClientEngine;
  readonly #queues = new Map<ByteString, KeyConflictQueue>();
  #waiterCount = 0;

  constructor(engine: ClientEngine) {
    this.#engine = engine;
  }

  /**
   * Waits for the permit for one of `keys`, preferring a key that has a queue. Rejects if `scope` ends first. Returns
   * `undefined` if the caller must retry without a permit. `attemptMs` is the duration of the caller's latest attempt.
   */
  async acquire(keys: readonly ByteString[], attemptMs: number, scope: WaitScope): Promise<QueuePermit | undefined> {
    const key = keys.find((candidate) => this.#queues.has(candidate)) ?? keys[0];
    if (key === undefined || isInsideRunningAttempt() || this.#waiterCount >= waitersMax) return undefined;
    const existing = this.#queues.get(key);
    const queue = existing ?? {
      key,
      waiters: new KeyWaiters<number>(),
      whenAttemptEnds: undefined,
      commitCount: 0,
      conflictCount: 0,
      attemptMs: 0,
    };
    if (existing === undefined) {
      this.#queues.set(key, queue);
    } else {
      this.#waiterCount++;
      const error = await queue.waiters.wait(this.#engine, scope, attemptMs);
      this.#waiterCount--;
      if (error !== undefined) throw error;
    }
    return new QueuePermit(this.#engine, queue, () => this.#grantNextPermit(queue));
  }

  /**
   * The end of a running attempt that holds the permit for one of `keys`. A transaction without a permit commits only after
   * it, or a stream of new transactions could starve the queue.
   */
  findBlockingAttempt(keys: () => readonly ByteString[]): Promise<void> | undefined {
    if (this.#queues.size === 0 || isInsideRunningAttempt()) return undefined;
    return keys()
      .map((key) => this.#queues.get(key)?.whenAttemptEnds)
      .find((end) => end !== undefined);
  }

  #grantNextPermit(queue: KeyConflictQueue): void {
    if (!queue.waiters.startNext()) this.#queues.delete(queue.key);
  }
}

/** A transaction inside one that holds a permit never waits for a permit: the two could wait for each other. */
function isInsideRunningAttempt(): boolean {
  return enclosingAttempt.getStore()?.isRunning === true;
}

/**
 * Moves the waiters that are much quicker than an attempt of `attemptMs` to the front, and returns whether there are
 * any. They can commit between the writes of other clients, which may defeat the slow transaction indefinitely.
 */
function promoteQuickerWaiters({ waiters }: KeyConflictQueue, attemptMs: number): boolean {
  if (attemptMs <= attemptOverrunGraceMs) return false;
  return waiters.promote((waiterMs) => 2 * waiterMs + attemptOverrunGraceMs < attemptMs);
}

/** The right to be this client's only retrying transaction on a key. */
export class QueuePermit {
  readonly #engine: ClientEngine;
  readonly #queue: KeyConflictQueue;
  readonly #grantNextPermit: () => void;
  #isHeld = true;
  #conflictCount = 0;

  constructor(engine: ClientEngine, queue: KeyConflictQueue, grantNextPermit: () => void) {
    this.#engine = engine;
    this.#queue = queue;
    this.#grantNextPermit = grantNextPermit;
  }

  /** The queue's conflicts since its last commit, which determine the backoff. */
  get conflictStats(): { readonly conflictCount: number; readonly attemptMs: number } {
    return this.#queue;
  }

  /** Runs one attempt. If it takes much longer than `expectedMs`, the permit passes on while the attempt continues. */
  async run<T>(expectedMs: number, attempt: () => Promise<T>): Promise<T> {
    const context = { isRunning: true };
    let notify = (): void => undefined;
    this.#queue.whenAttemptEnds = new Promise((resolve) => (notify = resolve));
    const end = (): void => {
      if (!context.isRunning) return;
      context.isRunning = false;
      this.#queue.whenAttemptEnds = undefined;
      timer.clear();
      notify();
    };
    const timer = this.#engine.createTimer(() => {
      // In `kvorum/testing`, the end of a wait lets the promises that are settled here run before time moves on.
      this.#engine.beginCallerWait();
      end();
      this.release();
      this.#engine.endCallerWait();
    });
    timer.set(this.#engine.nowMs() + 2 * expectedMs + attemptOverrunGraceMs);
    try {
      return await enclosingAttempt.run(context, attempt);
    } finally {
      end();
    }
  }

  /** Records a conflict on `keys`, and returns whether the transaction still holds the permit. */
  keepAfterConflict(keys: readonly ByteString[], attemptMs: number): boolean {
    if (!this.#isHeld) return false;
    this.#queue.commitCount = 0;
    this.#queue.conflictCount++;
    this.#queue.attemptMs = attemptMs;
    const hasQuickerWaiters = promoteQuickerWaiters(this.#queue, attemptMs);
    if (hasQuickerWaiters || ++this.#conflictCount >= conflictsPerPermitMax || !keys.includes(this.#queue.key))
      this.release();
    return this.#isHeld;
  }

  /** Passes the permit on after an attempt that took `attemptMs` and committed. */
  releaseAfterCommit(attemptMs: number): void {
    if (!this.#isHeld) return;
    const queue = this.#queue;
    queue.conflictCount = 0;
    if (++queue.commitCount % commitsBeforePauseMax !== 0 || queue.waiters.size === 0) return this.release();
    this.#isHeld = false;
    const pauseMs = Math.min(2 * attemptMs, fairnessPauseMsMax);
    this.#engine.sleepRandom(pauseMs, 2 * pauseMs, this.#grantNextPermit);
  }

  release(): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    this.#grantNextPermit();
  }
}
