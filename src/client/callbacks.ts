// Reports a callback that is passed to a method that takes none. JavaScript drops extra arguments, so a call such as
// `kv.watch({ prefix }, onChange)` would otherwise succeed and never call it.

import type { KvorumError } from '../base/errors.js';
import { invalidArgumentError } from './arguments.js';
import { platform } from './links/platform.js';

type Method = (this: unknown, ...args: unknown[]) => unknown;

const iterate = 'read its result with "for await"';
const adviceByMethod = new Map([
  ['watch', iterate],
  ['leader', iterate],
  ['changes', iterate],
  ['live', 'await the view, and read its changes() with "for await"'],
  ['lock', 'use withLock(name, fn, options)'],
  ['tryLock', 'use withLock(name, fn, options)'],
  ['lease', 'use keepAlive(register, options)'],
  ['txn', 'use transact(fn)'],
  ['queue', 'call take() on its result'],
]);

/** These only warn, because failing would leave a connection open or a lock held. */
const cleanupMethods: ReadonlySet<string> = new Set(['close', 'release', 'revoke']);

export function unexpectedCallbackError(method: string, isSynchronous = false): KvorumError {
  const advice = adviceByMethod.get(method) ?? (isSynchronous ? 'use what it returns' : 'await its result');
  return invalidArgumentError(`${method} does not take a callback in this position: ${advice}`);
}

/**
 * Makes the methods fail with INVALID_ARGUMENT if a function follows their required arguments. Those in `synchronous`
 * throw, and those in `asynchronous` reject. By default that is all others, so a class with internal methods must give the list.
 */
export function rejectCallbacks<T extends object>(
  methods: T,
  synchronous: readonly (keyof T)[] = [],
  asynchronous?: readonly (keyof T)[],
): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(methods))) {
    if (typeof value !== 'function' || name === 'constructor') continue;
    const method = value as Method;
    const { length } = method;
    const isSynchronous = synchronous.includes(name as keyof T);
    if (!isSynchronous && asynchronous?.includes(name as keyof T) === false) continue;
    const checked: Method = function (...args) {
      for (let at = length; at < args.length; at++) {
        if (typeof args[at] !== 'function') continue;
        const error = unexpectedCallbackError(name, isSynchronous);
        if (cleanupMethods.has(name)) platform.warn(error.message);
        else if (isSynchronous) throw error;
        else return Promise.reject(error);
      }
      return method.apply(this, args);
    };
    Object.defineProperties(checked, { name: { value: name }, length: { value: length } });
    Object.defineProperty(methods, name, { value: checked });
  }
}
