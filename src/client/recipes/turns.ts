// Tasks of one client that must not do something at the same time, in the order in which they came.

import type { Patience } from '../patience.js';

export class Turns {
  /** Of each name that somebody has, those who wait for it. */
  readonly #lines = new Map<string, (() => void)[]>();

  isTaken(name: string): boolean {
    return this.#lines.has(name);
  }

  /** Resolves when it is the caller's turn, which lasts until `leave`. */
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
      // It came in the same moment.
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
