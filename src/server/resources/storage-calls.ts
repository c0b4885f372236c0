// Times every call to the disk and to the stores, and reports those that take longer than `raft.diskHungMs`. The
// error boundary (server/error-boundary.ts) registers the calls, since all of a node's storage passes through it.

import type { Clock, EventReporter, Millis, TimerHandle, Timers } from '../../base/env.js';
import type { NodeEvent } from '../events.js';

export interface StorageCallsOptions {
  readonly clock: Clock;
  /** Times the calls that block the event loop. The simulator has none, because they take no virtual time. */
  readonly blockingCallClock: Pick<Clock, 'nowMs'> | undefined;
  readonly timers: Pick<Timers, 'set' | 'clear'>;
  readonly report: EventReporter<NodeEvent>;
  readonly hungAfterMs: Millis;
}

/** What a call does. Its name in messages is the action followed by its target, such as `sync of wal/1.log`. */
export type StorageAction =
  | 'sync of'
  | 'write to'
  | 'batch write to'
  | 'read of'
  | 'opening of'
  | 'closing of'
  | 'creation of'
  | 'renaming of'
  | 'removal of'
  | 'listing of'
  | 'free space check of';

interface PendingCall {
  readonly action: StorageAction;
  readonly target: string;
  /** When the call, or its current step, began. */
  startedMs: Millis;
  isReported: boolean;
}

/** A call that has not finished. */
export interface UnfinishedCall {
  readonly name: string;
  readonly forMs: Millis;
}

/** The part of `StorageCalls` with which calls are registered. */
export type StorageCallTimer = Pick<StorageCalls, 'time' | 'timeBlocking'>;

export const untimedCalls: StorageCallTimer = {
  time: (_action, _target, start, done) => start(done, () => undefined),
  timeBlocking: (_action, _target, run) => run(),
};

export class StorageCalls {
  private readonly options: StorageCallsOptions;
  /** Oldest first. The callers bound how many calls they start. */
  private readonly pendingCalls = new Set<PendingCall>();
  private timer: TimerHandle | undefined;
  private isStopped = false;
  /** The calls that have taken longer than `hungAfterMs`. */
  hungCallCount = 0;

  constructor(options: StorageCallsOptions) {
    this.options = options;
  }

  /**
   * Starts an asynchronous call, which ends when it calls back or throws. A call whose work grows with the data calls
   * `onProgress` after each step, and is hung only if one step takes too long.
   */
  time<Results extends unknown[]>(
    action: StorageAction,
    target: string,
    start: (done: (...results: Results) => void, onProgress: () => void) => void,
    done: (...results: Results) => void,
  ): void {
    const call = this.register(action, target);
    try {
      start(
        (...results) => {
          this.finish(call);
          done(...results);
        },
        () => this.beginNextStep(call),
      );
    } catch (error) {
      this.finish(call);
      throw error;
    }
  }

  /** Starts to time a call that does not pass the error boundary. It ends when the returned function is called. */
  begin(action: StorageAction, target: string): () => void {
    const call = this.register(action, target);
    return () => this.finish(call);
  }

  /** Runs a call that blocks the event loop. No timer fires meanwhile, so it is reported once it has returned. */
  timeBlocking<Result>(action: StorageAction, target: string, run: () => Result): Result {
    const { blockingCallClock, hungAfterMs, report } = this.options;
    if (blockingCallClock === undefined) return run();
    const startedMs = blockingCallClock.nowMs();
    try {
      return run();
    } finally {
      const tookMs = blockingCallClock.nowMs() - startedMs;
      if (tookMs > hungAfterMs) {
        this.hungCallCount++;
        report({ kind: 'storageCallFinished', call: `${action} ${target}`, tookMs: Math.round(tookMs) });
      }
    }
  }

  /** The oldest unfinished call, or the oldest with this action. */
  oldest(action?: StorageAction): UnfinishedCall | undefined {
    for (const call of this.pendingCalls) {
      if (action !== undefined && call.action !== action) continue;
      return { name: nameOf(call), forMs: this.options.clock.nowMs() - call.startedMs };
    }
    return undefined;
  }

  /** For the status; empty if no call hangs. */
  get warning(): string {
    const call = this.oldest();
    if (call === undefined || call.forMs <= this.options.hungAfterMs) return '';
    return `a storage call is hung: the ${call.name} has taken ${Math.round(call.forMs)} ms so far`;
  }

  stop(): void {
    this.isStopped = true;
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
  }

  private register(action: StorageAction, target: string): PendingCall {
    const call: PendingCall = { action, target, startedMs: this.options.clock.nowMs(), isReported: false };
    this.pendingCalls.add(call);
    this.armTimer(this.options.hungAfterMs);
    return call;
  }

  private beginNextStep(call: PendingCall): void {
    if (!this.pendingCalls.has(call)) return;
    this.finish(call);
    call.startedMs = this.options.clock.nowMs();
    call.isReported = false;
    this.pendingCalls.add(call);
    this.armTimer(this.options.hungAfterMs);
  }

  private finish(call: PendingCall): void {
    if (!this.pendingCalls.delete(call) || !call.isReported || this.isStopped) return;
    const tookMs = Math.round(this.options.clock.nowMs() - call.startedMs);
    this.options.report({ kind: 'storageCallFinished', call: nameOf(call), tookMs });
  }

  /** One timer serves all calls, so a call that finishes in time costs no timer of its own. */
  private armTimer(delayMs: Millis): void {
    if (this.timer !== undefined || this.isStopped) return;
    this.timer = this.options.timers.set(delayMs, () => {
      this.timer = undefined;
      this.reportHungCalls();
    });
  }

  private reportHungCalls(): void {
    const { clock, hungAfterMs, report } = this.options;
    for (const call of this.pendingCalls) {
      if (call.isReported) continue;
      const forMs = clock.nowMs() - call.startedMs;
      if (forMs < hungAfterMs) return this.armTimer(Math.ceil(hungAfterMs - forMs));
      call.isReported = true;
      this.hungCallCount++;
      report({ kind: 'storageCallHung', call: nameOf(call), forMs: Math.round(forMs) });
    }
  }
}

function nameOf({ action, target }: PendingCall): string {
  return `${action} ${target}`;
}

/** Times one call that is made before a node exists. The call has ended when the returned function is called. */
export function beginStandaloneCall(
  options: Omit<StorageCallsOptions, 'blockingCallClock'>,
  action: StorageAction,
  target: string,
): () => void {
  const calls = new StorageCalls({ ...options, blockingCallClock: undefined });
  const end = calls.begin(action, target);
  return () => {
    end();
    calls.stop();
  };
}
