// Lists the global functions that a scenario gets in virtual form: clocks, timers and randomness. Node's modules are
// not imported, because a namespace cannot be changed, and ts-jest has no default import without an option.

import type { Host } from './host.js';
import { processReplacements } from './process.js';
import { randomReplacements } from './random.js';
import { temporalReplacements } from './temporal.js';
import { immediateDelayMs, sleep, tick, timeoutSignal, toDelayMs, VirtualTimer } from './timers.js';
import type { Replacement, VirtualFunction } from './types.js';

type Callback = (...parameters: unknown[]) => void;
type PromiseParameters = [value?: unknown, options?: object];

const sleepFor = (host: Host, [delayMs, ...rest]: [unknown, ...PromiseParameters]): unknown =>
  sleep(host, toDelayMs(delayMs), ...rest);
const sleepOneTick = (host: Host, rest: PromiseParameters): unknown => sleep(host, immediateDelayMs, ...rest);

function startTimer(isRepeating: boolean): VirtualFunction {
  return (host, [callback, delayMs, ...rest]: [Callback, ...unknown[]], callReal) =>
    typeof callback === 'function'
      ? new VirtualTimer(host, toDelayMs(delayMs), isRepeating, callback, rest)
      : callReal();
}

function startImmediate(host: Host, [callback, ...rest]: [Callback, ...unknown[]], callReal: () => unknown): unknown {
  return typeof callback === 'function' ? new VirtualTimer(host, immediateDelayMs, false, callback, rest) : callReal();
}

function clearTimer(host: Host, [handle]: [unknown], callReal: () => unknown): void {
  const id = typeof handle === 'object' ? 0 : Number(handle);
  const timer = handle instanceof VirtualTimer ? handle : host.timersById.get(id);
  if (timer === undefined) callReal();
  else timer.close();
}

function timerReplacements(): Replacement[] {
  const timers = process.getBuiltinModule('node:timers');
  const timerPromises = process.getBuiltinModule('node:timers/promises');
  const { scheduler } = timerPromises;
  return [
    ...[globalThis, timers].flatMap((owner): Replacement[] => [
      { owner, name: 'setTimeout', call: startTimer(false), promisified: sleepFor },
      { owner, name: 'setInterval', call: startTimer(true) },
      { owner, name: 'setImmediate', call: startImmediate, promisified: sleepOneTick },
      { owner, name: 'clearTimeout', call: clearTimer },
      { owner, name: 'clearInterval', call: clearTimer },
      { owner, name: 'clearImmediate', call: clearTimer },
    ]),
    { owner: timerPromises, name: 'setTimeout', call: sleepFor },
    { owner: timerPromises, name: 'setImmediate', call: sleepOneTick },
    {
      owner: timerPromises,
      name: 'setInterval',
      call: (host, [delayMs, ...rest]: [unknown, ...PromiseParameters]) => tick(host, toDelayMs(delayMs), ...rest),
    },
    {
      owner: scheduler,
      name: 'wait',
      call: (host, [delayMs, options]: [unknown, object?]) => sleep(host, toDelayMs(delayMs), undefined, options),
    },
    { owner: scheduler, name: 'yield', call: (host) => sleep(host, immediateDelayMs) },
    {
      owner: AbortSignal,
      name: 'timeout',
      call: (host, [delayMs]: [number], callReal) =>
        Number.isInteger(delayMs) && delayMs >= 0 ? timeoutSignal(host, delayMs) : callReal(),
    },
  ];
}

function monotonicNs(host: Host): number {
  return Math.round(host.readClock().nowMs() * 1e6);
}

function hrtime(host: Host, [since = [0, 0]]: [[number, number]?]): [number, number] {
  const elapsedNs = monotonicNs(host) - since[0] * 1e9 - since[1];
  return [Math.floor(elapsedNs / 1e9), elapsedNs % 1e9];
}

function clockReplacements(): Replacement[] {
  return [
    { owner: Date, name: 'now', call: (host) => host.readClock().wallMs() },
    { owner: performance, name: 'now', call: (host) => host.readClock().nowMs() },
    { owner: process.hrtime, name: 'bigint', call: (host) => BigInt(monotonicNs(host)) },
    { owner: process, name: 'hrtime', call: hrtime },
    { owner: process, name: 'uptime', call: (host) => host.readClock().nowMs() / 1_000 },
    { owner: performance, name: 'timeOrigin', isGetter: true, call: (host) => host.startWallMs },
    {
      owner: Intl.DateTimeFormat.prototype,
      name: 'format',
      isGetter: true,
      call: (_host, _parameters, callReal) => {
        const format = callReal() as (date: unknown) => string;
        return (date: unknown = Date.now()) => format(date);
      },
    },
    {
      owner: Intl.DateTimeFormat.prototype,
      name: 'formatToParts',
      call: (_host, [date = Date.now()]: [unknown?], callReal) => callReal([date]),
    },
  ];
}

export function listReplacements(): Replacement[] {
  return [
    ...timerReplacements(),
    ...clockReplacements(),
    ...temporalReplacements(),
    ...randomReplacements(),
    ...processReplacements(),
  ];
}
