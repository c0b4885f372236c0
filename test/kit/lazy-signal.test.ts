// A follower's context keeps its signal when middleware copies or wraps it.

import { expect, test } from 'vitest';
import { withLazySignal } from '../../src/kit/log/time-limit.js';

const wrapFunctions = (context: object) =>
  new Proxy(context, {
    get(target, name, receiver) {
      const value: unknown = Reflect.get(target, `${name as string}`, receiver);
      return typeof value === 'function' ? new Proxy(value, {}) : value;
    },
  });

test.for<[string, (context: object) => object]>([
  ['a spread', (context) => ({ ...context })],
  ['a subobject', (context) => Object.create(context) as object],
  ['a copy of the descriptors', (context) => Object.defineProperties({}, Object.getOwnPropertyDescriptors(context))],
  [
    "a copy of the signal's descriptor alone",
    (context) => Object.defineProperty({}, 'signal', Object.getOwnPropertyDescriptor(context, 'signal') ?? {}),
  ],
  ['a proxy that formats names and wraps values', wrapFunctions],
])('%s has the signal', ([, wrap]) => {
  const controller = new AbortController();
  const context = withLazySignal({ id: 'a' }, controller);
  expect(Object.keys(context)).toEqual(['id', 'signal']);
  expect(Reflect.get(wrap(context), 'signal')).toBe(controller.signal);
});
