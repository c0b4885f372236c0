// The virtual `process` of a host: its listeners, its signals and its exit concern only that host, and never the test runner.

import { KvorumError } from '../../../base/errors.js';
import type { ExitCode } from './exit-code.js';
import { type Host, hostContext, runOutsideHosts, scenarioName } from './host.js';
import type { Replacement, VirtualFunction } from './types.js';

const listenerMethods = [
  'on',
  'once',
  'addListener',
  'prependListener',
  'prependOnceListener',
  'off',
  'removeListener',
  'removeAllListeners',
  'listeners',
  'rawListeners',
  'listenerCount',
  'eventNames',
] as const;

/** An instance that emits one of these means its own end, and not that of the test. */
const endEvents = ['exit', 'beforeExit', 'error'];

export const signalNumbers: Readonly<Record<string, number | undefined>> =
  process.getBuiltinModule('node:os').constants.signals;

/** Node reports a late handler of a rejection outside the context of its promise. */
const hostByRejection = new WeakMap<object, Host>();

/** Ends the code that has called `process.exit`, and is what the caller of that code gets. */
export function exitError(message: string): KvorumError {
  return new KvorumError('UNAVAILABLE', message, { outcome: 'unknown' });
}

function isSignal(event: unknown): event is string {
  return typeof event === 'string' && event in signalNumbers;
}

/** The scenario is part of the test, so it shares all events but the signals with the real process. */
function isRealEvent(host: Host, event: unknown): boolean {
  return host.name === scenarioName && event !== undefined && !isSignal(event);
}

function forwardToListeners(name: (typeof listenerMethods)[number]): VirtualFunction {
  return (host, parameters: unknown[], callReal) => {
    if (isRealEvent(host, parameters[0])) return callReal();
    const result: unknown = Reflect.apply(host.listeners[name], host.listeners, parameters);
    return result === host.listeners ? process : result;
  };
}

/** In Node, an unhandled error ends the process. Here it must end the instance, and not the test runner. */
function emit(host: Host, [event, ...rest]: [string, ...unknown[]], callReal: () => unknown): unknown {
  if (event === 'uncaughtExceptionMonitor') return true;
  if (event === 'rejectionHandled') {
    if (!host.isDead) host.run(() => void host.listeners.emit(event, ...rest));
    return true;
  }
  if (event === 'unhandledRejection' && typeof rest[1] === 'object' && rest[1] !== null)
    hostByRejection.set(rest[1], host);
  if (event === 'unhandledRejection' || event === 'uncaughtException') {
    hostContext.run({ host }, () => host.events.onUncaught(rest[0], event, rest[1]));
    return true;
  }
  // The real `process.exit`, which a module may have stored before the search, sets this flag and emits the event first.
  if (event === 'exit' && Reflect.get(process, '_exiting') === true) {
    Reflect.set(process, '_exiting', false);
    exit(host, [rest[0] as ExitCode]);
  }
  if (isSignal(event)) return host.events.emitSignal(event);
  const hasListeners = host.listeners.emit(event, ...rest) || host.events.shareEvent?.(event, rest) === true;
  const isPrivate = endEvents.includes(event) && !isRealEvent(host, event);
  return (!isPrivate && runOutsideHosts(callReal)) || hasListeners;
}

function findRejectingHost([event, promise]: readonly unknown[]): Host | undefined {
  return event === 'rejectionHandled' ? hostByRejection.get(promise as object) : undefined;
}

function exit(host: Host, [given]: [ExitCode]): never {
  const code = Number(given ?? process.exitCode ?? 0);
  const error = exitError(`${host.name} called process.exit(${code})`);
  host.events.onExit(code, error);
  throw error;
}

function abort(host: Host): never {
  const error = exitError(`${host.name} called process.abort()`);
  host.events.onUncaught(error, 'abort');
  throw error;
}

/** The pids 0 and `-process.pid` name the process group, which contains the test runner. */
function kill(host: Host, [pid, given]: [unknown, unknown], callReal: () => unknown): unknown {
  if (![process.pid, -process.pid, 0].includes(Number(pid)) || given === 0) return callReal();
  const signal =
    typeof given === 'number'
      ? (Object.keys(signalNumbers).find((name) => signalNumbers[name] === given) ?? 'SIGKILL')
      : given || 'SIGTERM';
  // Node rejects an unknown name before it sends anything.
  if (!isSignal(signal)) return callReal();
  host.events.onSignal(signal);
  return true;
}

/** The real `process.kill`, which a module may have stored before the search, calls this. It returns an error number. */
function _kill(host: Host, parameters: [unknown, unknown], callReal: () => unknown): unknown {
  const result = kill(host, parameters, callReal);
  return result === true ? 0 : result;
}

/** The kit warns of each failed request and lost lease, which would fill the terminal during a search. */
function emitWarning(host: Host, [warning]: [string | Error], callReal: () => unknown): void {
  const text = typeof warning === 'string' ? warning : warning.message;
  if (!host.events.captureWarning(text)) callReal();
}

export function processReplacements(): Replacement[] {
  return [
    ...listenerMethods.map((name) => ({ owner: process, name, call: forwardToListeners(name) })),
    { owner: process, name: 'emit', call: emit, findHost: findRejectingHost },
    ...Object.entries({ exit, abort, kill, _kill, emitWarning })
      .filter(([name]) => name in process)
      .map(([name, call]) => ({
        owner: process,
        name,
        call,
      })),
  ];
}
