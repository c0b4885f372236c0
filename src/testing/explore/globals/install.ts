// Installs the virtual globals while at least one search runs. Code that belongs to no host, such as the test runner
// and other tests, still gets the real behaviour from them.

import { syncBuiltinESMExports } from 'node:module';
import { createVirtualDate } from './date-class.js';
import { currentHost } from './host.js';
import { listReplacements } from './replacements.js';
import type { Replacement, VirtualFunction } from './types.js';

type AnyFunction = (...parameters: unknown[]) => unknown;

const promisifySymbol = Symbol.for('nodejs.util.promisify.custom');

let searchCount = 0;
let restorers: (() => void)[] = [];

export async function withVirtualGlobals<T>(work: () => Promise<T>): Promise<T> {
  searchCount++;
  try {
    if (searchCount === 1) install();
    return await work();
  } finally {
    searchCount--;
    if (searchCount === 0) restore();
  }
}

function install(): void {
  for (const replacement of listReplacements())
    (replacement.isGetter === true ? replaceGetter : replaceFunction)(replacement);
  const date = createVirtualDate(Date);
  // Libraries recognize a date by `value.constructor === Date`.
  replaceProperty(Date.prototype, 'constructor', date);
  replaceProperty(globalThis, 'Date', date);
  // Updates the bindings of modules that have imported these functions by name.
  syncBuiltinESMExports();
}

function restore(): void {
  for (const undo of restorers.reverse()) undo();
  restorers = [];
  syncBuiltinESMExports();
}

function replaceFunction({ owner, name, call, promisified, findHost }: Replacement): void {
  const real = Reflect.get(owner, name) as AnyFunction;
  const replacement = Object.assign(dispatchByHost(real, call, findHost), real);
  const realPromisified: unknown = Reflect.get(real, promisifySymbol);
  if (promisified !== undefined && typeof realPromisified === 'function') {
    Reflect.set(replacement, promisifySymbol, dispatchByHost(realPromisified as AnyFunction, promisified));
  }
  replaceProperty(owner, name, replacement);
}

function replaceGetter({ owner, name, call }: Replacement): void {
  const original = Object.getOwnPropertyDescriptor(owner, name);
  const inherited = function (this: unknown): unknown {
    return Reflect.get(Object.getPrototypeOf(owner) as object, name, this);
  };
  const real = (Reflect.get(original ?? {}, 'get') as AnyFunction | undefined) ?? inherited;
  // A test's fake timers may have put a value there.
  if (original !== undefined && real === inherited) return;
  Object.defineProperty(owner, name, { get: dispatchByHost(real, call), configurable: true });
  restorers.push(() => restoreProperty(owner, name, original));
}

function dispatchByHost(real: AnyFunction, virtual: VirtualFunction, findHost?: Replacement['findHost']): AnyFunction {
  return function (this: unknown, ...parameters) {
    const host = findHost?.(parameters) ?? currentHost();
    if (host === undefined) return real.apply(this, parameters);
    return virtual(host, parameters as never, (given = parameters) => Reflect.apply(real, this, given));
  };
}

function replaceProperty(owner: object, name: string, value: unknown): void {
  const original = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, {
    value,
    configurable: true,
    writable: true,
    enumerable: original?.enumerable ?? false,
  });
  restorers.push(() => {
    // If other code has replaced it again, that code restores this function, which then only forwards its calls.
    if (Reflect.get(owner, name) === value) restoreProperty(owner, name, original);
  });
}

function restoreProperty(owner: object, name: string, original: PropertyDescriptor | undefined): void {
  if (original === undefined) Reflect.deleteProperty(owner, name);
  else Object.defineProperty(owner, name, original);
}
