// A FIFO mutex per name, for the tasks of one client.

import type { Patience } from '../patience.js';

export class Turns {
  /** The waiters for each name that is locked. */
  readonly #lines = new Map<string, (() => void)[]>();

  isTaken(name: string): boolean {
    return this.#lines.has(name);
  }

  /** Resolves when the caller holds the mutex, which it does until `leave`. */
  async take(name: string, patience: Patience): Promise<void> {
    const line = this.#lines.get(name);
    if (line === undefined) {
      this.#lines.set(name, []);
      return;
    }
    let next = (): void => undefined;
    const turn = new Promise<void>((resolve) => {
      next = resolve;
    });
    line.push(next);
    try {
      await patience.race(turn);
    } catch (error) {
      const at = line.indexOf(next);
      if (at >= 0) line.splice(at, 1);
      // The mutex was handed over just as the wait was cancelled.
      else this.leave(name);
      throw error;
    }
  }

  leave(name: string): void {
    const next = this.#lines.get(name)?.shift();
    if (next === undefined) this.#lines.delete(name);
    else next();
  }
}
