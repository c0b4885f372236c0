// No method of the client, or of an object that it returns, silently ignores a callback.

import { expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import { connect, KvorumClient } from '../../src/client/index.js';
import { withCluster } from '../sim/test-cluster-fixture.js';

const callback = () => undefined;
const call = (object, name: string, ...args: unknown[]) => object[name](...args, callback);
const refusal = /does not take a callback/;

test('every method of the client refuses a callback after its last argument', () =>
  withCluster(async (kv) => {
    const names = Object.getOwnPropertyNames(KvorumClient.prototype).filter(
      (name) => !['constructor', 'close', 'toJSON'].includes(name),
    );
    expect(names.length).toBeGreaterThan(30);
    for (const name of names) await expect(async () => call(kv, name, 'a', 'b', {}), name).rejects.toThrow(refusal);
    expect(await kv.count()).toBe(0);
  }));

test('the error names the remedy, and is thrown or rejected like the other errors of its method', () =>
  withCluster(async (kv) => {
    expect(() => call(kv, 'watch', { prefix: 'a' })).toThrow('for await');
    await expect(call(kv, 'lock', 'a', {})).rejects.toThrow('use withLock');
    await expect(call(kv, 'live', {})).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
    await expect(call({ connect }, 'connect', {})).rejects.toThrow(refusal);
  }));

test('collections, views, ranges, queues and scopes refuse callbacks too', () =>
  withCluster(async (kv) => {
    const users = kv.collection('users/', z.string());
    expect(() => call(users, 'watch', {})).toThrow(refusal);
    for (const view of [await kv.live(), await users.live()]) expect(() => call(view, 'changes')).toThrow(refusal);
    for (const range of [kv.range(), users.range()]) await expect(call(range, 'all')).rejects.toThrow(refusal);
    await expect(call(kv.queue('jobs'), 'take', {})).rejects.toThrow(refusal);
    await expect(call(kv.members, 'list', {})).rejects.toThrow(refusal);
    await expect(kv.transact((tx) => call(users.in(tx), 'get', 'a'))).rejects.toThrow(refusal);
  }));

test('a release with a callback warns, and still releases the lock', () =>
  withCluster(async (kv) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(callback);
    onTestFinished(() => warn.mockRestore());
    await call(await kv.lock('a'), 'release', {});
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(refusal), 'KvorumWarning');
    expect(await kv.count()).toBe(0);
  }));
