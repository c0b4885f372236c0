// Tracks the calls of one client that wait for the same lock. A waiter that is blocked by other waiters of
// the same client cannot be next. It therefore sleeps, without a watch or any request, until those waiters
// have acquired the lock or given up.

import type { Revision } from '../../kv/commands.js';
import type { WaitScope } from '../calls/wait-scope.js';
import { checkMode, modesConflict, permitCount, type ContenderMode } from './modes.js';

export interface LocalWaiter {
  readonly token: Revision;
  readonly mode: ContenderMode;
  /** Wakes the waiter. Set only while the waiter sleeps. */
  wake?: (() => void) | undefined;
}

export class LocalWaiters {
  /** The number of calls in progress, including those whose key is still being written. */
  activeCallCount = 0;
  /**
   * No holder or waiter of the lock has a fencing token below this revision. Later arrivals always get larger
   * tokens, so this stays true.
   */
  fencingTokenLowerBound: Revision = 0;
  readonly #name: string;
  /** Ordered by token. */
  readonly #waiters: LocalWaiter[] = [];

  constructor(name: string) {
    this.#name = name;
  }

  /** Returns whether the waiter must sleep. Throws as `checkMode` does. */
  add(waiter: LocalWaiter): boolean {
    const at = this.#waiters.findLastIndex(({ token }) => token < waiter.token) + 1;
    const previous = this.#waiters[at - 1];
    if (previous !== undefined) checkMode(this.#name, waiter.mode, previous.mode);
    this.#waiters.splice(at, 0, waiter);
    for (const unblocked of this.#unblockedWaiters()) if (unblocked === waiter) return false;
    return true;
  }

  sleep(waiter: LocalWaiter, scope: WaitScope): Promise<void> {
    return scope.race(new Promise((resolve) => (waiter.wake = resolve)));
  }

  /**
   * Removes a waiter that has acquired the lock or given up, and wakes the waiters that are no longer
   * blocked.
   */
  remove(waiter: LocalWaiter): void {
    const at = this.#waiters.indexOf(waiter);
    if (at >= 0) this.#waiters.splice(at, 1);
    for (const next of this.#unblockedWaiters()) {
      next.wake?.();
      next.wake = undefined;
    }
  }

  /** Yields the waiters at the front of the list that are not blocked by earlier waiters of this client. */
  *#unblockedWaiters(): Generator<LocalWaiter> {
    const [first] = this.#waiters;
    if (first === undefined) return;
    for (const [at, waiter] of this.#waiters.entries()) {
      if (at >= permitCount(waiter.mode) && modesConflict(waiter.mode, first.mode)) return;
      yield waiter;
    }
  }
}
