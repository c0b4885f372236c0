// A method that is given a callback warns once, and is executed unless the callback replaces its options.
// A method warns once in a process, so this file needs a process of its own.

import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { createCallbackCheck } from '../../src/client/calls/callbacks.js';
import { connect } from '../../src/client/index.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const callback = () => undefined;
const call = (object, name: string, ...args: unknown[]) => object[name](...args, callback);

/** Returns a function that lists the methods that have warned. */
function spyOnWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(callback);
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.map(([message]) => /^(\w+) does not take a callback/.exec(String(message))?.[1]);
}

test('only a function after the required arguments warns, and only once', () => {
  const warned = spyOnWarnings();
  const check = createCallbackCheck('update', 2);
  check(['key', callback, {}]);
  expect(warned()).toEqual([]);
  for (let round = 0; round < 3; round++) check(['key', callback, {}, callback, callback]);
  expect(warned()).toEqual(['update']);
});

test('a call of the client with a callback after its options is executed', () =>
  withCluster(async (kv) => {
    spyOnWarnings();
    const watch = call(kv, 'watch', { prefix: 'a', startAfter: 0 });
    await call(kv, 'put', 'a', 'b', {});
    expect((await call(kv, 'get', 'a', undefined)).text()).toBe('b');
    expect((await watch.next()).value.events).toHaveLength(1);
    expect(await call(kv, 'delete', 'a', {})).toMatchObject({ deleted: 1 });
  }));

test('a callback in place of the options fails with the remedy', () =>
  withCluster(async (kv) => {
    spyOnWarnings();
    expect(() => call(kv, 'watch')).toThrow('for await');
    await expect(call(kv, 'lock', 'a')).rejects.toThrow('use withLock');
    await expect(call(kv, 'put', 'a', 'b')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
    await expect(call({ connect }, 'connect')).rejects.toThrow('does not take a callback');
    expect(await kv.count()).toBe(0);
  }));

test('the client and the objects that it returns warn of a callback', () =>
  withCluster(async (kv) => {
    const warned = spyOnWarnings();
    const users = kv.collection('users/', z.string());
    await call(kv, 'leases', {});
    call(users, 'watch', {}).close();
    for (const view of [await kv.live(), await users.live()]) call(view, 'changes');
    for (const range of [kv.range(), users.range()]) expect(await call(range, 'all')).toEqual([]);
    expect(await call(kv.members, 'list', {})).toBeDefined();
    await kv.transact((tx) => call(users.in(tx), 'get', 'a'));
    await call(await kv.lock('a'), 'release', {});
    expect(await kv.count()).toBe(0);
    await kv.queue('jobs').push('job');
    expect(await call(kv.queue('jobs'), 'take', {})).toBeDefined();
    expect(warned()).toEqual(['leases', 'watch', 'changes', 'changes', 'all', 'all', 'list', 'get', 'release', 'take']);
  }));
