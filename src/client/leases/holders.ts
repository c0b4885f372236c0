// Tracks the functions that run while a lock is held (`withLock`, `lead`), and which of them the current call
// comes from.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { LeaseId } from '../../kv/commands.js';
import type { LeaseState } from '../options.js';
import { sharedWeakMap } from '../runtime/shared-state.js';

export interface HeldLock {
  readonly lease: LeaseState;
}

const heldLocksStorage = new AsyncLocalStorage<readonly HeldLock[]>();
/**
 * The locks of all clients in this process whose functions have not returned. It is weak, because the function of an
 * instance that `explore` has crashed never returns, and its lock would keep the whole run alive.
 */
const locksInUse = new WeakSet<HeldLock>();
let runningCount = 0;

/** Returns the locks whose `withLock` or `lead` functions the calling code runs inside. */
function enclosingLocks(): readonly HeldLock[] {
  return heldLocksStorage.getStore()?.filter((lock) => locksInUse.has(lock)) ?? [];
}

const pendingCleanupByLease = sharedWeakMap<LeaseState, Promise<unknown>>('pendingCleanupByLease');

/** Makes a closing client wait for `done` before it revokes the lease, as it does for a lock's function. */
export function deferRevokeUntil(lease: LeaseState, done: Promise<unknown>): void {
  pendingCleanupByLease.set(lease, done);
}

/** Tracks the `withLock` and `lead` functions that are running on one client. */
export class RunningLockCallbacks {
  /** Each promise resolves when the function has returned or thrown. */
  readonly #completionByLock = new Map<HeldLock, Promise<void>>();

  async run<T>(lock: HeldLock, fn: () => Promise<T> | T): Promise<T> {
    let returned = (): void => undefined;
    this.#completionByLock.set(lock, new Promise((resolve) => (returned = resolve)));
    const locks = [...enclosingLocks(), lock];
    locksInUse.add(lock);
    runningCount++;
    try {
      return await heldLocksStorage.run(locks, fn);
    } finally {
      this.#completionByLock.delete(lock);
      locksInUse.delete(lock);
      runningCount--;
      // An enabled `AsyncLocalStorage` slows down every promise in the process.
      if (runningCount === 0) heldLocksStorage.disable();
      returned();
    }
  }

  /**
   * Returns one promise per lease, which resolves when all functions that hold a lock with that lease have
   * returned. Functions that the caller itself runs inside are omitted. The promises of `deferRevokeUntil` are
   * included for the leases in `open`.
   */
  completionsByLease(open: Iterable<LeaseState>): ReadonlyMap<LeaseId, Promise<unknown>> {
    const own = enclosingLocks();
    const returns = new Map<LeaseId, Promise<unknown>>();
    for (const lease of open) {
      const done = pendingCleanupByLease.get(lease);
      if (done !== undefined) returns.set(lease.id, done);
    }
    for (const [lock, returned] of this.#completionByLock) {
      const { id } = lock.lease;
      if (!own.includes(lock)) returns.set(id, Promise.all([returns.get(id), returned]));
    }
    return returns;
  }
}
