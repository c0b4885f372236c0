// Wakes a background loop. A notification that arrives while the loop is busy is kept for its next wait.

import type { Kvorum } from '../../client/index.js';
import { kitLimits } from './limits.js';

/** Supports one waiter. */
export class Wakeup {
  readonly #clock: Kvorum['clock'];
  #isNotified = false;
  #wake: (() => void) | undefined;

  constructor(clock: Kvorum['clock']) {
    this.#clock = clock;
  }

  notify(): void {
    if (this.#wake === undefined) this.#isNotified = true;
    else this.#wake();
  }

  /** Resolves at the next notification, or after `timeoutMs` if one is given. */
  wait(timeoutMs?: number): Promise<void> {
    if (this.#isNotified) {
      this.#isNotified = false;
      return Promise.resolve();
    }
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel?.();
        this.#wake = undefined;
        resolve();
      };
      const cancel =
        timeoutMs === undefined
          ? undefined
          : this.#clock.setTimer(Math.min(Math.max(0, Math.ceil(timeoutMs)), kitLimits.delayMsMax), wake);
      this.#wake = wake;
    });
  }
}
