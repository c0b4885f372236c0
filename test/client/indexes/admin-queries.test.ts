// What an admin page asks of a collection: totals, a search by the start of a text, tags, and many ids at once.

import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { testCluster } from '../../../src/testing/index.js';
import { idsOf, indexedUsers, plainUsers } from './fixture.js';

const Post = z.object({ tags: z.array(z.string()), at: z.number().default(0) });
const plainPosts = (kv: Kvorum) => kv.collection('posts/', Post);
const indexedPosts = (kv: Kvorum) =>
  plainPosts(kv).indexed('posts-by/', {
    tag: { keys: (post) => post.tags },
    recent: { keys: (post) => post.tags.map((tag) => [tag, post.at]) },
  });

test('a prefix selects the texts that begin with it, whatever follows', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const users = indexedUsers(cluster.client());
  const emails = ['a', 'a b', 'a!', 'a%', 'a%20', 'ab', 'aé', 'a😀', 'b', 'A'];
  for (const email of emails) await users.put(email, { email, team: email });
  for (const prefix of ['', 'a', 'a ', 'a!', 'a%', 'a%2', 'aé', 'a😀', 'c']) {
    const expected = emails.filter((email) => email.startsWith(prefix)).sort();
    expect(idsOf((await users.page('email', { prefix })).entries)).toEqual(expected);
    expect(await users.countBy('team', { prefix })).toBe(expected.length);
  }
  await expect(users.page('team', { equals: ['a'], prefix: '1' as never })).rejects.toThrow('has a number there');
  await expect(users.page('email', { prefix: 'a', start: 'a' })).rejects.toThrow('cannot be combined');
  await expect(users.countBy('email', { prefix: undefined as never })).rejects.toThrow('prefix is undefined');
});

test('a count reads no record, and an approximate one no entries either', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const total = 1_010;
  const record = (at: number) => ({
    put: `users/${at}`,
    value: JSON.stringify({ email: `${at}`, team: 'a', age: at }),
  });
  await kv.batch(Array.from({ length: total }, (_, at) => record(at)));
  const users = plainUsers(kv).indexed('users-by/', { age: { key: (user) => [user.age] } });
  await expect(users.countBy('age')).rejects.toMatchObject({ code: 'CONFIG' });
  await users.reindex();
  const [reads, ranges] = [vi.spyOn(kv, 'getMany'), vi.spyOn(kv, 'range')];
  expect([await users.countBy('age'), await users.countBy('age', { start: 12 })]).toEqual([total, total - 12]);
  expect(await users.countBy('age', { start: 5, end: 5 })).toBe(0);
  expect(reads.mock.calls.flatMap(([keys]) => keys).filter((key) => String(key).startsWith('users/'))).toEqual([]);
  ranges.mockClear();
  expect(await users.countBy('age', { approximate: true })).toBe(total);
  expect(ranges.mock.calls).toMatchObject([[{ limit: 1 }]]);
});

test.each(['linearizable', 'serializable'] as const)('a %s count leaves out stale entries', async (consistency) => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const users = indexedUsers(kv);
  for (const team of ['expired', 'deleted', 'moved'])
    await users.put(team, { email: team, team }, { ttlMs: team === 'expired' ? 1_000 : undefined });
  await cluster.advance(3_000);
  await plainUsers(kv).delete('deleted');
  await plainUsers(kv).delete('moved');
  await users.put('moved', { email: 'moved', team: 'new' });
  const counts = ['expired', 'deleted', 'moved', 'new'].map((team) =>
    users.countBy('team', { equals: [team], consistency }),
  );
  expect(await Promise.all(counts)).toEqual([0, 0, 0, 1]);
  expect(await users.countBy('team', { approximate: true })).toBe(4);
});

test('a record is found by each of its keys, and its entries follow its changes', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const posts = indexedPosts(kv);
  await posts.put('1', { tags: ['db', 'raft', 'db'], at: 2 });
  await posts.put('2', { tags: ['raft'], at: 1 });
  await posts.put('3', { tags: [] });
  expect(idsOf(await posts.rangeBy('tag', { equals: ['raft'] }).all())).toEqual(['1', '2']);
  expect(idsOf(await posts.rangeBy('recent', { equals: ['raft'], start: 1 }).all())).toEqual(['2', '1']);
  await posts.update('1', () => ({ tags: ['db', 'node'] }));
  await posts.delete('2');
  expect((await kv.range({ prefix: 'posts-by/tag/' }).all()).map(({ keyText }) => keyText)).toEqual([
    'posts-by/tag/sdb!!1',
    'posts-by/tag/snode!!1',
  ]);
});

test.each([false, true])(
  'a record with several matching keys appears once in all pages (reverse: %s)',
  async (reverse) => {
    await using cluster = await testCluster({ nodes: 1 });
    const posts = indexedPosts(cluster.client());
    await posts.put('1', { tags: ['a', 'ra', 'rd', 'z'] });
    await posts.put('2', { tags: ['rb', 'rc'] });
    await posts.put('3', { tags: ['re'] });
    const ids: string[] = [];
    let after: string | undefined;
    do {
      const page = await posts.page('tag', { prefix: 'r', limit: 1, reverse, after });
      ids.push(...idsOf(page.entries));
      after = page.next;
    } while (after !== undefined);
    expect(ids).toEqual(reverse ? ['3', '1', '2'] : ['1', '2', '3']);
    expect(await posts.countBy('tag', { prefix: 'r' })).toBe(3);
  },
);

test('a record may have 64 keys in an index, and reindex builds them', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const tags = (length: number): string[] => Array.from({ length }, (_, at) => `${at}`);
  for (const id of ['1', '2', '3', '4']) await plainPosts(kv).put(id, { tags: tags(64) });
  await plainPosts(kv).put('5', { tags: tags(65) });
  const posts = indexedPosts(kv);
  expect(await posts.reindex()).toMatchObject({ added: 2 * 4 * 64, skipped: [{ id: '5' }] });
  expect(await posts.reindex({ checkOnly: true })).toMatchObject({ added: 0, removed: 0 });
  await expect(posts.put('1', { tags: tags(65) })).rejects.toMatchObject({ code: 'TOO_LARGE', details: { max: 64 } });
  const text = plainPosts(kv).indexed('posts-by/', { tag: { keys: (post) => post.tags.join() as never } });
  await expect(text.put('1', { tags: ['db'] })).rejects.toThrow('must be an array');
});

test('a unique index refuses any key that another record has', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const posts = plainPosts(kv).indexed('posts-by/', { slug: { keys: (post) => post.tags, unique: true } });
  await posts.put('1', { tags: ['a', 'b'] });
  await expect(posts.put('2', { tags: ['c', 'b'] })).rejects.toMatchObject({ details: { holder: '1' } });
  await posts.put('1', { tags: ['d', 'a'] });
  await posts.put('2', { tags: ['c', 'b'] });
  expect((await posts.getBy('slug', 'b'))?.id).toBe('2');
  await kv.put('posts/3', JSON.stringify({ tags: ['e', 'b'] }));
  expect((await posts.reindex()).duplicates).toEqual([{ index: 'slug', key: ['b'], ids: ['2', '3'] }]);
});

test('a collection reads many ids in one request', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const users = indexedUsers(kv);
  await users.put('ada', { email: 'ada@example.com' });
  await kv.put('users/broken', '{');
  await kv.lock('users/job');
  const lockId = (await kv.range({ prefix: 'users/job/' }).all())[0].keyText.slice('users/'.length);
  const reads = vi.spyOn(kv, 'getMany');
  const [broken, missing, lock, ada] = await users.getMany(['broken', 'missing', lockId, 'ada']);
  expect([broken?.error?.code, missing, lock, ada?.value.email]).toEqual([
    'INVALID_VALUE',
    undefined,
    undefined,
    'ada@example.com',
  ]);
  expect(reads).toHaveBeenCalledOnce();
  await expect(users.getMany('ada' as never)).rejects.toThrow('an array of ids');
  await expect(users.getMany(['ada', ''])).rejects.toThrow('ids[1] must be text');
});
