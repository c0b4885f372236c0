// Refuses arguments beyond those that a method takes. JavaScript drops them, so `kv.watch({ prefix }, onChange)` would
// never call its callback, and `tx.delete(key, { ifRevision })` would not check its condition.

import { KvorumError } from '../../base/errors.js';

type Method = (this: unknown, ...args: unknown[]) => unknown;

/** The number of parameters of methods of `T`, including the optional ones. The compiler verifies each. */
type ParameterCounts<T> = {
  readonly [Name in keyof T]?: T[Name] extends (...args: infer Given) => unknown ? Required<Given>['length'] : never;
};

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

/** Throws INVALID_ARGUMENT if `args` has more than the `count` arguments that `method` takes. */
export function checkArgumentCount(
  method: string,
  count: number,
  args: ArrayLike<unknown>,
  isSynchronous = false,
): void {
  if (args.length <= count || isCallOfIteration(args)) return;
  // Frameworks pass `close` the signal, event or application that ends, and refusing that would leave the object open.
  if (method === 'close' && typeof args[0] !== 'function') return;
  const extra = Array.from(args).slice(count);
  if (extra.every((argument) => argument === undefined)) return;
  const limit = count === 0 ? 'no arguments' : count === 1 ? 'one argument' : `at most ${count} arguments`;
  const message = extra.some((argument) => typeof argument === 'function')
    ? `${describeUnexpectedCallback(method, isSynchronous)}; if a framework adds the callback, wrap the call in a function`
    : `${method} takes ${limit}, and would ignore the others; remove them`;
  throw new KvorumError('INVALID_ARGUMENT', message);
}

/** Whether the arguments are those that `map` or `forEach` passes, as in `keys.filter(view.has, view)`. */
function isCallOfIteration(args: ArrayLike<unknown>): boolean {
  const items = args[2];
  if (args.length !== 3) return false;
  return Array.isArray(items) ? typeof args[1] === 'number' : items instanceof Set || items instanceof Map;
}

/** Makes methods refuse extra arguments: those in `asynchronous` reject, and those in `synchronous` throw. */
export function rejectExtraArguments<T extends object>(
  methods: T,
  asynchronous: NoInfer<ParameterCounts<T>>,
  synchronous: NoInfer<ParameterCounts<T>> = {},
): void {
  for (const [name, count] of Object.entries({ ...asynchronous, ...synchronous })) {
    const method = Reflect.get(methods, name) as Method;
    const checked = withCheck(method, name, count as number, name in synchronous);
    Object.defineProperties(checked, { name: { value: name }, length: { value: method.length } });
    Object.defineProperty(methods, name, { value: checked });
  }
}

/** Like `rejectExtraArguments`, for asynchronous methods of an object that is created often. It changes the object. */
export function withArgumentCounts<T extends object>(methods: T, counts: Partial<Record<keyof T, number>>): T {
  const byName = methods as Record<string, Method>;
  for (const name in counts) byName[name] = withCheck(byName[name] as Method, name, counts[name] as number, false);
  return methods;
}

function withCheck(method: Method, name: string, count: number, isSynchronous: boolean): Method {
  // An async function must remain one, because libraries such as the package async pass a callback to any other function.
  if (Reflect.get(method, Symbol.toStringTag) === 'AsyncFunction') {
    return async function (...args) {
      checkArgumentCount(name, count, args);
      return await method.apply(this, args);
    };
  }
  return function (...args) {
    try {
      checkArgumentCount(name, count, args, isSynchronous);
    } catch (error) {
      if (isSynchronous) throw error;
      return Promise.reject(error as KvorumError);
    }
    return method.apply(this, args);
  };
}
