// A condition, guard, bound, prefix or filter that is `undefined` is refused before anything is changed.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { checkTls } from '../../src/client/arguments.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const none = undefined;

function listCalls(kv): Record<string, (() => unknown)[]> {
  const users = kv.collection('users/', z.string());
  const indexed = users.indexed('users-by/', { name: { key: (name) => [name, name] } });
  const compare = (fields) => [
    () => kv.txn({ compare: [{ key: 'a', leaseId: 0, version: 1, ...fields }], success: [{ delete: 'a' }] }),
    () => kv.transact((tx) => tx.expect({ key: 'a', leaseId: 0, version: 1, ...fields })),
  ];
  const ofKeys = (options) => [
    ...[kv, users, indexed].map((target) => () => target.put('a', 'new', options)),
    ...('ifAbsent' in options ? [] : [kv, users, indexed]).flatMap((target) => [
      () => target.delete('a', options),
      () => target.setTtl('a', 1_000, options),
    ]),
  ];
  const ofRange = (range) => [
    ...['delete', 'range', 'count', 'watch', 'live'].flatMap((name) => [kv, users].map((it) => () => it[name](range))),
    () => kv.changesSince(0, range),
    () => kv.diff(0, 1, range),
    () => kv.undo(1, range),
    () => kv.watch({ ranges: [range] }),
    () => kv.batch([{ delete: range }]),
    () => kv.txn({ success: [{ range }] }),
    () => kv.txn({ compare: [{ ...range, exists: false }] }),
    () => kv.transact((tx) => tx.range(range)),
    () => kv.transact((tx) => users.in(tx).range(range)),
    () => kv.access.putRole({ name: 'web', grants: [{ ...range, read: true }] }),
    () => kv.access.explain({ right: 'read', ...range }),
  ];
  const guarded = { guard: none };
  return {
    ifRevision: [...ofKeys({ ifRevision: none }), () => kv.put('a', '', { ifRevision: none, ifAbsent: false })],
    ifAbsent: ofKeys({ ifAbsent: none }),
    guard: [
      ...ofKeys(guarded),
      () => kv.put('a', '', Object.create(guarded)),
      () => kv.update('a', () => 'new', guarded),
      () => kv.increment('n', 1, guarded),
      () => kv.batch([{ delete: 'a' }], guarded),
      () => kv.transact((tx) => tx.delete('a'), guarded),
      () => kv.queue('jobs').push('', guarded),
      () => users.delete({ prefix: 'a' }, guarded),
    ],
    ifVersion: [() => kv.access.putUser({ name: 'ada' }, { ifVersion: none })],
    user: [() => kv.access.tokens({ user: none }), () => kv.access.explain({ user: none, right: 'backup' })],
    compare: [() => kv.txn({ compare: none, success: [{ delete: 'a' }] })],
    ...Object.fromEntries(
      ['exists', 'value', 'version', 'createRevision', 'modRevision', 'leaseId'].map((name) => [
        name,
        compare({ [name]: none }),
      ]),
    ),
    prefix: ofRange({ prefix: none }),
    start: [...ofRange({ start: none, end: 'z' }), () => indexed.page('name', { start: none })],
    end: [...ofRange({ start: 'a', end: none }), () => indexed.rangeBy('name', { end: none })],
    equals: [() => indexed.page('name', { equals: none })],
    key: [() => kv.watch({ key: none }), () => users.live({ key: none }), () => kv.changesSince(0, { key: none })],
    ranges: [() => kv.watch({ ranges: none })],
    filter: [() => kv.watch({ filter: none })],
  };
}

test('every call refuses a field whose absence would widen it, and names the field', () =>
  withCluster(async (kv) => {
    const { revision } = await kv.batch(['a', 'users/a'].map((put) => ({ put, value: '"old"' })));
    for (const [field, calls] of Object.entries(listCalls(kv))) {
      for (const call of calls) {
        await expect(Promise.try(call), `${field}: ${call}`).rejects.toMatchObject({
          code: 'INVALID_ARGUMENT',
          message: expect.stringMatching(new RegExp(`^${field} is undefined in .*omit the field`)),
        });
      }
    }
    expect((await kv.getWithRevision('a')).revision).toBe(revision);
  }));

test('the idioms of correct programs may pass undefined', () =>
  withCluster(async (kv) => {
    const entry = await kv.get('a');
    const create = { ifRevision: entry?.modRevision, ifAbsent: entry === undefined };
    const { revision } = await kv.put('a', '', create);
    await expect(kv.put('a', '', create)).rejects.toMatchObject({ code: 'CONFLICT' });
    await kv.put('a', '', { ifRevision: revision, ifAbsent: none, ttlMs: none, signal: none, timeoutMs: none });
    const compare = [{ key: 'b', exists: false, modRevision: none as never, value: none as never }];
    expect((await kv.txn({ compare })).succeeded).toBe(true);
    expect(await kv.range({ prefix: 'a', after: none, limit: none, revision: none }).all()).toHaveLength(1);
    kv.watch({ prefix: 'a', startAfter: none }).close();
  }));

test('the key of tls is no selection, and may be undefined', () => {
  expect(checkTls({ ca: 'ca.crt', cert: none, key: none })).toMatchObject({ ca: { text: 'ca.crt' }, key: undefined });
});
