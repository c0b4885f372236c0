// A method refuses the arguments that it would ignore, such as a callback, before it does anything.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { connect } from '../../src/client/index.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const callback = () => undefined;
const call = (object, name: string, ...args: unknown[]) => object[name](...args);
const refused = { code: 'INVALID_ARGUMENT', outcome: 'none' };

test('a callback in place of the options, or after them, fails with the remedy', () =>
  withCluster(async (kv) => {
    for (const rest of [[callback], [{}, callback]]) {
      expect(() => call(kv, 'watch', ...rest)).toThrow('for await');
      await expect(call(kv, 'lock', 'a', ...rest)).rejects.toThrow('use withLock');
      await expect(call(kv, 'put', 'a', 'b', ...rest)).rejects.toMatchObject(refused);
      await expect(call({ connect }, 'connect', ...rest)).rejects.toThrow('does not take a callback');
    }
    await expect(call(kv, 'close', callback)).rejects.toThrow('await its result');
    expect(await kv.count()).toBe(0);
  }));

test.each([callback, { prefix: 'a' }])('the objects that the client returns refuse the extra argument %o', (extra) =>
  withCluster(async (kv) => {
    const users = kv.collection('users/', z.string());
    const indexed = users.indexed('users-by/', { name: { key: (name) => name } });
    const calls = [
      () => call(users, 'watch', {}, extra),
      async () => call(await kv.live(), 'changes', extra),
      async () => call(await users.live(), 'changes', extra),
      ...[kv.range(), users.range(), indexed.rangeBy('name')].map((range) => () => call(range, 'all', extra)),
      () => call(kv.members, 'list', {}, extra),
      () => call(kv.access, 'users', {}, extra),
      async () => call(await kv.lock('locks/a'), 'release', extra),
      async () => call(await kv.lease({ ttlMs: 5_000 }), 'keys', extra),
      () => call(kv.queue('jobs'), 'take', {}, extra),
      ...[(tx) => tx, (tx) => users.in(tx), (tx) => indexed.in(tx)].flatMap((scopeOf) => [
        () => kv.transact((tx) => call(scopeOf(tx), 'get', 'a', extra)),
        () => kv.transact((tx) => call(scopeOf(tx), 'delete', 'a', extra)),
        () => kv.transact((tx) => call(scopeOf(tx), 'put', 'a', 'b', {}, extra)),
      ]),
      () => kv.transact((tx) => call(users.in(tx), 'update', 'a', () => 'b', {}, extra)),
      () => kv.transact((tx) => call(indexed.in(tx), 'getBy', 'name', 'a', extra)),
    ];
    for (const one of calls)
      await expect(Promise.try(one), `${one}`).rejects.toThrow(/does not take a callback|would ignore|not an option/);
    expect(await kv.count({ prefix: 'users' })).toBe(0);
  }),
);

test('a method may be passed to forEach or filter, and close to a hook of a framework', () =>
  withCluster(async (kv) => {
    await kv.put('a', '');
    const view = await kv.live();
    expect(['a', 'b'].filter(view.has, view)).toEqual(['a']);
    await kv.transact((tx) => new Set(['a']).forEach(tx.delete, tx));
    expect(await call(kv, 'count', {}, undefined)).toBe(0);
    call(view, 'close', { name: 'application' }, callback);
    expect(view.status.state).toBe('ended');
  }));
