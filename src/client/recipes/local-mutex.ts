// Serializes the tasks of one client that use the same lock key. It provides one in-memory FIFO mutex per
// name.

import type { WaitScope } from '../calls/wait-scope.js';

export class LocalMutex {
  /** The waiters for each name that is locked. */
  readonly #waitersByName = new Map<string, (() => void)[]>();

  isLocked(name: string): boolean {
    return this.#waitersByName.has(name);
  }

  /** Resolves when the caller holds the mutex. The caller holds it until it calls `release`. */
  async acquire(name: string, scope: WaitScope): Promise<void> {
    const waiters = this.#waitersByName.get(name);
    if (waiters === undefined) {
      this.#waitersByName.set(name, []);
      return;
    }
    let next = (): void => undefined;
    const acquired = new Promise<void>((resolve) => {
      next = resolve;
    });
    waiters.push(next);
    try {
      await scope.race(acquired);
    } catch (error) {
      const at = waiters.indexOf(next);
      if (at >= 0) waiters.splice(at, 1);
      // The mutex was handed over just as the wait was cancelled.
      else this.release(name);
      throw error;
    }
  }

  release(name: string): void {
    const next = this.#waitersByName.get(name)?.shift();
    if (next === undefined) this.#waitersByName.delete(name);
    else next();
  }
}
