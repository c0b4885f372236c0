// A query of an index is complete, or fails.

import { tracingChannel } from 'node:diagnostics_channel';
import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { watchUnhandled, withCluster } from '../../testing/test-cluster-fixture.js';
import { idsOf, indexedUsers, plainUsers, User } from './fixture.js';

watchUnhandled();
afterEach(() => void vi.restoreAllMocks());

const email = { key: (user) => [user.email] as const };
const notBuilt = { code: 'CONFIG', details: { reason: 'notBuilt' }, message: expect.stringContaining('reindex()') };
const ada = { email: 'ada', team: 'x' };

test.for([
  ['put', (kv) => plainUsers(kv).put('1', ada)],
  ['put with options', (kv) => plainUsers(kv).put('1', ada, { ifAbsent: true, ttlMs: 60_000, previous: true })],
  ['update', (kv) => plainUsers(kv).update('1', () => ada)],
  ['put in a transaction', (kv) => kv.transact((tx) => plainUsers(kv).in(tx).put('1', ada))],
  [
    'update in a transaction',
    (kv) =>
      kv.transact((tx) =>
        plainUsers(kv)
          .in(tx)
          .update('1', () => ada),
      ),
  ],
  ['put under two locks', (kv) => kv.withLock('a', () => kv.withLock('b', () => plainUsers(kv).put('1', ada)))],
  ['put with other indexes', (kv) => plainUsers(kv).indexed('elsewhere/', { email }).put('1', ada)],
] as const)('a %s without the indexes makes their queries fail until a reindex', ([, write]) =>
  withCluster(async (kv) => {
    const users = indexedUsers(kv);
    await users.put('0', { email: 'bob' });
    await write(kv);
    const revision = (await users.get('1'))?.modRevision ?? 0;
    expect((await users.page('email', { revision: revision - 1 })).entries).toHaveLength(1);
    await expect(users.getBy('email', 'ada', { revision })).rejects.toMatchObject(notBuilt);
    await users.put('2', { email: 'eve', team: 'x' });
    await expect(users.rangeBy('team').all()).rejects.toMatchObject(notBuilt);
    await expect(kv.transact((tx) => users.in(tx).page('team'))).rejects.toMatchObject(notBuilt);
    expect(await users.reindex()).toMatchObject({ added: 2 });
    expect(idsOf((await users.page('team')).entries)).toEqual(['1', '2']);
  }),
);

test('deletes, TTLs and writes that change nothing leave the indexes built', () =>
  withCluster(async (kv) => {
    const [users, plain] = [indexedUsers(kv), plainUsers(kv)];
    for (const id of ['1', '2', '3', '4']) await users.put(id, { email: id });
    await expect(plain.put('1', ada, { ifAbsent: true })).rejects.toMatchObject({ code: 'CONFLICT' });
    await plain.update('1', () => undefined);
    await plain.setTtl('1', 60_000);
    await plain.delete('2');
    await plain.delete({ prefix: '3' });
    await plain.indexed('users-by/', {}).delete('4');
    expect(idsOf((await users.page('email')).entries)).toEqual(['1']);
  }));

test('a writer that lacks one index marks only that one, and a reindex builds only those that it declares', () =>
  withCluster(async (kv) => {
    const [users, older] = [indexedUsers(kv), plainUsers(kv).indexed('users-by/', { email })];
    await users.put('0', { email: 'bob' });
    await older.put('1', ada);
    expect((await users.getBy('email', 'ada'))?.id).toBe('1');
    await expect(users.page('team')).rejects.toMatchObject(notBuilt);
    await users.reindex();
    await plainUsers(kv).put('2', { email: 'eve', team: 'x' });
    await older.reindex();
    expect((await older.page('email')).entries).toHaveLength(3);
    await expect(users.page('team')).rejects.toMatchObject(notBuilt);
    for (const name of ['email', 'team']) await users.dropIndex(name);
    expect(await kv.count({ prefix: 'users-by/' })).toBe(0);
  }));

test.for([
  ['a plain put', (kv) => plainUsers(kv).put('0', ada)],
  ['a put that lacks an index', (kv) => plainUsers(kv).indexed('users-by/', { email }).put('0', ada)],
] as const)('%s behind a running build makes it fail', ([, write]) =>
  withCluster(async (kv, cluster) => {
    await plainUsers(kv).put('1', { email: 'bob' });
    const txn = kv.txn.bind(kv);
    vi.spyOn(kv, 'txn').mockImplementationOnce(async (...args) => (await write(cluster.client()), txn(...args)));
    await expect(indexedUsers(kv).reindex()).rejects.toThrow('declare it in every writer');
    await expect(indexedUsers(kv).page('team')).rejects.toMatchObject(notBuilt);
  }),
);

test('an index without a registration, as 0.9.0 has left it, works and is registered by the next indexed put', () =>
  withCluster(async (kv) => {
    const users = indexedUsers(kv);
    await users.put('0', { email: 'bob' });
    await kv.delete({ prefix: 'users-by/.indexes' });
    expect((await users.getBy('email', 'bob'))?.id).toBe('0');
    await users.put('2', { email: 'eve' });
    await plainUsers(kv).put('1', ada);
    await expect(users.page('email')).rejects.toMatchObject(notBuilt);
  }));

test('an undo that restores a record needs invalidateIndexes, and never makes an index built again', () =>
  withCluster(async (kv) => {
    const users = indexedUsers(kv);
    await users.put('0', { email: 'bob' });
    await kv.undo((await users.put('1', ada)).revision);
    const { revision } = await plainUsers(kv).delete('0');
    await users.reindex();
    await expect(kv.undo(revision)).rejects.toThrow(
      /records of users\/, whose indexes it cannot maintain; pass invalidateIndexes/,
    );
    expect(await kv.undo(revision, { invalidateIndexes: true })).toMatchObject({ keys: 1 });
    await expect(users.page('email')).rejects.toMatchObject(notBuilt);
    await users.reindex();
    const plain = await plainUsers(kv).put('1', ada);
    await plainUsers(kv).put('2', { email: 'eve' });
    await kv.undo(plain.revision);
    await expect(users.page('email')).rejects.toMatchObject(notBuilt);
  }));

test('an undo of the write that marked an index does not make it built again', () =>
  withCluster(async (kv) => {
    const older = plainUsers(kv).indexed('users-by/', { email });
    await indexedUsers(kv).put('0', { email: 'bob' });
    const { revision } = await older.put('1', ada);
    await older.put('2', { email: 'eve', team: 'x' });
    await kv.undo(revision);
    await expect(indexedUsers(kv).page('team')).rejects.toMatchObject(notBuilt);
  }));

test("a client's first put is atomic under access control, and no later write overtakes it", () =>
  withCluster(async (kv, cluster) => {
    await indexedUsers(kv).put('0', { email: 'bob' });
    const { writer, admin } = await closeCluster(kv, cluster, ['users/', 'users-by/']);
    const impatient = plainUsers(writer).put('2', ada, { signal: AbortSignal.abort() });
    await expect(impatient).rejects.toMatchObject({ code: 'ABORTED', outcome: 'none' });
    const [first, second] = await Promise.all([plainUsers(writer).put('1', ada), writer.put('users/1', '{}')]);
    expect(second.revision).toBe(first.revision + 1);
    await expect(indexedUsers(admin).page('email', { revision: first.revision })).rejects.toMatchObject(notBuilt);
  }));

test('a plain put takes one request, which is traced as a put, and keeps its order', () =>
  withCluster(async (kv) => {
    await indexedUsers(kv).put('0', { email: 'bob' });
    const traces: unknown[] = [];
    const handlers = { asyncEnd: (trace) => void traces.push(trace) } as never;
    tracingChannel('kvorum.request').subscribe(handlers);
    const plain = plainUsers(kv);
    await Promise.allSettled([plain.put('1', ada), plain.put('1', ada, { ifAbsent: true })]);
    tracingChannel('kvorum.request').unsubscribe(handlers);
    const put = { operation: 'put', key: 'users/1' };
    expect(traces).toMatchObject([put, { ...put, error: { code: 'CONFLICT' } }]);
    await Promise.all([plain.put('2', ada), plain.delete('2')]);
    expect(await plain.get('2')).toBeUndefined();
  }));

test.for([
  [{ end: '1970-02-01' }, 'end is a string, but index due has a date there'],
  [{ start: 5 }, 'start is a number, but index due has a date there'],
  [{ equals: [new Date(5)], start: '7' }, 'start is a string, but index due has a number there'],
  [{ equals: [new Date(5), 7], start: 1 }, 'index due has no part there'],
  [{ equals: [new Date(5).toISOString()] }, 'part 1 of the key is a string'],
  [{ equals: [new Date(5), '7'] }, 'part 2 of the key is a string'],
] as const)('a query with a part of the wrong type is refused: %j', ([selection, message]) =>
  withCluster(async (kv) => {
    const users = plainUsers(kv).indexed('users-by/', {
      due: { key: (user) => [new Date(5), user.age], unique: true },
    });
    await users.put('1', { email: 'a', age: 7 });
    await expect(users.page('due', selection as never)).rejects.toThrow(message);
    await expect(kv.transact((tx) => users.in(tx).page('due', selection as never))).rejects.toThrow(message);
    await expect(users.getBy('due', [5, 7] as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  }),
);

test('an index may hold several types', () =>
  withCluster(async (kv) => {
    const users = plainUsers(kv).indexed('users-by/', { team: { key: (user) => [user.team ?? false] } });
    await users.put('1', { email: 'a' });
    expect((await users.page('team', { equals: ['x'] })).entries).toEqual([]);
    await users.put('2', ada);
    expect(idsOf((await users.page('team', { start: 'a' })).entries)).toEqual(['2']);
    expect((await users.page('team', { start: 'y' })).entries).toEqual([]);
  }));

test('the cursor of another query is refused', () =>
  withCluster(async (kv) => {
    const users = indexedUsers(kv);
    for (const id of ['1', '2', '3']) await users.put(id, { email: id, team: id === '3' ? 'a' : 'b' });
    const { next } = await users.page('team', { equals: ['b'], limit: 1 });
    for (const selection of [{ equals: ['a'] }, { equals: ['c'] }, { equals: ['b'], start: 1 }] as const)
      await expect(users.page('team', { ...selection, after: next })).rejects.toThrow('the cursor of another query');
  }));

test.for(['every read', 'later in the run'])('reindex reports a key that changes at %s', (when) =>
  withCluster(async (kv) => {
    await plainUsers(kv).put('old', { email: 'a' });
    const now = () => (when === 'every read' ? kv.clock.wallMs() : txn.mock.calls.length);
    const users = kv
      .collection('users/', User.extend({ at: z.number().default(now) }))
      .indexed('users-by/', { at: { key: (user) => [user.at] } });
    const txn = vi.spyOn(kv, 'txn');
    await users.put('new', { email: 'b' });
    const skipped = [{ id: 'old', reason: expect.stringContaining('changes from one read to the next') }];
    expect((await users.reindex()).skipped).toEqual(skipped);
    await users.update('old', (user) => user?.value);
    expect((await users.reindex()).skipped).toEqual([]);
    expect(idsOf((await users.page('at')).entries)).toEqual(['new', 'old']);
  }),
);

test('with checkOnly, reindex reports what it would do, and writes nothing', () =>
  withCluster(async (kv) => {
    const [users, plain] = [indexedUsers(kv), plainUsers(kv)];
    const check = () => users.reindex({ checkOnly: true });
    const complete = { added: 0, removed: 0, duplicates: [], skipped: [], notBuilt: [] };
    expect(await check()).toEqual(complete);
    await plain.put('1', { email: 'a' });
    expect(await check()).toEqual({ ...complete, added: 1, notBuilt: ['email', 'team'] });
    await users.reindex();
    expect(await check()).toEqual(complete);
    const { revision } = await plain.put('1', { email: 'b', team: 'x' });
    expect(await check()).toEqual({ ...complete, added: 2, removed: 1, notBuilt: ['email', 'team'] });
    expect((await kv.getWithRevision('any')).revision).toBe(revision);
    await expect(users.reindex({ checkOnly: 'yes' as never })).rejects.toThrow('checkOnly');
  }));

async function closeCluster({ access }, cluster, prefixes: string[]) {
  const grant = (all: string[]) => ({
    name: 'writer',
    grants: all.map((prefix) => ({ prefix, read: true, write: true })),
  });
  await access.putRole(grant(prefixes));
  await access.putUser({ name: 'writer', roles: ['writer'] });
  await access.putUser({ name: 'admin', roles: ['root'] });
  const writer = cluster.client({ token: (await access.createToken('writer')).token });
  const admin = cluster.client({ token: (await access.createToken('admin')).token });
  await admin.access.enable();
  return { writer, admin, restrict: (all: string[]) => admin.access.putRole(grant(all)) };
}

test('a writer without rights to the registration bypasses the indexes, and attempts nothing that would be audited', () =>
  withCluster(async (kv, cluster) => {
    await indexedUsers(kv).put('0', { email: 'bob' });
    const { writer, admin } = await closeCluster(kv, cluster, ['users/', 'by/email']);
    const errors: unknown[] = [];
    const handlers = { error: (trace) => void errors.push(trace.error) } as never;
    tracingChannel('kvorum.request').subscribe(handlers);
    const own = plainUsers(writer).indexed('by/', { email });
    for (const users of [plainUsers(writer), plainUsers(writer), own]) await users.put('1', ada);
    await writer.transact((tx) => plainUsers(writer).in(tx).put('1', ada));
    await own.reindex();
    expect((await own.page('email')).entries).toHaveLength(2);
    tracingChannel('kvorum.request').unsubscribe(handlers);
    expect(errors).toEqual([]);
    expect(idsOf((await indexedUsers(admin).page('email')).entries)).toEqual(['0']);
  }));

test.for(['put', 'transaction'])('under access control, even a first %s marks the indexes', (kind) =>
  withCluster(async (kv, cluster) => {
    await indexedUsers(kv).put('0', { email: 'bob' });
    const { writer, admin, restrict } = await closeCluster(kv, cluster, ['users/', 'users-by/']);
    const plain = plainUsers(writer);
    for (const id of ['1', '2']) {
      await (kind === 'put'
        ? plain.put(id, { email: id })
        : writer.transact((tx) => plain.in(tx).put(id, { email: id })));
      await expect(indexedUsers(admin).page('email')).rejects.toMatchObject(notBuilt);
      await indexedUsers(writer).reindex();
    }
    await restrict(['users/']);
    await plain.put('3', ada);
    expect(await plain.count()).toBe(4);
  }),
);
