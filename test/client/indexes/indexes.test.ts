// Indexed collections: writes, queries, their cost, and building and dropping an index.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ClientEngine } from '../../../src/client/engine/engine.js';
import { ConflictError, type Kvorum } from '../../../src/client/index.js';
import { log } from '../../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { errorOf } from '../../errors.js';
import { iterations } from '../../iterations.js';
import { setQuota } from '../../server/resources/set-quota.js';
import { watchUnhandled } from '../../testing/test-cluster-fixture.js';
import { idsOf, indexedUsers, plainUsers, User } from './fixture.js';

watchUnhandled();

let cluster: TestCluster;
let kv: Kvorum;
let users: ReturnType<typeof indexedUsers>;
let plain: ReturnType<typeof plainUsers>;

beforeEach(async () => {
  cluster = await testCluster({ nodes: 1 });
  kv = cluster.client();
  [users, plain] = [indexedUsers(kv), plainUsers(kv)];
});
afterEach(async () => {
  vi.restoreAllMocks();
  await cluster.close();
});

const duplicate = { code: 'CONFLICT', retryable: false, details: { reason: 'duplicate', index: 'email' } };
const notBuilt = { code: 'CONFIG', details: { reason: 'notBuilt' } };
/** The state keys and entries, which sort after the registration. */
const indexKeys = async () =>
  (await kv.range({ start: 'users-by/a', end: 'users-by0' }).all()).map(({ keyText }) => keyText.slice(9));
const padded = (number: number) => String(number).padStart(6, '0');

async function importUsers(count: number): Promise<void> {
  const rows = Array.from({ length: count }, (_, age) => ({
    put: `users/${age}`,
    value: JSON.stringify({ email: padded(age), team: 'a', age }),
  }));
  while (rows.length > 0) await kv.batch(rows.splice(0, 2_000));
}

async function lowerQuota(quotaBytes: number): Promise<void> {
  setQuota(cluster, quotaBytes);
  await cluster.advance(1_000);
  expect(await errorOf(kv.put('probe', ''))).toMatchObject({ code: 'NO_SPACE' });
}

/** Runs `action` just before the client's `nth` call of `txn` from now on. */
function beforeTxn(nth: number, action: () => Promise<unknown>): void {
  const txn = kv.txn.bind(kv);
  let count = 0;
  vi.spyOn(kv, 'txn').mockImplementation(async (...args) => {
    if (++count === nth) await action();
    return txn(...args);
  });
}

test('an empty collection needs no build, and a record changes together with its entries', async () => {
  const empty = await users.page('team');
  expect(empty).toEqual({ entries: [], next: undefined, unreadable: [], revision: 0 });
  await users.put('1', { email: 'a', team: 'x' });
  expect(await users.page('team', { revision: empty.revision })).toEqual(empty);
  expect(await users.put('1', { email: 'b' })).toEqual({ revision: 2 });
  expect(await indexKeys()).toEqual(['email.state', 'email/sb!!1', 'team.state']);
  expect((await users.getBy('email', 'b'))?.id).toBe('1');
  expect(await users.delete('1', { previous: true })).toMatchObject({ deleted: 1, revision: 3, previous: { id: '1' } });
  expect(await indexKeys()).toEqual(['email.state', 'team.state']);
});

test('of concurrent claims of a unique key, one succeeds', async () => {
  await users.put('0', { email: 'first' });
  const claims = await Promise.allSettled(
    ['1', '2', '3'].map((id) => indexedUsers(cluster.client()).put(id, { email: 'a' })),
  );
  expect(claims.filter(({ status }) => status === 'rejected')).toMatchObject([
    { reason: duplicate },
    { reason: duplicate },
  ]);
  expect(await users.count()).toBe(2);
});

test('a transaction sees its own entries, and a duplicate ends it without a retry', async () => {
  let runs = 0;
  const both = kv.transact((tx) => (runs++, Promise.all(['1', '2'].map((id) => users.in(tx).put(id, { email: 'a' })))));
  expect(await errorOf(both)).toMatchObject({ ...duplicate, message: expect.stringContaining('index email') });
  expect([runs, await kv.count()]).toEqual([1, 0]);
  await users.put('1', { email: 'a' });
  await kv.transact(async (tx) => {
    expect(await errorOf(users.in(tx).put('3', { email: 'a', team: 'x' }))).toMatchObject(duplicate);
    await users.in(tx).delete('1');
    await users.in(tx).put('2', { email: 'a', team: 'x' });
    expect((await users.in(tx).getBy('email', ['a']))?.id).toBe('2');
    expect(idsOf((await users.in(tx).page('team')).entries)).toEqual(['2']);
  });
  await expect(kv.transact((tx) => void users.in(tx).put('4', { email: 'd' }))).rejects.toThrow('await every call');
  expect(idsOf(await users.range().all())).toEqual(['2']);
});

test('writes keep the conditions, guards and TTLs of a plain collection', async () => {
  const { revision } = await users.put('1', { email: 'a' }, { ifAbsent: true, ttlMs: 60_000 });
  const error = await errorOf(users.put('1', { email: 'b' }, { ifAbsent: true }));
  expect(error).toBeInstanceOf(ConflictError);
  expect(error.toJSON()).toEqual((await errorOf(plain.put('1', { email: 'b' }, { ifAbsent: true }))).toJSON());
  expect(await errorOf(users.delete('1', { ifRevision: revision + 1 }))).toBeInstanceOf(ConflictError);
  const guard = { key: 'lock', token: 1 };
  expect(await errorOf(users.put('1', { email: 'b' }, { guard }))).toMatchObject({ code: 'GUARD_FAILED' });
  for (const options of [{}, { ttlMs: 2_000 }]) {
    const updated = await users.update('1', (user) => ({ email: `${user?.value.email}+` }), options);
    expect(updated?.stored).toEqual(await kv.get('users/1'));
    expect(updated?.stored.leaseId).toBeGreaterThan(0);
  }
  await cluster.advance(4_000);
  await users.put('2', { email: 'a++' });
  expect(await indexKeys()).toEqual(['email.state', 'email/sa++!!2', 'team.state']);
});

test('a cursor continues at the revision of its page, and stale entries do not shorten a page', async () => {
  await importUsers(12);
  await users.reindex();
  for (const id of ['9', '8', '7']) await kv.put(`users/${id}`, JSON.stringify({ email: id, team: 'b' }));
  const query = { equals: ['a'], start: 3, end: 11, reverse: true, limit: 3 } as const;
  const first = await users.page('team', query);
  expect(idsOf(first.entries)).toEqual(['10', '6', '5']);
  await users.delete('4');
  const second = await users.page('team', { ...query, after: first.next });
  expect([idsOf(second.entries), second.next, second.revision]).toEqual([['4', '3'], undefined, first.revision]);
  await expect(users.page('email', { after: first.next })).rejects.toThrow('a page of index email');
});

test('a page holds more large records than one transaction may read', async () => {
  for (const id of ['1', '2', '3']) await users.put(id, { email: id, note: 'x'.repeat(750_000) });
  expect(idsOf((await users.page('email')).entries)).toEqual(['1', '2', '3']);
});

test('a record of a newer schema version keeps its entries and its unique key', async () => {
  await users.put('1', { email: 'a' });
  await kv.collection('users/', User, { version: 2, upgrade: (old) => User.parse(old) }).put('1', { email: 'a' });
  expect(await users.reindex()).toMatchObject({ removed: 0, skipped: [{ id: '1' }] });
  expect(await errorOf(users.put('2', { email: 'a' }))).toMatchObject(duplicate);
  expect(await errorOf(users.getBy('email', 'a'))).toMatchObject({ code: 'INVALID_VALUE' });
  expect(await errorOf(users.rangeBy('email').all())).toMatchObject({ code: 'INVALID_VALUE' });
  expect(await users.page('email')).toMatchObject({ entries: [], unreadable: [{ id: '1' }] });
});

test('a look-up, a page and a put take two requests, and read as much from ten times the records', async () => {
  const submit = ClientEngine.prototype.submitCancellable;
  const costs: number[][] = [];
  for (const count of [1, 10].map((factor) => factor * iterations(10_000, 110))) {
    await importUsers(count);
    await users.reindex();
    const recordCounts: number[] = [];
    const spy = vi
      .spyOn(ClientEngine.prototype, 'submitCancellable')
      .mockImplementation(function (request, timeoutMs, done) {
        return submit.call(this, request, timeoutMs, (response) => {
          recordCounts.push(JSON.stringify(response).split('"modRevision"').length - 1);
          done(response);
        });
      });
    await users.getBy('email', padded(7));
    await users.page('team', { equals: ['a'] });
    await users.put('7', { email: 'new', team: 'b' });
    spy.mockRestore();
    costs.push(recordCounts);
  }
  expect(costs).toEqual(Array(2).fill([1, 4, 101, 103, 5, 0]));
});

test('an index is unusable until a build has completed, and a build after a crash keeps the earlier work', async () => {
  await importUsers(250);
  await users.put('new', { email: 'new' });
  expect(await errorOf(users.getBy('email', 'new'))).toMatchObject(notBuilt);
  beforeTxn(3, () => Promise.reject(new Error('crashed')));
  await expect(users.reindex()).rejects.toThrow('crashed');
  expect(await errorOf(users.page('team'))).toMatchObject(notBuilt);
  expect(await users.reindex()).toEqual({ added: 100, removed: 0, duplicates: [], skipped: [] });
  const { revision, entries } = await users.page('team', { limit: 1_000 });
  expect(entries).toHaveLength(250);
  await users.reindex();
  expect((await users.page('team')).revision).toBe(revision);
});

test('a duplicate across two batches is reported, and blocks only its own index', async () => {
  await importUsers(200);
  await plain.put('copy', { email: padded(199) });
  expect((await users.reindex()).duplicates).toEqual([{ index: 'email', key: [padded(199)], ids: ['199', 'copy'] }]);
  expect(await errorOf(users.getBy('email', 'a'))).toMatchObject(notBuilt);
  expect((await users.page('team')).entries).toHaveLength(100);
  await users.put('copy', { email: 'corrected' });
  expect(await users.reindex()).toMatchObject({ added: 0, duplicates: [] });
  expect((await users.getBy('email', padded(199)))?.id).toBe('199');
});

test('a repair keeps a stale entry that a writer has made valid again', async () => {
  await users.put('1', { email: 'a' });
  await plain.delete('1');
  beforeTxn(1, () => users.put('1', { email: 'a' }));
  expect(await users.reindex()).toMatchObject({ removed: 0 });
  expect((await users.getBy('email', 'a'))?.id).toBe('1');
});

test('a repair deletes more stale entries than one transaction can', async () => {
  await importUsers(250);
  await users.reindex();
  await kv.delete({ prefix: 'users/' });
  expect(await users.reindex()).toMatchObject({ removed: 500 });
  expect(await indexKeys()).toEqual(['email.state', 'team.state']);
});

test.for(['built', 'never built'])('a full store can delete a record and drop an index that was %s', async (state) => {
  if (state === 'never built') await importUsers(1);
  for (const id of ['1', '2']) await users.put(id, { email: id, team: 'a' });
  await lowerQuota(1);
  await users.delete('1');
  for (const name of ['email', 'team']) await users.dropIndex(name);
  expect(await indexKeys()).toEqual([]);
});

test('on a full store, a repair deletes the stale entries to make room for the missing ones', async () => {
  await importUsers(40);
  await users.reindex();
  await kv.delete({ prefix: 'users/' });
  await plain.put('new', { email: 'new' });
  await lowerQuota(1_000);
  expect(await users.reindex()).toMatchObject({ added: 1, removed: 80 });
});

test('a follower reports a put that its handler did not await', async () => {
  const events = log(kv, 'events/', { Joined: User });
  await events.publish({ type: 'Joined', data: { email: 'a' } });
  const errors: Error[] = [];
  events
    .follow('users', { Joined: ({ data }, { tx }) => void users.in(tx).put('1', data) })
    .on('error', (error) => errors.push(error));
  await cluster.waitFor(() => errors.length > 0);
  expect(errors[0]?.message).toContain('the handler returned while');
  expect(await users.count()).toBe(0);
});

test('a drop leaves nothing, and fails a build that runs meanwhile', async () => {
  await importUsers(250);
  beforeTxn(5, () => plain.indexed('users-by/', {}).dropIndex('email'));
  await expect(users.reindex()).rejects.toThrow('index email was dropped');
  await users.dropIndex('team');
  expect(await indexKeys()).toEqual([]);
});

test('an interrupted drop gives no partial result, and the index can be built again', async () => {
  await importUsers(250);
  await users.reindex();
  beforeTxn(2, () => Promise.reject(new Error('crashed')));
  await expect(users.dropIndex('team')).rejects.toThrow('crashed');
  expect(await errorOf(users.page('team'))).toMatchObject(notBuilt);
  await users.reindex();
  expect(await users.rangeBy('team').all()).toHaveLength(250);
});

test('a drop that another caller has finished spares the rebuilt index', async () => {
  await importUsers(3);
  await users.reindex();
  beforeTxn(1, () => indexedUsers(cluster.client()).reindex());
  await users.dropIndex('team');
  expect(idsOf((await users.page('team')).entries)).toEqual(['0', '1', '2']);
});

test('a drop spares the keys below its prefix that are no entries', async () => {
  await users.put('1', { email: 'a', team: 'x' });
  await kv.put('users-by/team/notes', 'kept');
  await users.dropIndex('team');
  expect(await indexKeys()).toEqual(['email.state', 'email/sa!!1', 'team/notes']);
});

test('a writer adds no entry during a drop', async () => {
  await users.put('1', { email: 'a', team: 'x' });
  beforeTxn(1, () => users.put('2', { email: 'b', team: 'x' }));
  await users.dropIndex('team');
  expect(await indexKeys()).toEqual(['email.state', 'email/sa!!1', 'email/sb!!2']);
});

test('an index that becomes unique must be built again', async () => {
  await plain.indexed('users-by/', { email: { key: (user) => [user.email] } }).put('1', { email: 'a' });
  expect(await errorOf(users.getBy('email', 'a'))).toMatchObject(notBuilt);
});

test('bad input names its cause, and changes nothing', async () => {
  const { revision } = await users.put('1', { email: 'a' });
  const email = { key: (user) => [user.email] as const };
  const calls: [() => unknown, string][] = [
    [() => plain.indexed('users/by/', {}), 'overlaps the collection'],
    [() => plain.indexed('by/', { 'a/b': email }), 'the name of an index'],
    [() => plain.indexed('by/', { email: { ...email, uniqe: true } }), 'uniqe is not an option'],
    [
      () => plain.indexed('by/', { email: { key: (user) => user.email as never } }).put('2', { email: 'b' }),
      'must be an array',
    ],
    [() => kv.collection('admins/', User).indexed('users-by/', { email }).reindex(), 'its own index prefix'],
    [() => users.put('2', { email: 'x'.repeat(5_000) }), 'over the limit of 4096'],
    [() => users.delete({ start: '' } as never), 'one id at a time'],
    [() => users.getBy('team' as never, 'a' as never), 'needs a unique index'],
    [() => users.page('name' as never), 'it has email, team'],
    [() => users.page('email', { start: 'b', end: 'a' }), 'start must not sort after end'],
    [() => users.page('email', { limit: 10_001 }), 'at most 10000'],
  ];
  for (const [call, message] of calls) await expect(async () => await call()).rejects.toThrow(message);
  expect((await kv.getWithRevision('a')).revision).toBe(revision);
});
