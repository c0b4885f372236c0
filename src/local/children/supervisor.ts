// Runs users' commands for `lock`, `elect`, `watch --exec` and `chaos`. The supervisor forwards signals to
// every process of a command and waits for those processes to exit. If kvorum itself is killed, the watchdog
// kills them.

import { spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { hasSignals } from '../../base/platform.js';
import { runningJobs, signalJob, type Job } from './job.js';
import { readProcessInfo } from './process-table.js';
import { Watchdog } from './watchdog.js';

/** How long the remaining processes get to clean up after a signal, before a stronger signal is sent. */
const cleanupTimeoutMs = 10_000;
const pollMs = 25;
/**
 * Finished jobs are removed from the list this often, so that no signal goes to a pid that the system has
 * reused.
 */
const pruneIntervalMs = 1_000;

/** A terminal sends these signals to every process in its foreground group. */
const keyboardSignals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGQUIT'];
const terminatingSignals: readonly NodeJS.Signals[] = [...keyboardSignals, 'SIGHUP'];

export interface SupervisorOptions {
  /** Keeps the commands away from the terminal and its signals, and also ends the daemons that they start. */
  readonly isIsolated?: boolean;
}

export class Supervisor implements AsyncDisposable {
  /**
   * Whether commands run in kvorum's own process group. They do on a terminal, because Ctrl-Z and password
   * prompts work only in the foreground group, and on Windows, which has no process groups.
   */
  readonly #sharesGroup: boolean;
  readonly #includesDaemons: boolean;
  readonly #jobByChild = new WeakMap<ChildProcess, Job>();
  readonly #watchdog = new Watchdog();
  readonly #pruneTimer = setInterval(() => this.#pruneFinishedJobs(), pruneIntervalMs).unref();
  /** The signals that the jobs have received. */
  readonly #receivedSignals = new Set<NodeJS.Signals>();
  #jobs: readonly Job[] = [];
  /**
   * The job that `spawn` starts next. The watchdog receives it in advance, because a command runs before its
   * pid can be reported, and kvorum may be killed in between.
   */
  #nextJob: Job;
  #nextScan: Promise<void> | undefined;

  constructor({ isIsolated = false }: SupervisorOptions = {}) {
    const hasTerminal = !isIsolated && [0, 1, 2].some((descriptor) => isatty(descriptor));
    this.#sharesGroup = process.platform === 'win32' || hasTerminal;
    this.#includesDaemons = isIsolated;
    this.#nextJob = this.#createJob();
    this.#setJobs([]);
  }

  /** Starts a command like Node's `spawn`, and tracks it as a job. Await `waitForWatchdog` before starting another. */
  spawn(program: string, args: readonly string[], options: SpawnOptions): ChildProcess {
    const env = { ...(options.env ?? process.env), [this.#nextJob.marker]: '1' };
    const child = spawn(program, args, { ...options, env, detached: !this.#sharesGroup });
    if (child.pid === undefined) return child;
    const job: Job = { ...this.#nextJob, pid: child.pid };
    this.#jobByChild.set(child, job);
    this.#nextJob = this.#createJob();
    this.#setJobs([...this.#jobs, job]);
    child.once('exit', () => {
      job.hasExited = true;
      this.#setJobs(this.#jobs);
    });
    return child;
  }

  /** Resolves when the next job is in the watchdog's pipe, or the watchdog has exited. */
  waitForWatchdog(): Promise<void> {
    return this.#watchdog.waitForFlush();
  }

  /** Passes on a signal that kvorum has received. */
  forwardSignal(signal: NodeJS.Signals): void {
    const isFromKeyboard = keyboardSignals.includes(signal) && readProcessInfo(process.pid)?.isForeground !== false;
    if (this.#sharesGroup && isFromKeyboard) this.#receivedSignals.add(signal);
    else this.#signalJobs(signal);
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Resolves when no process is left. */
  async terminate(graceMs: number): Promise<void> {
    this.#signalJobs('SIGTERM');
    await this.#killAfter(graceMs);
  }

  /** Signals every process of the one command that `spawn` returned `child` for. */
  signalCommand(child: ChildProcess, signal: NodeJS.Signals): void {
    const job = this.#runningJob(child);
    if (job === undefined) return;
    // A stopped process handles SIGTERM only after it continues.
    if (signal === 'SIGTERM' && hasSignals) signalJob(job, signal, 'SIGCONT');
    else signalJob(job, signal);
  }

  /** Like `terminate`, for one command. With a `graceMs` of 0 it sends only SIGKILL. */
  async terminateCommand(child: ChildProcess, graceMs: number): Promise<void> {
    const deadlineMs = performance.now() + graceMs;
    if (graceMs > 0) this.signalCommand(child, 'SIGTERM');
    while (this.#runningJob(child) !== undefined) {
      if (performance.now() >= deadlineMs) this.signalCommand(child, 'SIGKILL');
      await this.#waitForScan();
    }
  }

  /** Resolves when no process of the command is left. */
  async waitForCommandExit(child: ChildProcess): Promise<void> {
    while (this.#runningJob(child) !== undefined) await this.#waitForScan();
  }

  /**
   * All waiters share one scan of the process table. A scan blocks the event loop, which in a chaos run also
   * forwards the traffic between the nodes.
   */
  #waitForScan(): Promise<void> {
    return (this.#nextScan ??= sleep(pollMs).then(() => {
      this.#nextScan = undefined;
      this.#pruneFinishedJobs();
    }));
  }

  #runningJob(child: ChildProcess): Job | undefined {
    return this.#jobs.find((job) => job === this.#jobByChild.get(child));
  }

  /** Terminates any processes that the commands have left running. Resolves when all of them have exited. */
  async [Symbol.asyncDispose](): Promise<void> {
    // If the jobs have already received a signal, give them time to clean up. Another signal would interrupt
    // that cleanup.
    if (!this.#receivedSignals.has('SIGTERM')) {
      if (terminatingSignals.some((signal) => this.#receivedSignals.has(signal)))
        await this.#waitForExit(cleanupTimeoutMs);
      this.#signalJobs('SIGTERM');
    }
    await this.#killAfter(cleanupTimeoutMs);
    clearInterval(this.#pruneTimer);
    this.#watchdog.close();
  }

  async #killAfter(graceMs: number): Promise<void> {
    for (let waitMs = graceMs; !(await this.#waitForExit(waitMs)); waitMs = pollMs) this.#signalJobs('SIGKILL');
  }

  /** Returns whether all processes exited in time. */
  async #waitForExit(timeMs: number): Promise<boolean> {
    const deadlineMs = performance.now() + timeMs;
    for (this.#pruneFinishedJobs(); this.#jobs.length > 0; this.#pruneFinishedJobs()) {
      if (performance.now() >= deadlineMs) return false;
      await sleep(pollMs);
    }
    return true;
  }

  #signalJobs(signal: NodeJS.Signals): void {
    this.#receivedSignals.add(signal);
    for (const job of this.#jobs) {
      signalJob(job, signal);
      // A stopped process handles SIGTERM only after it continues.
      if (signal === 'SIGTERM' && hasSignals) signalJob(job, 'SIGCONT');
    }
  }

  #pruneFinishedJobs(): void {
    if (!this.#jobs.some(({ hasExited }) => hasExited)) return;
    const running = runningJobs(this.#jobs);
    if (running.length < this.#jobs.length) this.#setJobs(running);
  }

  #setJobs(jobs: readonly Job[]): void {
    this.#jobs = jobs;
    this.#watchdog.setJobs([...jobs, this.#nextJob]);
  }

  #createJob(): Job {
    return {
      marker: `KVORUM_JOB_${randomBytes(8).toString('hex')}`,
      sharesGroup: this.#sharesGroup,
      includesDaemons: this.#includesDaemons,
      session: readProcessInfo(process.pid)?.sessionId,
      hasExited: false,
    };
  }
}
