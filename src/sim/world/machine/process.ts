// A simulated process: a node between a start and a crash, or a client. Its events are dropped once it is
// dead, and held while it is paused (SIGSTOP). Time passes during a pause, so it resumes to both expired
// timers and pending messages, in either order.

import type { Clock, Entropy, EventLoopTimes, Logger, Millis, TimerHandle, NodeTimers } from '../../../base/env.js';
import { Prng } from '../../../base/prng.js';
import type { ScheduledEvent, Scheduler } from '../scheduler.js';

/**
 * Whether a resumed process handles timers or messages first. libuv runs expired timers before it reads
 * sockets, unless the process was stopped between those two phases.
 */
export type ResumeOrder = 'timersFirst' | 'messagesFirst';

export interface ProcessOptions {
  readonly name: string;
  /** Identifies the program in the hash: nodes from 1, clients from 100. 1 .. 255. */
  readonly ordinal: number;
  readonly seed: number;
  /** Monotonic clock: how fast it runs against virtual time (1 = exact) and where it started. */
  readonly clockRate: number;
  readonly clockStartMs: Millis;
  /** Wall clock minus virtual time. */
  readonly wallOffsetMs: Millis;
  /** CPU time per event and per clock read, in virtual microseconds. */
  readonly eventCostUs: number;
  readonly clockReadCostUs: number;
}

export class VirtualProcess {
  readonly name: string;
  readonly ordinal: number;
  readonly clock: Clock;
  readonly timers: NodeTimers;
  readonly entropy: Entropy;
  /** `dead` is final: the next start is another process. */
  state: 'running' | 'paused' | 'dead' = 'running';
  /** Set by a mid-event crash. The process has no further external effect, and dies when the event ends. */
  isCrashing = false;
  wallOffsetMs: Millis;
  /** The CPU is busy until this virtual time, so the process's next events wait. */
  busyUntilUs = 0;
  /** CPU time per event, in virtual microseconds. Faults change it. */
  eventCostUs: number;
  /** The period in which the monotonic clock is frozen. `totalFrozenUs` is the total of earlier freezes. */
  private clockFreeze: { readonly sinceUs: number; readonly untilUs: number } | undefined;
  private totalFrozenUs = 0;
  private totalEventCostUs = 0;
  /** Events that came due during the pause, in order. */
  private deferredEvents: ScheduledEvent[] = [];
  private readonly scheduler: Scheduler;

  constructor(scheduler: Scheduler, options: ProcessOptions) {
    this.scheduler = scheduler;
    this.name = options.name;
    this.ordinal = options.ordinal;
    this.wallOffsetMs = options.wallOffsetMs;
    this.eventCostUs = options.eventCostUs;
    const random = new Prng(options.seed);
    const startUs = scheduler.nowUs;
    this.entropy = { bytes: (length) => random.bytes(length) };
    this.clock = {
      nowMs: () => {
        this.busyUntilUs = this.localUs + options.clockReadCostUs;
        return options.clockStartMs + ((this.monotonicUs - startUs) * options.clockRate) / 1000;
      },
      wallMs: () => Math.floor(this.localUs / 1000 + this.wallOffsetMs),
    };
    const soon = (callback: () => void): void => {
      scheduler.schedule(random.integer(0, 20), 'defer', this, callback);
    };
    this.timers = {
      set: (delayMs, callback): TimerHandle => {
        // Rounded up: a timer that fires early by a fraction would have to be set again at once.
        const fromUs = Math.max(this.localUs, this.clockFreeze?.untilUs ?? 0);
        const dueUs = fromUs + Math.ceil((delayMs * 1000) / options.clockRate);
        return scheduler.scheduleAt(dueUs, 'timer', this, callback);
      },
      clear: (handle): void => {
        if (handle !== undefined) (handle as ScheduledEvent).cancelled = true;
      },
      defer: soon,
      // In Node, the end of a tick comes before any other event. The simulator allows other events in
      // between, which only makes the test stricter.
      atTickEnd: soon,
    };
  }

  /** Whether the process's actions still have external effects. */
  get canCauseSideEffects(): boolean {
    return this.state !== 'dead' && !this.isCrashing;
  }

  /** Virtual time including the CPU time used so far in the current event. */
  private get localUs(): number {
    return Math.max(this.busyUntilUs, this.scheduler.nowUs);
  }

  /** `localUs` minus the time for which the monotonic clock was frozen. */
  private get monotonicUs(): number {
    const { localUs, clockFreeze } = this;
    if (clockFreeze === undefined) return localUs - this.totalFrozenUs;
    const frozenUs = Math.max(0, Math.min(localUs, clockFreeze.untilUs) - clockFreeze.sinceUs);
    if (localUs < clockFreeze.untilUs) return localUs - frozenUs - this.totalFrozenUs;
    this.totalFrozenUs += clockFreeze.untilUs - clockFreeze.sinceUs;
    this.clockFreeze = undefined;
    return localUs - this.totalFrozenUs;
  }

  /**
   * Freezes the monotonic clock and its timers for `forUs`, while the process keeps running. Does nothing if
   * the clock is already frozen.
   */
  freezeClock(forUs: number): void {
    const nowUs = this.monotonicUs + this.totalFrozenUs;
    if (this.clockFreeze !== undefined || this.state === 'dead') return;
    this.clockFreeze = { sinceUs: nowUs, untilUs: nowUs + forUs };
    this.scheduler.postponeTimers(this, forUs);
  }

  /** Charges the CPU time of one event. */
  chargeEventCost(): void {
    if (this.eventCostUs > 0) this.busyUntilUs = this.localUs + this.eventCostUs;
    this.totalEventCostUs += this.eventCostUs;
  }

  /** The loop counts as saturated until `saturatedUntilMs` of virtual time, without the events that this would take. */
  eventLoopTimes(saturatedUntilMs = 0): EventLoopTimes {
    const nowMs = this.localUs / 1000;
    const activeMs = this.totalEventCostUs / 1000 + Math.min(nowMs, saturatedUntilMs);
    return { activeMs, idleMs: nowMs - activeMs };
  }

  deferEvent(event: ScheduledEvent): void {
    this.deferredEvents.push(event);
  }

  pause(): void {
    if (this.state === 'running') this.state = 'paused';
  }

  /** Resumes the process and delivers the held events in the given order. */
  resume(order: ResumeOrder): void {
    if (this.state !== 'paused') return;
    this.state = 'running';
    const held = this.deferredEvents;
    this.deferredEvents = [];
    const timers = held.filter((event) => event.kind === 'timer');
    const deferred = held.filter((event) => event.kind === 'defer');
    const input = held.filter((event) => event.kind !== 'timer' && event.kind !== 'defer');
    const groups = order === 'timersFirst' ? [timers, input, deferred] : [input, deferred, timers];
    this.scheduler.requeueDeferred(groups.flat());
  }

  kill(): void {
    this.state = 'dead';
    this.deferredEvents = [];
  }
}

/** Receives what the programs log, for the trace of a failing run. */
export type LogSink = (processName: string, level: string, message: string, fields: unknown) => void;

/** A logger that hands everything but `debug` to the sink. */
export function createVirtualLogger(processName: string, sink: LogSink): Logger {
  return {
    debug: () => undefined,
    info: (fields, message) => sink(processName, 'info', message, fields),
    warn: (fields, message) => sink(processName, 'warn', message, fields),
    error: (fields, message) => sink(processName, 'error', message, fields),
  };
}
