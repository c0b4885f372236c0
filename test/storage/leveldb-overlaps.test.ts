// What the reclaimer knows about LevelDB's tables, and when it gives up merging tables.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { mebibyte } from '../../src/base/settings.js';
import { openDatabase, type Database } from '../../src/storage/leveldb/database.js';
import { mergeOverlaps } from '../../src/storage/leveldb/overlap-merger.js';
import { findOverlaps, parseTableList, type ListedTable } from '../../src/storage/leveldb/table-overlaps.js';

test("the bounds of a table are read from LevelDB's list, whatever bytes they hold", async ({ onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-overlaps-'));
  const database = await openDatabase(directory, { compression: false });
  onTestFinished(() => database.close().then(() => rmSync(directory, { recursive: true })));
  const allBytes = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));
  const [firstKey, lastKey] = [`a${allBytes}`, "b'\\x41\\\n]"];
  await database.put(Buffer.from(firstKey, 'latin1'), Buffer.alloc(1_000));
  await database.del(Buffer.from(lastKey, 'latin1'));
  await database.compactRange(Buffer.from('z'), Buffer.from('z'));
  const levels = parseTableList(database.getProperty('leveldb.sstables'));
  expect(levels.map((tables) => tables.length)).toEqual([0, 0, 1, 0, 0, 0, 0]);
  expect(levels[2]?.[0]).toMatchObject({ firstKey, lastKey });
  expect(levels[2]?.[0]?.bytes).toBeGreaterThan(1_000);
});

/** A level is written as the first and last key of each table. */
const tablesOf = (level: string): ListedTable[] =>
  (level.match(/\w\w/g) ?? []).map(([firstKey = '', lastKey = ''], number) => ({
    number,
    bytes: 1,
    firstKey,
    lastKey,
  }));

test.each([
  ['disjoint tables', ['', 'cd', 'ab ef'], 1, ''],
  ['a table over several', ['', 'bg', 'ac df'], 1, 'bc'],
  ['a table two levels down', ['', 'cd hk', 'ab', 'jm'], 1, 'jk'],
  ['only a table above', ['az', 'cd'], 1, ''],
  ['tables of level 0', ['cz ad', ''], 0, 'cd cd'],
  ['a single shared key', ['', 'cd', 'ac'], 1, 'cc'],
  ['a single shared key before a wider overlap', ['', 'cg', 'ac eh'], 1, 'eg'],
])('the overlaps of %s', (_, levels, level, expected) => {
  const overlaps = findOverlaps(levels.map(tablesOf), level);
  expect(overlaps.map(({ firstKey, lastKey }) => firstKey + lastKey).join(' ')).toBe(expected);
});

test.for([
  ['only listed tables', ['000007.log', '000005.ldb'], 0],
  ['the file of a merged table', ['000007.log', '000005.ldb', '000004.ldb'], 1],
  ['the unlisted table of a running flush', ['000006.log', '000007.log', '000005.ldb', '000008.ldb'], 0],
  ['no readable directory', undefined, 0],
] as const)('the flushes at the end of a merge with %s', async ([, names, flushCount], { onTestFinished }) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-overlaps-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const name of names ?? []) writeFileSync(join(directory, name), '');
  const flush = vi.fn(() => Promise.resolve());
  const isMerged = await mergeOverlaps({
    database: {
      location: names === undefined ? join(directory, 'missing') : directory,
      getProperty: () => "--- level 0 ---\n 5:1['a' @ 1 : 1 .. 'b' @ 1 : 1]\n",
      approximateSize: () => Promise.resolve(0),
    } as unknown as Database,
    getMany: () => Promise.reject(new Error('no lookup is expected')),
    compactKey: () => Promise.reject(new Error('no compaction is expected')),
    flush,
    isCancelled: () => false,
    writtenBytes: () => 0,
  });
  expect([isMerged, flush.mock.calls.length]).toEqual([true, flushCount]);
});

test.for<
  [
    string,
    { mibPerTable(tablesLeft: number): number; isStuck?: boolean; mergesLast?: boolean; result: [boolean, number] },
  ]
>([
  ['keeps up with 8 MiB per table', { mibPerTable: () => 8, result: [true, 0] }],
  ['gives up once it lags by 64 MiB', { mibPerTable: () => 24, result: [false, 7] }],
  ['saves nothing up in quiet times', { mibPerTable: (left: number) => (left > 4 ? 0 : 80), result: [false, 3] }],
  ['counts the tables that LevelDB merges by itself', { mibPerTable: () => 8, mergesLast: true, result: [true, 0] }],
  ['gives up after 10 s without a merged table', { mibPerTable: () => 0, isStuck: true, result: [false, 12] }],
])('a merge %s', async ([, { mibPerTable, isStuck = false, mergesLast = false, result }], { onTestFinished }) => {
  const location = mkdtempSync(join(tmpdir(), 'kvorum-overlaps-'));
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => (vi.useRealTimers(), rmSync(location, { recursive: true })));
  const numbers = Array.from({ length: 12 }, (_, at) => 100_000 + at);
  for (const number of numbers) writeFileSync(join(location, `${number}.ldb`), '');
  const line = (number: number, first: string, last: string): string =>
    ` ${number}:1['${first}' @ 1 : 1 .. '${last}' @ 1 : 1]\n`;
  const getProperty = (): string =>
    `--- level 0 ---\n--- level 1 ---\n${numbers.map((each) => line(each, `${each}a`, `${each}b`)).join('')}` +
    `--- level 2 ---\n${line(1, '0', '9')}`;
  let writtenBytes = 0;
  const isMerged = await mergeOverlaps({
    database: { location, getProperty, approximateSize: () => Promise.resolve(0) } as unknown as Database,
    getMany: () => {
      if (numbers.length === 0) return Promise.resolve();
      vi.advanceTimersByTime(9_000);
      writtenBytes += mibPerTable(numbers.length) * mebibyte;
      if (!isStuck) rmSync(join(location, `${mergesLast ? numbers.pop() : numbers.shift()}.ldb`));
      return Promise.resolve();
    },
    compactKey: () => Promise.reject(new Error('no compaction is expected')),
    flush: () => Promise.reject(new Error('no flush is expected')),
    isCancelled: () => false,
    writtenBytes: () => writtenBytes,
  });
  expect([isMerged, numbers.length]).toEqual(result);
});
