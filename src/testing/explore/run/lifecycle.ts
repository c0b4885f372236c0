// How the process of an instance ends, as in Node: by a signal, an unhandled error, `process.exit`, or an empty event loop.

import { inspect } from 'node:util';
import type { Host, UncaughtOrigin } from '../globals/host.js';
import { exitError, signalNumbers } from '../globals/process.js';
import { describeError, isAssertionError } from '../report/errors.js';
import type { Stage } from './stage.js';

export interface LifecycleOptions {
  readonly service: string;
  readonly director: Host;
  /** Whether the start function has returned. */
  hasStarted(): boolean;
  /** Whether its client is closed, and no caller waits for it. */
  isIdle(): boolean;
  /** Ends the process, and starts another. */
  end(how: string, isVoluntary: boolean): void;
}

/** The time from SIGTERM to SIGKILL, as in Kubernetes. */
export const graceMs = 30_000;
/** Node's exit code if a listener for `uncaughtException` throws. */
const failedListenerCode = 7;
const graceStepMs = 1_000;
/** Without a listener, these signals do not end a Node process. */
const harmlessSignals = ['SIGCHLD', 'SIGCONT', 'SIGPIPE', 'SIGURG', 'SIGUSR1', 'SIGWINCH'];
const shutdownSignals = ['SIGTERM', 'SIGINT'];

export class Lifecycle {
  /** Whether it has been told to shut down, and so takes no new calls. */
  isStopping = false;
  private readonly stage: Stage;
  private readonly host: Host;
  private readonly options: LifecycleOptions;
  private hasHandledSignal = false;
  private isExiting = false;

  constructor(stage: Stage, host: Host, options: LifecycleOptions) {
    this.stage = stage;
    this.host = host;
    this.options = options;
  }

  get handlesSigterm(): boolean {
    return this.host.listeners.listenerCount('SIGTERM') > 0;
  }

  /** A signal from the operating system. Its listeners run in the next event of the process. */
  receiveSignal(signal: string): void {
    const { host } = this;
    if (host.isDead) return;
    const applyDefault = (): void => {
      if (harmlessSignals.includes(signal)) return;
      this.tell(`is ended by ${signal}`);
      this.options.end(`was ended by ${signal}`, true);
    };
    if (signal === 'SIGKILL' || host.listeners.listenerCount(signal) === 0) return applyDefault();
    if (shutdownSignals.includes(signal)) this.beginShutdown();
    const release = host.keepAlive();
    host.setTimer(0, () => {
      release();
      if (!this.emitSignal(signal)) applyDefault();
    });
  }

  /** Runs the listeners of the signal now. Returns false if it has none. */
  emitSignal(signal: string): boolean {
    const { listeners } = this.host;
    if (listeners.listenerCount(signal) === 0) return false;
    this.hasHandledSignal = true;
    if (shutdownSignals.includes(signal)) this.beginShutdown();
    this.tell(`runs its listeners for ${signal}`);
    return listeners.emit(signal, signal, signalNumbers[signal]);
  }

  onUncaught(error: unknown, origin: UncaughtOrigin, promise?: unknown): void {
    if (this.host.isDead) return;
    try {
      if (origin !== 'abort' && !isAssertionError(error) && this.offerToListeners(error, origin, promise)) return;
      this.fail('exits on an unhandled error', error);
    } catch (listenerError) {
      this.fail('exits on an unhandled error', listenerError, failedListenerCode);
    }
  }

  /** A process that fails during a fault is restarted, as in production. Without a fault, the scenario is broken. */
  fail(how: string, error: unknown, code = 1): void {
    const { stage, host, options } = this;
    if (host.isDead) return;
    this.tell(`${how}: ${describeError(error)}`);
    if (isAssertionError(error) || !stage.hasFault) return stage.fail(error);
    if (options.hasStarted()) stage.uncaughtError ??= `${options.service}: ${describeError(error)}`;
    this.runExitListeners(code);
    options.end('crashed', false);
  }

  /** After a signal, a code such as 143 is usual. */
  exit(code: number, error: Error): void {
    if (this.host.isDead) return;
    if (code !== 0 && !this.isStopping) return this.fail('exits', error, code);
    this.tell(`exits with code ${code}`);
    this.runExitListeners(code);
    this.options.end('exited', true);
  }

  /**
   * A real service has a listening socket that the search cannot see. An instance with nothing left to do therefore ends
   * only if a signal or an exit code shows that it means to.
   */
  exitIfDone(): void {
    const { host, options } = this;
    const isDone = (): boolean => host.process.state === 'running' && !host.isKeptAlive && options.isIdle();
    if ((!this.hasHandledSignal && host.exitCode === undefined) || !isDone()) return;
    const release = host.keepAlive();
    host.setTimer(0, () => {
      // The second event lets the promise callbacks of the listeners run.
      host.setTimer(0, () => {
        release();
        const code = Number(process.exitCode ?? 0);
        if (isDone()) this.exit(code, exitError(`${host.name} ended with the exit code ${code}`));
      });
      host.listeners.emit('beforeExit', Number(process.exitCode ?? 0));
    });
  }

  private offerToListeners(error: unknown, origin: UncaughtOrigin, promise: unknown): boolean {
    const { listeners } = this.host;
    const isRejection = origin === 'unhandledRejection';
    if (listeners.listenerCount('uncaughtException') > 0 || (isRejection && listeners.listenerCount(origin) > 0)) {
      this.tell(`its listener gets an unhandled error: ${describeError(error)}`);
    }
    try {
      if (isRejection && listeners.emit(origin, error, promise)) return true;
    } catch (thrown) {
      this.onUncaught(thrown, 'uncaughtException');
      return true;
    }
    const exception = isRejection ? toException(error) : error;
    listeners.emit('uncaughtExceptionMonitor', exception, origin);
    return listeners.emit('uncaughtException', exception, origin);
  }

  private runExitListeners(code: number): void {
    if (this.isExiting) return;
    this.isExiting = true;
    this.host.run(() => void this.host.listeners.emit('exit', code));
  }

  /** The run stays disturbed in steps, so that `settle` does not wait for the whole grace period after an early exit. */
  private beginShutdown(): void {
    const { stage, host, options } = this;
    if (this.isStopping) return;
    this.isStopping = true;
    const wait = (leftMs: number): void => {
      if (host.isDead) return;
      if (leftMs > 0) {
        stage.disturbFor(graceStepMs);
        options.director.setTimer(graceStepMs, () => wait(leftMs - graceStepMs));
        return;
      }
      this.tell(`is killed, because it still runs after ${graceMs / 1_000} s`);
      options.end('was killed', true);
    };
    wait(graceMs);
  }

  private tell(text: string): void {
    this.stage.log.add(this.host.name, { type: 'turn', text });
  }
}

/** Node wraps the reason of a rejection unless it has a stack of its own. */
function toException(reason: unknown): unknown {
  if (typeof reason === 'object' && reason !== null && Object.hasOwn(reason, 'stack')) return reason;
  const text = typeof reason === 'string' ? reason : inspect(reason);
  const error = new Error(`A promise was not handled. The promise rejected with the reason "${text}".`);
  return Object.assign(error, { name: 'UnhandledPromiseRejection', code: 'ERR_UNHANDLED_REJECTION' });
}
