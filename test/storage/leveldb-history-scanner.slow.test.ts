// Bulk reads of history, which bypass LevelDB's iterators, return what was written, on real LevelDB.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { readRevisions } from '../../src/kv/reading/revisions.js';
import { versionKey, subRevisionMax } from '../../src/kv/records/schema.js';
import { encodeVersion } from '../../src/kv/records/version-record.js';
import type { StoreOperation, StoreRange, StoreRecord } from '../../src/kv/store.js';
import { HistoryScanner } from '../../src/storage/leveldb/history-scanner.js';
import { HistoryTable } from '../../src/storage/leveldb/history-table.js';
import { openLevelStore, type LevelStore } from '../../src/storage/leveldb/store.js';
import { iterations } from '../iterations.js';
import { creationAt } from '../kv/versions.js';

let directory: string;
let store: LevelStore;
const model = new Map<string, string>();

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  model.clear();
  directory = mkdtempSync(join(tmpdir(), 'kvorum-scanner-'));
  store = await openLevelStore(directory);
});

afterEach(async () => {
  vi.restoreAllMocks();
  vi.useRealTimers();
  await close();
  rmSync(directory, { recursive: true, force: true });
});

const close = (): Promise<unknown> => new Promise((resolve) => store.close(resolve));
const revisions = (first: number, count: number, step = 1): number[] =>
  Array.from({ length: count }, (_, at) => first + at * step);

/** Moves the memtable into a table. */
async function restart(): Promise<void> {
  await close();
  store = await openLevelStore(directory);
}

/** Deletes the revisions if there is no text. */
async function write(changed: readonly number[], text?: string): Promise<void> {
  const operations = changed.map((revision): StoreOperation => {
    const key = versionKey(revision, 0);
    model.delete(key);
    if (text === undefined) return { type: 'delete', key };
    model.set(key, `${text}${revision}`);
    return { type: 'put', key, value: Buffer.from(`${text}${revision}`) };
  });
  await promisify((done: (error: Error | undefined) => void) => store.writeBatch(operations, done, true))();
}

/** Compares a scan with the model, and returns the share of its records that came without an iterator. */
async function checkScan(given: Partial<StoreRange> = {}): Promise<number> {
  const range = { start: 'V/', end: 'V0', limit: 500, bytesMax: 20_000, reverse: false, isBulk: true, ...given };
  const readPage = vi.spyOn(HistoryScanner.prototype, 'readPage').mockClear();
  const found: StoreRecord[] = [];
  for (let { start } = range; ; start = `${found.at(-1)?.key}\x00`) {
    const page = await promisify(store.fetchRange.bind(store))({ ...range, start });
    if (page.length === 0) break;
    expect(page.length).toBeLessThanOrEqual(range.limit);
    found.push(...page);
  }
  const keys = [...model.keys()].filter((key) => key >= range.start && key < range.end).sort();
  expect(found.map(({ key, value }) => key + Buffer.from(value).toString())).toEqual(
    keys.map((key) => `${key}${model.get(key)}`),
  );
  const scanned = readPage.mock.settledResults.flatMap((result) =>
    result.type === 'fulfilled' ? (result.value ?? []) : [],
  );
  return scanned.length / found.length;
}

test('a scan merges overlapping tables with the changes that are in no table yet', async () => {
  await write(revisions(1, 600), 'first'.repeat(30));
  await restart();
  await write(revisions(1, 150, 3));
  await write([...revisions(1, 50, 7), ...revisions(601, 100)], 'second');
  await write([700]);
  await restart();
  expect(await checkScan()).toBe(1);
  await write(revisions(2, 100, 5));
  await write(revisions(4, 50, 11), 'third');
  expect(await checkScan()).toBe(1);
  const property = fc.property(
    fc.nat(720),
    fc.nat(300),
    fc.nat(90),
    fc.nat(9_000),
    async (first, count, limit, bytes) => {
      // LevelDB may have merged the tables, and the scanner lists them only once a second.
      vi.advanceTimersByTime(1_000);
      await checkScan({
        start: versionKey(first, 0),
        end: versionKey(first + count, 0),
        limit: limit + 1,
        bytesMax: bytes + 1,
      });
    },
  );
  await fc.assert(property, { numRuns: iterations(25, 10) });
  await write(revisions(200, 200));
  await write(revisions(701, 20), 'fourth');
  await fc.assert(property, { numRuns: iterations(25, 10) });
});

test.each([[[9_000]], [[4_500, 4_500]]])('a scan omits more deletions than are remembered: %j', async (counts) => {
  await write(revisions(1, 18_000), '');
  await restart();
  expect(await checkScan({ end: versionKey(10, 0) })).toBe(1);
  for (const [at, count] of counts.entries()) await write(revisions(1 + 2 * at * count, count, 2));
  vi.advanceTimersByTime(1_000);
  await checkScan({ end: versionKey(1_000, 0) });
});

test('a scan is complete if the first key of a table spells an escape', async () => {
  const revision = Buffer.from('\\xff').readUInt32BE();
  await write([revision, revision + 1], 'first');
  await restart();
  await write([revision + 2], 'second');
  await restart();
  expect(await checkScan()).toBe(0);
});

test('a table that is gone is left to an iterator, and one with a malformed block is corrupt', async () => {
  await write(revisions(1, 100), 'value');
  await restart();
  const history = join(directory, 'history');
  const path = join(history, readdirSync(history).find((name) => name.endsWith('.ldb')) ?? '');
  const bytes = readFileSync(path);
  // LevelDB has mapped the table, and goes on reading the original.
  rmSync(path);
  expect(await checkScan()).toBe(0);
  writeFileSync(path, Buffer.from(bytes).fill(0xff, 0, 3));
  vi.advanceTimersByTime(1_000);
  await expect(checkScan()).rejects.toMatchObject({ code: 'CORRUPT', details: { path: directory } });
  writeFileSync(path, bytes);
  vi.advanceTimersByTime(1_000);
  expect(await checkScan()).toBe(1);
});

test('a scan is exact if a compaction replaces its tables in the middle of a page', async () => {
  await write(revisions(1, 600), 'first'.repeat(30));
  await restart();
  await write(revisions(1, 200, 3));
  await write(revisions(2, 50, 6), 'second');
  await restart();
  const tables = () => readdirSync(join(directory, 'history')).filter((name) => name.endsWith('.ldb'));
  const oldTables = tables();
  expect(oldTables).toHaveLength(2);
  // One of the overlapping tables is read, and the other is gone before it can be read too.
  vi.spyOn(HistoryTable.prototype, 'read').mockImplementationOnce(async function (this: HistoryTable, ...args) {
    const entries = await this.read(...args);
    await store['databases'].history.compactRange(Buffer.from('V/'), Buffer.from('V0'));
    return entries;
  });
  expect(await checkScan()).toBe(0);
  expect(tables().filter((name) => oldTables.includes(name))).toEqual([]);
  vi.advanceTimersByTime(1_000);
  expect(await checkScan()).toBe(1);
});

test('a replay gets every revision through the scanner, across skipped revisions and a compaction', async () => {
  const written = [...revisions(1, 1_500), ...revisions(5_000, 1_500)];
  for (const half of [0, 1]) {
    const puts = written
      .filter((revision) => revision % 2 === half)
      .map((revision): StoreOperation => ({
        type: 'put',
        key: versionKey(revision, 0),
        value: encodeVersion(creationAt({ revision, sub: 0 })),
      }));
    await promisify(store.writeBatch.bind(store))(puts);
    await restart();
  }
  const readPage = vi.spyOn(HistoryScanner.prototype, 'readPage');
  vi.spyOn(HistoryTable.prototype, 'read').mockImplementationOnce(async function (this: HistoryTable, ...args) {
    await store['databases'].history.compactRange(Buffer.from('V/'), Buffer.from('V0'));
    return this.read(...args);
  });
  const source = { store, memtables: { reader: {} }, newestRevision: () => 6_499, prunedRevision: () => 0 } as never;
  const replayed: number[] = [];
  for (let revision = 0; revision < 6_499; vi.advanceTimersByTime(1_000)) {
    const page = await promisify(readRevisions)(source, { revision, sub: subRevisionMax }, 6_499);
    expect(page.versions.length).toBeLessThanOrEqual(512);
    replayed.push(...page.versions.map(({ modRevision }) => modRevision));
    revision = page.throughRevision;
  }
  expect(replayed).toEqual(written);
  expect(readPage.mock.settledResults.filter(({ value }) => value !== undefined).length).toBeGreaterThan(4);
});

test('a corrupt key outside the scanned range is not skipped', async () => {
  await write(revisions(0x101, 200), 'v'.repeat(1_000));
  await restart();
  const history = join(directory, 'history');
  const path = join(history, readdirSync(history).find((name) => name.endsWith('.ldb')) ?? '');
  const bytes = readFileSync(path);
  // Only the first key of a block is stored whole.
  const keyAt = bytes.indexOf(versionKey(0x101, 0).slice(0, 9), 40_000, 'latin1');
  bytes[keyAt + 8] ^= 0x10;
  rmSync(path);
  writeFileSync(path, bytes);
  await expect(checkScan()).rejects.toMatchObject({ code: 'CORRUPT' });
});

test('an intact table that the scanner cannot parse is left to an iterator', async () => {
  await write(revisions(1, 100), 'value');
  await restart();
  vi.spyOn(HistoryTable.prototype, 'read').mockRejectedValueOnce(new Error('a block is compressed'));
  expect(await checkScan()).toBe(0);
});

test('a page among deleted records does not keep them in memory', async () => {
  await write(revisions(1, 1_000), 'v'.repeat(1_000));
  await restart();
  await write(revisions(2, 998));
  const range = { start: 'V/', end: 'V0', limit: 2_000, bytesMax: 2_000_000, reverse: false, isBulk: true };
  const page = await promisify(store.fetchRange.bind(store))(range);
  expect(page).toHaveLength(2);
  for (const { value } of page) expect(value.buffer.byteLength).toBeLessThanOrEqual(2 * Buffer.poolSize);
});
