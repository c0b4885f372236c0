// Signal handling for long-running commands. The first signal aborts the command gracefully, and a second one
// kills the process. While a user's child command runs, signals are forwarded to it instead.

import { once } from 'node:events';
import { constants } from 'node:os';

const handledSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'] as const;

/** The exit code that shells report for a process killed by this signal. */
export function exitCodeOfSignal(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/** The inverse of `exitCodeOfSignal`, for the signals that commands handle. */
export function signalOfExitCode(exitCode: number): NodeJS.Signals | undefined {
  return handledSignals.find((signal) => exitCodeOfSignal(signal) === exitCode);
}

export class Interruption {
  readonly #controller = new AbortController();
  #forwardSignal: ((signal: NodeJS.Signals) => void) | undefined;
  #exitCode = 0;
  #hasForwardedTermination = false;
  readonly #onSignal = (signal: NodeJS.Signals): void => {
    if (this.#forwardSignal !== undefined) {
      this.#hasForwardedTermination ||= signal === 'SIGTERM';
      this.#forwardSignal(signal);
      return;
    }
    this.close();
    this.#exitCode = exitCodeOfSignal(signal);
    this.#controller.abort();
  };

  constructor() {
    for (const signal of handledSignals) process.on(signal, this.#onSignal);
  }

  /** Aborts on the first signal that is not forwarded. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Valid once `signal` has aborted. */
  get exitCode(): number {
    return this.#exitCode;
  }

  /** Forwards later signals to `receiver`. `undefined` stops forwarding. */
  forwardTo(receiver: ((signal: NodeJS.Signals) => void) | undefined): void {
    this.#forwardSignal = receiver;
  }

  /**
   * For when only cleanup remains. The next signal then neither aborts nor changes the exit code, and a second
   * one still kills the process.
   */
  beginCleanup(): void {
    this.#forwardSignal = () => this.close();
  }

  /**
   * If a SIGTERM was forwarded to the child command, applies it to this process too. The sender of that
   * signal does not want another command to start.
   */
  interruptIfSigtermForwarded(): void {
    if (this.#hasForwardedTermination) this.#onSignal('SIGTERM');
  }

  /** Restores the default signal handling. */
  close(): void {
    for (const signal of handledSignals) process.off(signal, this.#onSignal);
  }
}

/** Runs `action`. If a signal interrupts it, its error is ignored and the exit code is that of the signal. */
export async function runInterruptibly(action: (interruption: Interruption) => Promise<void>): Promise<void> {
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
export async function waitForAbort(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
}
