// Starts a process that kills the given jobs if this process dies without ending them.

import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import type { Job } from './job.js';

/** By way of the package's root, so that it also resolves when this file runs from its source. */
const program = fileURLToPath(new URL('../../../dist/cli/children/watchdog-process.js', import.meta.url));

export class Watchdog {
  readonly #input: Socket;

  constructor() {
    const child = spawn(process.execPath, [program], {
      stdio: ['pipe', 'ignore', 'ignore'],
      // In its own session it survives a SIGKILL to the process group of kvorum.
      detached: true,
      windowsHide: true,
      env: { ...process.env, NODE_OPTIONS: undefined },
    });
    child.on('error', ({ message }) => {
      process.emitWarning(
        `cannot start the watchdog, so child processes would survive a SIGKILL: ${message}`,
      );
    });
    child.unref();
    this.#input = (child.stdin as Socket).on('error', () => undefined).unref();
  }

  /** Replaces the jobs to kill. The pipe holds the line until the watchdog has started. */
  guard(jobs: readonly Job[]): void {
    this.#input.write(`${JSON.stringify(jobs)}\n`);
  }

  /** Lets the watchdog exit without killing anything. */
  close(): void {
    this.#input.end('[]\n');
  }
}
