// An incomplete index is noticed: by a writer that does not declare it, and by `reindex`.

import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { platform } from '../../../src/client/links/platform.js';
import { watchUnhandled, withCluster } from '../../testing/test-cluster-fixture.js';
import { idsOf, indexedUsers, plainUsers, User } from './fixture.js';

watchUnhandled();
afterEach(() => void vi.restoreAllMocks());

const email = { key: (user) => [user.email] as const };
const spyOnWarnings = () => vi.spyOn(platform, 'warn').mockImplementation(() => undefined);

test.for([10, 100])(
  'a writer warns once of each built index that it lacks, with as many reads at %i records',
  (count) =>
    withCluster(async (kv, cluster) => {
      const warn = spyOnWarnings();
      await kv.batch(Array.from({ length: count }, (_, id) => ({ put: `users/${id}`, value: `{"email":"${id}"}` })));
      await plainUsers(kv).indexed('by/', { a: email, 'a-b': email, z: email }).reindex();
      await kv.collection('admins/', User).indexed('by/', { other: email }).reindex();
      await kv.put('by/unfinished.state', 'building users/');
      const range = vi.spyOn(kv, 'range');
      const older = () => plainUsers(kv).indexed('by/', { a: email });
      const { revision } = await kv.transactWithRevision((tx) => older().in(tx).put('1', { email: 'a' }));
      await cluster.advance(1_000);
      expect((await kv.getWithRevision('any')).revision).toBe(revision);
      await older().put('2', { email: 'b' });
      await cluster.advance(1_000);
      expect(range).toHaveBeenCalledTimes(4);
      await cluster.advance(60_000);
      await older().delete('2');
      await cluster.advance(1_000);
      expect(warn.mock.calls.map(([message]) => /built index (\S+),/.exec(message)?.[1])).toEqual(['a-b', 'z']);
    }),
);

test('a running writer notices an index that is built later', () =>
  withCluster(async (kv, cluster) => {
    const warn = spyOnWarnings();
    const older = plainUsers(kv).indexed('users-by/', { email });
    await older.put('1', { email: 'a' });
    await cluster.advance(60_000);
    await indexedUsers(cluster.client()).reindex();
    expect(warn).not.toHaveBeenCalled();
    await older.put('1', { email: 'b' });
    await cluster.advance(1_000);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('built index team')]]);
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
    expect(await check()).toEqual({ ...complete, added: 2, removed: 1 });
    expect((await kv.getWithRevision('any')).revision).toBe(revision);
    await expect(users.reindex({ checkOnly: 'yes' as never })).rejects.toThrow('checkOnly');
  }));

test('a writer with rights only to its own index does not attempt the check, which would be refused and audited', () =>
  withCluster(async ({ access }, cluster) => {
    const grants = ['users/', 'by/email'].map((prefix) => ({ prefix, read: true, write: true }));
    await access.putRole({ name: 'writer', grants });
    await access.putUser({ name: 'writer', roles: ['writer'] });
    await access.putUser({ name: 'admin', roles: ['root'] });
    const kv = cluster.client({ token: (await access.createToken('writer')).token });
    await cluster.client({ token: (await access.createToken('admin')).token }).access.enable();
    const [explain, range] = [vi.spyOn(kv.access, 'explain'), vi.spyOn(kv, 'range')];
    await plainUsers(kv).indexed('by/', { email }).put('1', { email: 'a' });
    await cluster.advance(1_000);
    expect([explain.mock.calls.length, range.mock.calls.length]).toEqual([1, 0]);
  }));
