// Waits until one contender for a lock (a caller with a key in its wait queue) may hold the lock. Contenders
// are ordered by token, the revision that created their key. The waiter watches only its blockers, the
// nearest earlier contenders that conflict with it: one for a lock, and `permits` for a semaphore. It cannot
// acquire the lock before one of them leaves, so other releases need not wake it.
//
// The floor is the lowest token down to which the waiter knows the wait queue. Invariant: every existing
// contender that conflicts with this one and has a token from `floor` to `token - 1` is in `blockers`.
// Earlier contenders can only leave, so the invariant survives any delay. The waiter acquires the lock when
// no conflicting contender is left below the floor, fewer than `permits` blockers remain, and its own key
// exists.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { ClientEngine } from '../engine/engine.js';
import type { WaitScope } from '../calls/wait-scope.js';
import type { Step, TransactionOutcome } from '../transactions/types.js';
import { nextOrStall } from '../watch/stalls.js';
import { readContendersBetween, readContendersBeforeRevision } from './earlier-contenders.js';
import type { Contender, WaitQueueCalls, QueuePosition } from './wait-queue.js';
import type { LocalWaiters } from './local-waiters.js';
import { findConflicting, permitCount, type ContenderMode } from './modes.js';
import { noTimeout } from './retry-txn.js';

export interface LockWaiterOptions {
  readonly kv: WaitQueueCalls;
  readonly engine: ClientEngine;
  readonly name: string;
  readonly key: string;
  readonly mode: ContenderMode;
  readonly localWaiters: LocalWaiters;
  readonly waitScope: WaitScope;
  /** Called before each wait for a blocker, which may be a waiter itself. An exception ends the attempt. */
  onBlocked(blocker: Contender): void;
}

/** History is read backwards in growing windows, up to this many revisions each. */
const historyWindowRevisionsMax = 16_384;
/**
 * Limits on the number and total length of the keys that a watch names; beyond them it watches the prefix.
 */
const watchedKeysMax = 64;
const watchedKeysTotalLengthMax = 10_000;

export class LockWaiter {
  readonly #options: LockWaiterOptions;
  readonly #prefix: string;
  readonly #token: Revision;
  readonly #permitCount: number;
  /** The known blockers, oldest first. Some may have left the wait queue already. */
  #blockers: readonly Contender[] = [];
  #searchedDownToRevision: Revision;
  /**
   * A revision at which all blockers and the waiter's own key existed, or `undefined` if they must be checked
   * again.
   */
  #confirmedRevision: Revision | undefined;

  constructor(options: LockWaiterOptions, { token, contenderSample }: QueuePosition) {
    this.#options = options;
    this.#prefix = `${options.name}/`;
    this.#token = token;
    this.#permitCount = permitCount(options.mode);
    this.#searchedDownToRevision = token;
    if (contenderSample === undefined) return;
    const earlier = contenderSample.contenders.filter((contender) => contender.token < token);
    const blockers = findConflicting(options.name, options.mode, earlier);
    if (!contenderSample.isComplete) return;
    [this.#blockers, this.#searchedDownToRevision, this.#confirmedRevision] = [blockers, 0, token];
  }

  /**
   * Resolves when the lock is acquired. If `expectsBlockers` is set, the waiter skips the request that checks
   * whether earlier contenders exist, and searches for them at once.
   */
  async wait(expectsBlockers: boolean): Promise<void> {
    const { waitScope: scope, localWaiters, mode, onBlocked } = this.#options;
    let hasOlder = expectsBlockers;
    let mayUseHistory = true;
    // Force a new check to get a recent revision. The waiter may have slept since it joined, and a watch from
    // an old revision makes the node read history.
    if (expectsBlockers) this.#confirmedRevision = undefined;
    for (;;) {
      if (hasOlder && !this.#knowsAllBlockers) {
        await scope.race(this.#findEarlierBlockers(mayUseHistory));
        mayUseHistory = false;
      }
      hasOlder = this.#confirmedRevision === undefined && (await scope.race(this.#confirmBlockers()));
      const nearest = this.#blockers.slice(-this.#permitCount);
      if (nearest[0] !== undefined && nearest.length === this.#permitCount) {
        onBlocked(nearest[0]);
        await this.#waitForRelease(nearest, this.#confirmedRevision ?? this.#token);
        [this.#confirmedRevision, mayUseHistory] = [undefined, true];
      } else if (this.#knowsAllBlockers) {
        break;
      } else {
        this.#confirmedRevision = undefined;
      }
    }
    // Record for this client's other waiters that no older contender is left. A shared waiter cannot, because
    // it has not tracked the shared holders before it.
    if (mode !== 'shared')
      localWaiters.fencingTokenLowerBound = Math.max(
        localWaiters.fencingTokenLowerBound,
        this.#blockers[0]?.token ?? this.#token,
      );
  }

  get #knowsAllBlockers(): boolean {
    return this.#searchedDownToRevision <= this.#options.localWaiters.fencingTokenLowerBound;
  }

  /** Finds further blockers below the floor. */
  async #findEarlierBlockers(mayUseHistory: boolean): Promise<void> {
    const { kv, localWaiters } = this.#options;
    const changesMax = 16 * this.#permitCount + 32;
    this.#confirmedRevision = undefined;
    for (let size = 2 * this.#permitCount + 2; mayUseHistory && size <= historyWindowRevisionsMax; size *= 4) {
      const window = {
        from: Math.max(this.#searchedDownToRevision - size, localWaiters.fencingTokenLowerBound, 1),
        below: this.#searchedDownToRevision,
      };
      const arrived = await readContendersBetween(kv, this.#prefix, window, changesMax);
      if (arrived === undefined) break;
      this.#prependBlockers(arrived, window.from === 1 ? 0 : window.from);
      if (this.#knowsAllBlockers || this.#blockers.length >= this.#permitCount) return;
    }
    this.#prependBlockers(await readContendersBeforeRevision(kv, this.#prefix, this.#searchedDownToRevision), 0);
  }

  /**
   * Adds earlier blockers and keeps only the nearest ones. `contenders` must include every contender with a
   * token between the new `floor` and the current floor.
   */
  #prependBlockers(contenders: readonly Contender[], floor: Revision): void {
    const { name, mode } = this.#options;
    const all = [...findConflicting(name, mode, contenders), ...this.#blockers];
    this.#blockers = all.slice(-this.#permitCount);
    this.#searchedDownToRevision = all.length > this.#permitCount ? (this.#blockers[0]?.token ?? floor) : floor;
  }

  /**
   * Drops the blockers that have left, and verifies that the waiter's own key exists. If fewer than `permits`
   * blockers are known, it also checks for keys below the floor, and returns true if such a key may exist.
   */
  async #confirmBlockers(): Promise<boolean> {
    const needsRevisionBelow = !this.#knowsAllBlockers && this.#blockers.length < this.#permitCount;
    try {
      const below = await this.#readBlockers(needsRevisionBelow ? [this.#noEarlierKeyStep()] : []);
      if (below?.succeeded === true || below?.results[0]?.transaction?.succeeded === true)
        this.#searchedDownToRevision = 0;
    } catch (error) {
      // There are more keys under the name than a transaction may compare.
      if (!needsRevisionBelow || !KvorumError.is(error, 'TOO_LARGE')) throw error;
    }
    return needsRevisionBelow && !this.#knowsAllBlockers;
  }

  async #readBlockers(extraSteps: readonly Step[]): Promise<TransactionOutcome | undefined> {
    const { kv, key } = this.#options;
    const gets = this.#blockers.map((blocker) => ({ get: blocker.key }));
    const { succeeded, results, revision } = await kv.txn(
      { compare: [{ key, createRevision: this.#token }], success: [...gets, ...extraSteps] },
      noTimeout,
    );
    if (!succeeded) {
      const message = `the key ${JSON.stringify(key)} was deleted while this client waited for the lock`;
      throw new KvorumError('GUARD_FAILED', message);
    }
    this.#blockers = this.#blockers.filter(({ token }, at) => results[at]?.entry?.createRevision === token);
    this.#confirmedRevision = revision;
    return results[gets.length]?.transaction;
  }

  /**
   * Builds a step that checks, without returning any keys, that no key was created below the floor. For a
   * shared waiter it is also enough that all keys are shared, because shared holders do not block each other.
   */
  #noEarlierKeyStep(): Step {
    const prefix = this.#prefix;
    const allShared = { transaction: { compare: [{ prefix, value: 'shared' }] } };
    const failure = this.#options.mode === 'shared' ? [allShared] : [];
    return {
      transaction: { compare: [{ prefix, createRevision: { '>': this.#searchedDownToRevision - 1 } }], failure },
    };
  }

  /**
   * Returns when one of the blockers has left or may have left. It also returns when the watch stalls, so the
   * caller's loop then acts as polling.
   */
  async #waitForRelease(blockers: readonly Contender[], revision: Revision): Promise<void> {
    const { kv, engine, waitScope: scope } = this.#options;
    const keys = blockers.map(({ key }) => key);
    const fits = keys.length <= watchedKeysMax && keys.join('').length <= watchedKeysTotalLengthMax;
    const ranges = fits ? keys.map((key) => ({ start: key, end: `${key}\0` })) : [{ prefix: this.#prefix }];
    // Watch on the leader, because the leader learns of a release first.
    const watch = kv.watch({ ranges, startAfter: revision, filter: 'deletes', readFrom: 'leader' });
    try {
      for (;;) {
        const batch = await scope.race(nextOrStall(engine, watch));
        if (batch === undefined || batch === 'stalled' || batch.kind === 'resync') return;
        const deleted = new Set(batch.events.map(({ keyText }) => keyText));
        this.#blockers = this.#blockers.filter(({ key }) => !deleted.has(key));
        if (keys.some((key) => deleted.has(key))) return;
      }
    } finally {
      watch.close();
    }
  }
}
