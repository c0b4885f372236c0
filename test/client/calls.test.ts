// Paging, revisions and previous values, tested through the public API on a cluster in virtual time.

import { describe, expect, test } from 'vitest';
import { ConflictError, keyAfter, makeEntry, prefixEnd, type Entry, type Keys } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

const texts = (entries: readonly Entry[]): string[] => entries.map(({ keyText }) => keyText);

async function filled(cluster: TestCluster, keys: readonly string[]): Promise<Keys> {
  const kv = cluster.client();
  for (const key of keys) await kv.put(key, `of ${key}`);
  return kv;
}

describe('pages', () => {
  const keys = ['a', 'b/1', 'b/2', 'b/2\0', 'b/3', 'c'];

  test('the last key of one gives the next, in both directions', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = await filled(cluster, keys);
    for (const reverse of [false, true]) {
      const seen: string[] = [];
      for (let after: Uint8Array | undefined; ;) {
        const page = await kv.range({ prefix: 'b/', after, limit: 1, reverse }).all();
        if (page.length === 0) break;
        seen.push(...texts(page));
        after = page.at(-1)?.key;
      }
      const inOrder = keys.slice(1, 5);
      expect(seen).toEqual(reverse ? inOrder.reverse() : inOrder);
    }
  });

  test('after narrows a range and never widens it, whether the key exists or not', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = await filled(cluster, keys);
    const read = async (options: Parameters<Keys['range']>[0]): Promise<string[]> =>
      texts(await kv.range(options).all());
    expect(await read({ after: 'b/1' })).toEqual(keys.slice(2));
    expect(await read({ after: 'b/15' })).toEqual(keys.slice(2));
    expect(await read({ prefix: 'b/', after: 'a' })).toEqual(keys.slice(1, 5));
    expect(await read({ prefix: 'b/', after: 'c' })).toEqual([]);
    expect(await read({ prefix: 'b/', after: 'b/3' })).toEqual([]);
    expect(await read({ start: 'b/2', end: 'c', after: 'b/2' })).toEqual(['b/2\0', 'b/3']);
    expect(await read({ after: '\xff'.repeat(2_000) })).toEqual([]);
    expect(await read({ after: new Uint8Array(4_096).fill(0xff) })).toEqual([]);
    expect(await read({ prefix: 'b/', after: 'c', reverse: true })).toEqual(keys.slice(1, 5).reverse());
    expect(await read({ prefix: 'b/', after: 'b/2', reverse: true })).toEqual(['b/1']);
    expect(await read({ prefix: 'b/', after: 'a', reverse: true })).toEqual([]);
  });

  test('prefixEnd and keyAfter give the bounds of ranges', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = await filled(cluster, keys);
    expect(await kv.count({ start: keyAfter('b/2'), end: prefixEnd('b/') })).toBe(2);
    expect(prefixEnd('b/')).toEqual(Buffer.from('b0'));
    expect(prefixEnd(new Uint8Array([1, 0xff]))).toEqual(Buffer.from([2]));
    expect(prefixEnd('')).toBeUndefined();
    expect(prefixEnd(new Uint8Array([0xff, 0xff]))).toBeUndefined();
    expect(keyAfter('a')).toEqual(Buffer.from('a\0'));
    // No key is longer.
    expect(keyAfter('a'.repeat(4_096))).toEqual(Buffer.from(`${'a'.repeat(4_095)}b`));
    // As the start of a range `undefined` would mean its beginning.
    expect(() => keyAfter(new Uint8Array(4_096).fill(0xff))).toThrow(/no key comes after it/);
    expect(() => keyAfter('')).toThrow(/must not be empty/);
    expect(() => prefixEnd(5 as never)).toThrow(/prefix must be a string/);
    expect(() => keyAfter('a'.repeat(4_097))).toThrow(/limit is 4096/);
  });
});

test('reads report the revision that they saw', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = await filled(cluster, ['a', 'b', 'c']);
  expect(await kv.getWithRevision('none')).toEqual({ entry: undefined, revision: 3 });
  const { entry, revision } = await kv.getWithRevision('a');
  expect([entry?.text(), entry?.modRevision, revision]).toEqual(['of a', 1, 3]);
  expect(await kv.countWithRevision({ prefix: 'b' })).toEqual({ count: 1, revision: 3 });
  expect(await kv.countWithRevision({ revision: 2 })).toEqual({ count: 2, revision: 2 });
  const range = kv.range({ limit: 1 });
  expect(range.revision).toBeUndefined();
  await range.all();
  expect(range.revision).toBe(3);
  // An empty result reports it too.
  const nothing = kv.range({ prefix: 'a', after: 'a' });
  expect(await nothing.all()).toEqual([]);
  expect(nothing.revision).toBe(3);
  await kv.delete('a');
  expect(texts(await kv.range({ revision: range.revision }).all())).toEqual(['a', 'b', 'c']);
});

describe('previous values', () => {
  test('put and delete return the previous entry on request', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const kv = cluster.client();
    expect(await kv.put('k', 'one', { previous: true })).toEqual({ revision: 1, previous: undefined });
    expect(await kv.put('other', 'x', { previous: true })).toEqual({ revision: 2, previous: undefined });
    const put = await kv.put('k', 'two', { previous: true });
    expect([put.previous?.text(), put.previous?.modRevision, put.revision]).toEqual(['one', 1, 3]);
    expect(await kv.put('k', 'two')).toEqual({ revision: 4 });
    const gone = await kv.delete('k', { previous: true, ifRevision: 4 });
    expect([gone.previous?.version, gone.deleted, gone.revision]).toEqual([3, 1, 5]);
    // Nothing was deleted, so there is no previous entry.
    expect(await kv.delete('k', { previous: true })).toEqual({
      deleted: 0,
      revision: 5,
      previous: undefined,
    });
    const created = await kv.put('k', 'new', { ifAbsent: true, previous: true });
    expect(created).toEqual({ revision: 6, previous: undefined });
    await expect(kv.put('k', 'x', { ifAbsent: true, previous: true })).rejects.toBeInstanceOf(ConflictError);
  });

  test('it is the same while others write the key', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const clients = [cluster.client(), cluster.client(), cluster.client()];
    const seen = await Promise.all(
      Array.from({ length: 60 }, async (_, i) => {
        const { revision, previous } = await (clients[i % 3] as Keys).put('k', `${i}`, { previous: true });
        return { revision, before: previous?.modRevision ?? 0 };
      }),
    );
    seen.sort((a, b) => a.revision - b.revision);
    expect(seen.map(({ before }) => before)).toEqual(seen.map(({ revision }) => revision - 1));
  });

  test('a write whose previous entry cannot be read reports that it took effect', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client({ name: 'shop' });
    await kv.put('k', 'one');
    const writing = kv.put('k', 'two', { previous: true, timeoutMs: 1_000 });
    await cluster.waitFor(() => cluster.status('n1').revision === 2);
    // The write's response still arrives, but the client's next request does not.
    cluster.cut('shop', 'n1');
    await expect(writing).rejects.toMatchObject({
      outcome: 'applied',
      retryable: false,
      details: { operation: 'put', key: 'k', revision: 2 },
    });
  });

  test('previous is rejected for a range, and the message names the alternative', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = await filled(cluster, ['a/1', 'a/2', 'b']);
    await expect(kv.delete({ prefix: 'a/' }, { previous: true })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('revision before the delete') as string,
    });
    const { revision } = await kv.delete({ prefix: 'a/' });
    expect(texts(await kv.range({ prefix: 'a/', revision: revision - 1 }).all())).toEqual(['a/1', 'a/2']);
  });
});

test('a fake has what the code under test uses, and no more', async () => {
  const hello = async (kv: Pick<Keys, 'get'>, id: string): Promise<string> =>
    `hello ${(await kv.get(`users/${id}`))?.text() ?? 'stranger'}`;
  const users = new Map([['users/42', 'Ada']]);
  const fake: Pick<Keys, 'get'> = {
    get: (key) => {
      const value = users.get(String(key));
      return Promise.resolve(value === undefined ? undefined : makeEntry(key, value, { modRevision: 7 }));
    },
  };
  expect(await hello(fake, '42')).toBe('hello Ada');
  expect(await hello(fake, '43')).toBe('hello stranger');
  expect(makeEntry('ключ', '☃')).toMatchObject({ keyText: 'ключ', version: 1, modRevision: 1 });
  expect(() => makeEntry('', 'x')).toThrow(/must not be empty/);
});
