// Wraps a user's function or object, so that each call of it, of its methods and of those of its parts can be intercepted.

export interface FakeCall {
  /** Such as `charges.create`. It is empty if the fake itself is called. */
  readonly method: string;
  readonly args: readonly unknown[];
  /** Calls the fake. */
  readonly invoke: (args: readonly unknown[]) => unknown;
}

type Intercept = (call: FakeCall) => Promise<unknown>;

const builtInNames = ['constructor', 'prototype', 'arguments', 'caller'];

/** Arrays, maps and other built-in objects are the data of a fake, and stay as they are. */
export function isWrappable(value: unknown): value is object {
  return typeof value === 'function' || Object.prototype.toString.call(value) === '[object Object]';
}

/** The methods run with the fake as `this`, so its private fields work and its calls to itself are not intercepted. */
export function wrapFake(fake: object, intercept: Intercept, method = '', owner?: object): object {
  const wrapper =
    typeof fake === 'function'
      ? (...args: unknown[]) =>
          intercept({ method, args, invoke: (given): unknown => Reflect.apply(fake, owner, given) })
      : (Object.create(Object.getPrototypeOf(fake) as object | null) as object);
  // The last prototype is that of all objects, in whichever realm the fake was made.
  for (let holder: object | null = fake; holder !== null;) {
    const parent = Object.getPrototypeOf(holder) as object | null;
    if (holder !== fake && (parent === null || typeof fake === 'function')) break;
    for (const [name, { enumerable = false }] of Object.entries(Object.getOwnPropertyDescriptors(holder))) {
      if (builtInNames.includes(name) || Object.hasOwn(wrapper, name)) continue;
      const get = (): unknown => {
        const value: unknown = Reflect.get(fake, name);
        return isWrappable(value)
          ? wrapFake(value, intercept, method === '' ? name : `${method}.${name}`, fake)
          : value;
      };
      Object.defineProperty(wrapper, name, { enumerable, get, set: (value) => void Reflect.set(fake, name, value) });
    }
    holder = parent;
  }
  return wrapper;
}

/** Copies arrays and plain data, as a client does when it encodes a request. Anything with behaviour keeps its identity. */
export function copyData<T>(value: T, copies = new Map<unknown, unknown>()): T {
  if (!isPlainData(value)) return value;
  if (copies.has(value)) return copies.get(value) as T;
  const copy = (Array.isArray(value) ? value.slice() : Object.create(Reflect.getPrototypeOf(value))) as object;
  copies.set(value, copy);
  for (const [name, inner] of Object.entries(value)) {
    const property = { value: copyData<unknown>(inner, copies), enumerable: true, writable: true, configurable: true };
    Object.defineProperty(copy, name, property);
  }
  return copy as T;
}

function isPlainData(value: unknown): value is object {
  if (Array.isArray(value)) return true;
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Reflect.getPrototypeOf(value);
  const values = Object.values(value);
  return (
    (prototype === null || Reflect.getPrototypeOf(prototype) === null) &&
    Reflect.ownKeys(value).length === values.length &&
    values.every((inner) => typeof inner !== 'function')
  );
}
