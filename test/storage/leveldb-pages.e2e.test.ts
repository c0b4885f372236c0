// Read errors that LevelDB hides, and the native memory of closed iterators, on the real binding. These tests
// cover the internals of classic-level that storage/leveldb relies on, so run them before changing its version.

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { StoreRange } from '../../src/kv/store.js';
import { DescriptorReserve } from '../../src/storage/disk/descriptors.js';
import { openDatabase, type Database } from '../../src/storage/leveldb/database.js';
import { readPage, readPages } from '../../src/storage/leveldb/pages.js';

type Internals = Record<'_open' | '_iterator' | '_write', (...parameters: unknown[]) => Promise<unknown>>;
const internals = ClassicLevel.prototype as unknown as Internals;
const { Iterator: LevelIterator } = createRequire(import.meta.url)('classic-level/iterator.js') as {
  Iterator: { prototype: Record<'_nextv' | '_close', Internals['_open']> };
};

let directory: string;
let database: Database;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'kvorum-pages-'));
  database = await openDatabase(directory, { compression: false });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await database.close();
  rmSync(directory, { recursive: true, force: true });
});

const all: StoreRange = { start: 'a', end: 'z', limit: 10_000, reverse: false };
const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => prefix + String(at).padStart(4, '0'));
const put = (keys: string[], value = Buffer.from('value')): Promise<void> =>
  database.batch(keys.map((key) => ({ type: 'put', key: Buffer.from(key, 'latin1'), value })));
const keysIn = async (range: Partial<StoreRange>): Promise<string[]> =>
  (await readPage(database, { ...all, ...range })).map(({ key }) => key);
const filesEndingIn = (suffix: string): string[] =>
  readdirSync(directory)
    .filter((name) => name.endsWith(suffix))
    .sort()
    .map((name) => join(directory, name));

async function reopen(): Promise<void> {
  await database.close();
  database = await openDatabase(directory);
}

describe('a table that cannot be opened', () => {
  const keys = ['b', 'c', 'd'].map((prefix) => numbered(prefix, 200));
  let restore: () => void;
  beforeEach(async () => {
    // Each open turns the log into a table. After the last one, LevelDB has opened no table yet.
    for (const ofTable of keys) await put(ofTable).then(reopen);
    await reopen();
    const table = filesEndingIn('.ldb')[1] as string;
    renameSync(table, `${table}.away`);
    restore = () => renameSync(`${table}.away`, table);
  });

  const cuts = [{}, { limit: 300 }, { limit: 400 }, { bytesMax: 1_500 }];
  const ranges = cuts.flatMap((cut) =>
    [false, true].flatMap((reverse) => [false, true].map((keysOnly) => ({ ...cut, reverse, keysOnly }))),
  );
  test('fails a page however it is cut, and the next attempt is complete', async () => {
    for (const range of ranges) {
      await expect(keysIn(range), JSON.stringify(range)).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' });
    }
    restore();
    for (const range of ranges) {
      const found = await keysIn(range);
      const expected = range.reverse ? keys.flat().reverse() : keys.flat();
      expect(found).toEqual(expected.slice(0, 'bytesMax' in range ? found.length : (range.limit ?? 600)));
      expect(found.length).toBeGreaterThan(127);
    }
  });

  test('fails a page with inexact keys', async () => {
    for (const cut of cuts)
      await expect(keysIn({ ...cut, inexactKeys: true })).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' });
  });

  test('fails a scan before its first page', async () => {
    await expect(readPages(database, all).next()).rejects.toMatchObject({ code: 'LEVEL_IO_ERROR' });
  });
});

test('reads an empty database, keys that are not ASCII, and a range of many pages', async () => {
  for (const reverse of [false, true]) expect(await keysIn({ reverse, limit: 1 })).toEqual([]);
  const keys = [...numbered('b', 2_500), 'c\xc3\xa9', 'c\xff'];
  await put(keys);
  expect(await keysIn({ keysOnly: true })).toEqual(keys);
  const scanned: string[] = [];
  for await (const page of readPages(database, all)) scanned.push(...page.map(({ key }) => key));
  expect(scanned).toEqual(keys);
});

test('a page with keys that are not ASCII is exact, and only the first one is read twice', async () => {
  const keys = ['b', 'c\xc3\xa9', 'c\xff'];
  await put(keys);
  const openIterator = vi.spyOn(internals, '_iterator');
  for (let count = 0; count < 5; count++) expect(await keysIn({})).toEqual(keys);
  expect(openIterator).toHaveBeenCalledTimes(6);
});

test('inexact keys keep their ASCII bytes, and the bounds of their range stay exact', async () => {
  await put(['V/\x80', 'V/\xc3\0', 'V/\xc3\xa9\0', 'V/\xf0\x9f\0\x7f', 'V/\xff']);
  const keys = await keysIn({ start: 'V/\x81', end: 'V/\xfe', inexactKeys: true });
  expect(keys.map((key) => key.replace(/[\u0080-\uffff]+/g, '?'))).toEqual(['V/?\0', 'V/?\0', 'V/?\0\x7f']);
});

test.each([
  ['its records are read', 1, 'LEVEL_ITERATOR_NOT_OPEN'],
  ['its status is checked', 2, ['b', 'c']],
])('a database can be closed during a page, while %s', async (_, readCount, expected) => {
  await put(['b', 'c', 'd']);
  const { _nextv: read, _close: close } = LevelIterator.prototype;
  const calls: string[] = [];
  let reading: Promise<unknown> | undefined;
  let closed: Promise<void> | undefined;
  // The spies record the order of the calls, but keep from the binding those that would abort the process.
  vi.spyOn(LevelIterator.prototype, '_nextv').mockImplementation(function (this: unknown, ...parameters) {
    calls.push('read');
    if (calls.includes('close')) return Promise.resolve([]);
    if (calls.filter((call) => call === 'read').length === readCount)
      closed = Promise.resolve().then(() => database.close());
    return (reading = read.apply(this, parameters).finally(() => calls.push('done')));
  });
  vi.spyOn(LevelIterator.prototype, '_close').mockImplementation(async function (this: unknown) {
    calls.push('close');
    await Promise.allSettled([reading]);
    return close.call(this);
  });
  const outcome = await keysIn({ limit: 2 }).catch((error: NodeJS.ErrnoException) => error.code);
  await closed;
  expect(calls.join(' ')).toBe(`${'read done '.repeat(readCount)}close`);
  expect([outcome, database.status]).toEqual([expected, 'closed']);
});

describe('closed iterators that V8 has not finalized', () => {
  const mebibyte = 1_048_576;
  beforeEach(async () => {
    await put(numbered('b'.repeat(10_000), 25));
    // The spy keeps every iterator alive.
    vi.spyOn(internals, '_iterator');
  });

  test.each([{ limit: 20 }, { bytesMax: 200_000 }])('do not keep a page that was cut by %j', async (cut) => {
    const before = process.memoryUsage();
    for (let count = 0; count < 1_500; count++) await keysIn({ ...cut, keysOnly: true });
    const after = process.memoryUsage();
    // The pages add up to 286 MiB.
    expect(after.rss - after.heapTotal - (before.rss - before.heapTotal)).toBeLessThan(140 * mebibyte);
  });

  test('are charged to V8 for the page with which they ended', async () => {
    for (let count = 0; count < 500; count++) await keysIn({ keysOnly: true });
    expect(process.memoryUsage().arrayBuffers).toBeGreaterThan(500 * 250_000);
    const iterator = vi.mocked(internals._iterator).mock.results[0]?.value as object;
    expect(Object.getOwnPropertySymbols(iterator).map(String)).toContain('Symbol(context)');
  });
});

describe('opening a database', () => {
  beforeEach(async () => {
    await put(['b', 'c']).then(reopen);
    await put(['d', 'e']);
    await database.batch(['b', 'd'].map((key) => ({ type: 'del', key: Buffer.from(key) })));
  });

  test.each([
    ['open', (log: string) => symlinkSync('missing', log)],
    ['read', (log: string) => mkdirSync(log)],
  ])('keeps the batches of a log that LevelDB cannot %s', async (_, replace) => {
    vi.spyOn(internals, '_open').mockImplementationOnce(function (this: unknown, ...parameters) {
      const [log = ''] = filesEndingIn('.log');
      rmSync(log);
      replace(log);
      return internals._open.apply(this, parameters);
    });
    await reopen();
    expect(readFileSync(join(directory, 'LOG'), 'utf8')).toMatch(/ignoring error/i);
    expect(await keysIn({})).toEqual(['c', 'e']);
  });

  test('keeps those batches if descriptors are also short while they are written again', async () => {
    const shortage = new Error(`IO error: ${directory}/000009.ldb: Too many open files`);
    vi.spyOn(internals, '_open').mockImplementationOnce(function (this: unknown, ...parameters) {
      const [log = ''] = filesEndingIn('.log');
      rmSync(log);
      symlinkSync('missing', log);
      return internals._open.apply(this, parameters);
    });
    const batch = database.batch();
    vi.spyOn(Object.getPrototypeOf(batch) as Internals, '_write').mockRejectedValueOnce(
      Object.assign(shortage, { code: 'LEVEL_IO_ERROR' }),
    );
    await database.close();
    database = await new DescriptorReserve().retryAsync('open', () => openDatabase(directory));
    expect(await keysIn({})).toEqual(['c', 'e']);
  });

  test('writes nothing again after a complete recovery', async () => {
    await reopen();
    expect(filesEndingIn('.log').map((log) => readFileSync(log).length)).toEqual([0]);
    expect(await keysIn({})).toEqual(['c', 'e']);
  });
});

test('classic-level is pinned to the version that these tests ran on', () => {
  const read = (path: string): unknown => JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8'));
  const { version } = read('../../node_modules/classic-level/package.json') as { version: string };
  expect(read('../../package.json')).toMatchObject({ dependencies: { 'classic-level': version } });
});
