// Starts the watchdog, a separate process that kills the user's commands if kvorum dies without terminating
// them.

import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import type { Job } from './job.js';

/**
 * The path of the watchdog's script. It goes through the package root to dist, so that it also resolves when
 * this file runs from src.
 */
const watchdogScriptPath = fileURLToPath(new URL('../../../dist/local/children/watchdog-process.js', import.meta.url));

export class Watchdog {
  readonly #stdin: Socket;
  #lastWrite = Promise.resolve();

  constructor() {
    const child = spawn(process.execPath, [watchdogScriptPath], {
      stdio: ['pipe', 'ignore', 'ignore'],
      // In a session of its own, the watchdog survives a SIGKILL that is sent to kvorum's process group.
      detached: true,
      windowsHide: true,
      env: { ...process.env, NODE_OPTIONS: undefined },
    });
    child.on('error', ({ message }) => {
      process.emitWarning(`cannot start the watchdog, so child processes would survive a SIGKILL: ${message}`);
    });
    child.unref();
    this.#stdin = (child.stdin as Socket).on('error', () => undefined).unref();
  }

  /**
   * Replaces the list of jobs that the watchdog would kill. The pipe buffers the list if the watchdog has not
   * started yet.
   */
  setJobs(jobs: readonly Job[]): void {
    this.#lastWrite = new Promise((resolve) => this.#stdin.write(`${JSON.stringify(jobs)}\n`, () => resolve()));
  }

  /**
   * Resolves when the latest list is in the pipe, or the watchdog has exited. While the pipe is full, lists wait
   * in this process and would be lost with it.
   */
  waitForFlush(): Promise<void> {
    return this.#lastWrite;
  }

  /** Lets the watchdog exit without killing anything. */
  close(): void {
    this.#stdin.end('[]\n');
  }
}
