// A host is a virtual process that runs the user's code: an instance of a service, or the scenario itself. The
// asynchronous context says which host the running code belongs to, and so whose clock and timers it gets.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { Clock, TimerHandle } from '../../../base/env.js';
import { Prng, randomUint32 } from '../../../base/prng.js';
import type { VirtualProcess } from '../../../sim/world/machine/process.js';
import { captureCallSite, formatCallSite, type CallSite } from '../requests/call-sites.js';
import type { Calendar } from './calendar.js';
import { lendExitCode, type ExitCode } from './exit-code.js';
import type { Work } from './work.js';

export interface HostContext extends Work {
  readonly host: Host;
  /** The user's call that this code works for, if it is a call that sends its requests later. */
  readonly origin?: CallSite | undefined;
  /** Whether that call runs none of the user's code, so that no request of it can have another line. */
  readonly isOriginExact?: boolean;
  /** Within a caller's request, the user's latest call of the kit, whose writes may have no line on their stack. */
  readonly kitCall?: { site?: CallSite } | undefined;
}

const { EventEmitter } = process.getBuiltinModule('node:events');

export const scenarioName = 'scenario';

export const hostContext = new AsyncLocalStorage<HostContext | undefined>();

export function currentHost(): Host | undefined {
  return hostContext.getStore()?.host;
}

export function currentWork(): Work {
  const { attempt, partner } = hostContext.getStore() ?? {};
  return { attempt, partner };
}

export function runOutsideHosts<T>(action: () => T): T {
  return hostContext.run(undefined, action);
}

/** The user's line that the running code works for. `isForStory` makes it exact. */
export function findCallSite(isForStory: boolean): CallSite | undefined {
  const context = hostContext.getStore();
  if (!isForStory && context?.isOriginExact === true) return context.origin;
  const site = captureCallSite(isForStory);
  if (isForStory && site?.isThroughKit === true && context?.kitCall !== undefined) context.kitCall.site = site;
  return site ?? context?.origin ?? context?.kitCall?.site;
}

export type UncaughtOrigin = 'uncaughtException' | 'unhandledRejection' | 'abort';

export interface HostEvents {
  /** An exception or a rejection that nothing has handled. */
  onUncaught(error: unknown, origin: UncaughtOrigin, promise?: unknown): void;
  /** The user's code has called `process.exit`, which then throws `error`. */
  onExit(code: number, error: Error): void;
  /** The user's code has sent a signal to its own process. */
  onSignal(signal: string): void;
  /** The user's code has passed a signal to `process.emit`. Returns whether it has listeners. */
  emitSignal(signal: string): boolean;
  /** The user's code has passed another event to `process.emit`. Returns whether other hosts listen to it. */
  shareEvent?(event: string, parameters: readonly unknown[]): boolean;
  /** The user's code has set a timer. */
  onTimerSet(delayMs: number, isOver: () => boolean): void;
  /** The user's code has given a timer a delay of more than 24 days, which none can hold. */
  onTimerOverflow?(delayMs: number): void;
  /** The user's code will never return to the event loop. */
  onHang(reason: string): void;
  /** Returns false if Node should print the warning. */
  captureWarning(text: string): boolean;
}

const clockReadsPerInstantMax = 1_000_000;

export class Host {
  readonly process: VirtualProcess;
  readonly events: HostEvents;
  readonly calendar: Calendar;
  readonly random: Prng;
  /** The timers whose number the user's code has taken, and may pass to `clearTimeout`. */
  readonly timersById = new Map<number, { close(): unknown }>();
  /** What the host's code has registered with `process.on`. */
  readonly listeners = new EventEmitter().setMaxListeners(0);
  exitCode: ExitCode;
  private keepAliveCount = 0;
  /** It has a sequence of its own, so that a replay of any release draws the same leading digits. */
  private readonly lowBits: Prng;
  private readonly clock: Clock;
  private readonly context: HostContext = { host: this };
  private readonly startVirtualMs: number;
  private clockReadAtMs = 0;
  private clockReadCount = 0;

  constructor(process: VirtualProcess, events: HostEvents, calendar: Calendar) {
    this.process = process;
    this.events = events;
    this.calendar = calendar;
    const skippedBeforeMs = calendar.skippedMs;
    this.clock = {
      nowMs: () => process.clock.nowMs() + calendar.skippedMs - skippedBeforeMs,
      wallMs: () => process.clock.wallMs() + calendar.skippedMs,
    };
    this.startVirtualMs = this.clock.wallMs() - process.wallOffsetMs;
    const seed = randomUint32(process.entropy);
    this.random = new Prng(seed);
    this.lowBits = new Prng(~seed);
  }

  get name(): string {
    return this.process.name;
  }

  get startWallMs(): number {
    return this.startVirtualMs + this.process.wallOffsetMs;
  }

  get isDead(): boolean {
    return this.process.state === 'dead';
  }

  /** Whether a timer or a call is pending that would keep a Node process from ending. */
  get isKeptAlive(): boolean {
    return this.keepAliveCount > 0;
  }

  /** A uniform number in [0, 1) with all 53 bits. */
  drawFraction(): number {
    return this.random.fraction() + (this.lowBits.uint32() >>> 11) / 2 ** 53;
  }

  /** Keeps the process from ending by itself until the returned function is called. */
  keepAlive(): () => void {
    let isReleased = false;
    this.keepAliveCount++;
    return () => {
      if (!isReleased) this.keepAliveCount--;
      isReleased = true;
    };
  }

  /** Virtual time stands still while code runs, so only an exception can end a loop that waits for the clock. */
  readClock(): Clock {
    const { clock } = this;
    const nowMs = clock.nowMs();
    this.clockReadCount = nowMs === this.clockReadAtMs ? this.clockReadCount + 1 : 1;
    this.clockReadAtMs = nowMs;
    if (this.clockReadCount <= clockReadsPerInstantMax) return clock;
    const site = captureCallSite(true);
    const loop = site === undefined ? 'a loop' : `a loop (${formatCallSite(site)})`;
    const reason = `${this.name} waits for the clock in ${loop}, but virtual time passes only while it awaits a timer or a request`;
    this.events.onHang(reason);
    throw new Error(reason);
  }

  /** Runs `callback` now, as this host's code. */
  run(callback: () => void, work?: Work): void {
    lendExitCode(this);
    hostContext.run(work === undefined ? this.context : { ...work, host: this }, () => {
      try {
        callback();
      } catch (error) {
        this.events.onUncaught(error, 'uncaughtException');
      }
    });
  }

  /** Runs `callback` in an event of this host, which waits while the host is frozen and is dropped once it is dead. */
  setTimer(delayMs: number, callback: () => void): TimerHandle {
    return this.process.timers.set(delayMs, () => this.run(callback));
  }

  clearTimer(handle: TimerHandle): void {
    this.process.timers.clear(handle);
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.setTimer(delayMs, resolve));
  }
}
