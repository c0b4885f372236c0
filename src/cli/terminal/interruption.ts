// What signals do to a command that waits for something, or holds it: the first one ends that in order, and a
// second one the process at once. While it runs a command for the user the signals are for that one.

import { once } from 'node:events';
import { constants } from 'node:os';

const heard = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

/** What shells show of a process that a signal has ended. */
export function exitCodeOfSignal(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

export class Interruption {
  readonly #controller = new AbortController();
  #receiver: ((signal: NodeJS.Signals) => void) | undefined;
  #exitCode = 0;
  #hasPassedTermination = false;
  readonly #hear = (signal: NodeJS.Signals): void => {
    if (this.#receiver !== undefined) {
      this.#hasPassedTermination ||= signal === 'SIGTERM';
      this.#receiver(signal);
      return;
    }
    this.close();
    this.#exitCode = exitCodeOfSignal(signal);
    this.#controller.abort();
  };

  constructor() {
    for (const signal of heard) process.on(signal, this.#hear);
  }

  /** Aborts with the first signal that is for this process. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Once it has aborted. */
  get exitCode(): number {
    return this.#exitCode;
  }

  /** Who gets signals from now on; `undefined`: this process. */
  passTo(receiver: ((signal: NodeJS.Signals) => void) | undefined): void {
    this.#receiver = receiver;
  }

  /** A SIGTERM that was passed on counts for this process now: whoever sent it wants no further command. */
  heedPassedTermination(): void {
    if (this.#hasPassedTermination) this.#hear('SIGTERM');
  }

  /** Signals do again what they do to every process. */
  close(): void {
    for (const signal of heard) process.off(signal, this.#hear);
  }
}

/** Runs `action`; what ends because the user wanted it to is no error, and has its own exit code. */
export async function interruptible(action: (interruption: Interruption) => Promise<void>): Promise<void> {
  const interruption = new Interruption();
  try {
    await action(interruption);
  } catch (error) {
    if (!interruption.signal.aborted) throw error;
  } finally {
    interruption.close();
  }
  if (interruption.signal.aborted) process.exitCode = interruption.exitCode;
}

/** Resolves when the signal has aborted. */
export async function endOf(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
}
