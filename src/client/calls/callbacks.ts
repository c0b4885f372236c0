// Reports a callback that is passed to a method that takes none. JavaScript drops extra arguments, so a call such as
// `kv.watch({ prefix }, onChange)` never calls it.

import { platform } from '../links/platform.js';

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

export function describeUnexpectedCallback(method: string, isSynchronous = false): string {
  const advice = adviceByMethod.get(method) ?? (isSynchronous ? 'use what it returns' : 'await its result');
  return `${method} does not take a callback in this position: ${advice}`;
}

/** Returns a check of a method's arguments. It warns the first time that a function follows the required ones. */
export function createCallbackCheck(
  method: string,
  requiredCount: number,
  isSynchronous = false,
): (args: ArrayLike<unknown>) => void {
  let hasWarned = false;
  return (args) => {
    for (let at = requiredCount; at < args.length && !hasWarned; at++) {
      hasWarned = typeof args[at] === 'function';
      if (hasWarned) platform.warn(describeUnexpectedCallback(method, isSynchronous));
    }
  };
}

/**
 * Makes each method warn once of a callback. The call is still executed, because frameworks append callbacks of their own.
 * By default, all methods that are not in `synchronous` count as asynchronous, so a class with internal methods must give both lists.
 */
export function warnOfCallbacks<T extends object>(
  methods: T,
  synchronous: readonly (keyof T)[] = [],
  asynchronous?: readonly (keyof T)[],
): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(methods))) {
    if (typeof value !== 'function' || name === 'constructor') continue;
    const method = value as Method;
    const isSynchronous = synchronous.includes(name as keyof T);
    if (!isSynchronous && asynchronous?.includes(name as keyof T) === false) continue;
    const checked = withCheck(method, createCallbackCheck(name, method.length, isSynchronous));
    Object.defineProperties(checked, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(methods, name, { value: checked });
  }
}

/** An async function must remain one, because libraries such as the package async pass a callback to any other function. */
function withCheck(method: Method, check: (args: unknown[]) => void): Method {
  if (Reflect.get(method, Symbol.toStringTag) === 'AsyncFunction') {
    return async function (...args) {
      check(args);
      return await method.apply(this, args);
    };
  }
  return function (...args) {
    check(args);
    return method.apply(this, args);
  };
}
