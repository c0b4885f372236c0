// Connects virtual time to promises. Time advances only while a call to the cluster is pending. Events run in
// slices, between which the test's promises run. A slice ends with the event that completes a call, so the
// caller resumes at exactly that virtual time, and a run depends only on the test and the seed. With a
// pacer, time instead advances continuously, and no faster than the real clock.

import { KvorumError } from '../../base/errors.js';
import type { World } from '../../sim/run/world.js';
import { RealTimePacer } from './pacer.js';

/** Captured at load time, so that fake timers installed by a test cannot stop the simulation. */
const realSetImmediate = globalThis.setImmediate;

/** The number of events per slice, a few milliseconds of real time. */
const eventsPerSlice = 256;
/** How far time may jump when no event is scheduled. Every pending call has a deadline. */
const idleStepUs = 1_000_000;

interface Waiter {
  /** The deadline in virtual microseconds. No later event runs while this waiter is pending. */
  readonly untilUs: number;
  /** Evaluated after every event; `undefined` waits only for the deadline. */
  readonly condition: (() => boolean) | undefined;
  readonly resolve: (held: boolean) => void;
  readonly reject: (error: unknown) => void;
}

export class VirtualTime {
  private readonly world: World;
  private readonly findFailure: () => Error | undefined;
  /** The number of pending calls, including waiters. */
  private pendingCallCount = 0;
  /** The number of completed calls. */
  private completedCallCount = 0;
  private waiters: Waiter[] = [];
  /** The reject functions of pending `awaitExternal` calls. */
  private readonly externalWaitRejecters = new Set<(error: Error) => void>();
  /** Once set, every wait fails with this error. */
  private terminalError: Error | undefined;
  /** Whether a slice is scheduled or running. */
  private isRunning = false;
  private isStopped = false;
  private pacer: RealTimePacer | undefined;

  /** `failure` returns the error for an invariant violation, if any. Waits reject with it. */
  constructor(world: World, findFailure: () => Error | undefined) {
    this.world = world;
    this.findFailure = findFailure;
  }

  /** Registers a pending call. Time advances until every `beginCall` has had its `end`. */
  beginCall(): void {
    this.pendingCallCount++;
    this.scheduleSlice();
  }

  /** From now on, time follows the real clock, whether or not a call is pending. */
  followRealTime(): void {
    this.pacer = new RealTimePacer(this.world.scheduler.nowUs);
    this.scheduleSlice();
  }

  /** Completes a pending call. */
  endCall(): void {
    this.pendingCallCount--;
    this.completedCallCount++;
  }

  /**
   * Resolves with true as soon as `condition` returns true after an event, or with false once all events up to
   * `untilUs` (an integer, not before now) have run. Rejects with an error thrown by `condition`, an invariant
   * violation, or CLOSED.
   */
  wait(untilUs: number, condition?: () => boolean): Promise<boolean> {
    return new Promise((resolve, reject) => {
      if (this.terminalError !== undefined) {
        reject(this.terminalError);
        return;
      }
      const waiter: Waiter = { untilUs, condition, resolve, reject };
      this.beginCall();
      this.waiters.push(waiter);
    });
  }

  /**
   * Awaits `value`, or rejects with CLOSED. It does not advance virtual time: the promise may depend on real
   * work, and the time that passed would then depend on the machine's speed.
   */
  async awaitExternal<T>(value: T): Promise<Awaited<T>> {
    const { promise: end, reject } = rejectablePromise();
    if (this.terminalError === undefined) this.externalWaitRejecters.add(reject);
    else reject(this.terminalError);
    try {
      // An already settled value wins the race.
      return await Promise.race([value, end]);
    } finally {
      this.externalWaitRejecters.delete(reject);
    }
  }

  /** Awaits real `work` with virtual time stopped, even if other calls are pending. */
  async awaitWithTimeStopped<T>(work: Promise<T>): Promise<T> {
    this.isStopped = true;
    try {
      return await work;
    } finally {
      this.isStopped = false;
    }
  }

  /** Rejects all current and future waits with the error. */
  rejectAllWaits(error: Error): void {
    this.terminalError = error;
    for (const waiter of [...this.waiters]) this.settleWaiter(waiter, () => waiter.reject(error));
    for (const reject of this.externalWaitRejecters) reject(error);
  }

  private scheduleSlice(): void {
    this.pacer?.wake();
    if (this.isRunning) return;
    this.isRunning = true;
    realSetImmediate(() => this.runSlice());
  }

  private runSlice(): void {
    const { scheduler } = this.world;
    const pacer = this.terminalError === undefined ? this.pacer : undefined;
    const limitUs = pacer?.runnableUntilUs(scheduler.nowUs) ?? Infinity;
    const next = (): void => void realSetImmediate(() => this.runSlice());
    const completionsBefore = this.completedCallCount;
    for (
      let events = 0;
      events < eventsPerSlice && this.completedCallCount === completionsBefore && !this.isStopped;
      events++
    ) {
      if (this.pendingCallCount === 0 && pacer === undefined) {
        this.isRunning = false;
        return;
      }
      this.step(limitUs);
      const waitUs = scheduler.nextEventUs - limitUs;
      if (pacer !== undefined && scheduler.nowUs >= limitUs && waitUs > 0) {
        pacer.sleep(waitUs, this.pendingCallCount > 0, next);
        return;
      }
    }
    next();
  }

  private step(limitUs: number): void {
    const { scheduler } = this.world;
    let untilUs = Math.min(scheduler.nowUs + idleStepUs, limitUs);
    for (const waiter of this.waiters) untilUs = Math.min(untilUs, waiter.untilUs);
    const isQuiet = this.world.step(untilUs) === undefined;
    for (const waiter of [...this.waiters]) this.checkWaiter(waiter, isQuiet && waiter.untilUs <= untilUs);
  }

  private checkWaiter(waiter: Waiter, isDue: boolean): void {
    const failure = this.findFailure();
    if (failure !== undefined) {
      this.settleWaiter(waiter, () => waiter.reject(failure));
      return;
    }
    try {
      if (waiter.condition?.() === true) this.settleWaiter(waiter, () => waiter.resolve(true));
      else if (isDue) this.settleWaiter(waiter, () => waiter.resolve(false));
    } catch (error) {
      this.settleWaiter(waiter, () => waiter.reject(error));
    }
  }

  /** Ignores a waiter that another waiter's condition has already removed. */
  private settleWaiter(waiter: Waiter, settle: () => void): void {
    const position = this.waiters.indexOf(waiter);
    if (position < 0) return;
    this.waiters.splice(position, 1);
    this.endCall();
    settle();
  }
}

function rejectablePromise(): { readonly promise: Promise<never>; readonly reject: (error: Error) => void } {
  let reject: (error: Error) => void = () => undefined;
  const promise = new Promise<never>((_, fail) => {
    reject = fail;
  });
  return { promise, reject };
}

/**
 * Tracks the unsettled promises returned to the test. Closing the cluster rejects them with CLOSED, and Node
 * must not report those as unhandled rejections when the test has already ended.
 */
export class PendingCalls {
  private readonly promises = new Set<Promise<unknown>>();

  /** Runs the call and tracks the promise that it returns, if any, until it settles. */
  track<T>(call: () => T): T {
    const result = call();
    if (!(result instanceof Promise)) return result;
    // Return a derived promise. Attaching a handler to the original marks its rejection as handled, and Node
    // must still report a rejection that the test does not handle.
    const promise = result.then();
    this.promises.add(promise);
    // Drop it a tick later, so that calls that fail together with the test's last call are silenced too.
    const drop = (): void => void realSetImmediate(() => this.promises.delete(promise));
    result.then(drop, drop);
    return promise as T;
  }

  /** Marks all tracked promises as handled. */
  markHandled(): void {
    for (const promise of this.promises) promise.catch(() => undefined);
  }
}

/** The error for any use of a closed cluster. */
export function disposedError(): KvorumError {
  return new KvorumError('CLOSED', 'the test cluster was disposed; create a new one with testCluster()');
}
