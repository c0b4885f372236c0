// Range reads beside deleted keys: they return what a plain iterator returns, and they walk a gap only once.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import * as fc from 'fast-check';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { lowerBound } from '../../src/base/bytes.js';
import { truncatePage, type StoreOperation, type StoreRange, type StoreRecord } from '../../src/kv/store.js';
import { KnownSpans, knownSpansMax, spanBytesMax } from '../../src/storage/leveldb/known-spans.js';
import { RangeReader, type RangeSource } from '../../src/storage/leveldb/range-reader.js';
import { openLevelStore, type LevelStore } from '../../src/storage/leveldb/store.js';
import { iterations } from '../iterations.js';
import { close, write } from './ordered-store.contract.js';

const put = (key: string, value = key): StoreOperation => ({ type: 'put', key, value: Buffer.from(value, 'latin1') });
const remove = (key: string): StoreOperation => ({ type: 'delete', key });
const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => prefix + String(at).padStart(5, '0'));
const under = (prefix: string): StoreRange => ({ start: prefix, end: `${prefix}~`, limit: 1_000, reverse: false });
const keysOf = (records: readonly StoreRecord[]): string[] => records.map(({ key }) => key);

/** Steps over tombstones as LevelDB and its binding do. Each step takes a microsecond. */
class ModelDatabase implements RangeSource {
  readonly spans = new KnownSpans();
  readonly reader = new RangeReader(this, this.spans);
  readonly values = new Map<string, Uint8Array | undefined>();
  tombstonesWalked = 0;
  timeMs = 0;
  /** The part of `timeMs` in which no thread worked. */
  waitedMs = 0;
  /** Added to every iterator. */
  delayMs = 0;
  private sortedKeys: string[] = [];
  private batch: StoreOperation[] = [];

  add(operations: readonly StoreOperation[]): void {
    for (const operation of operations) this.spans.onOperationAdded(operation);
    this.batch = this.batch.concat(operations);
  }

  write(operations: readonly StoreOperation[] = [], outcome: 'written' | 'failed' = 'written'): void {
    this.add(operations);
    for (const each of this.batch) this.values.set(each.key, each.type === 'put' ? each.value : undefined);
    this.sortedKeys = [...this.values.keys()].sort();
    if (outcome === 'failed') return this.spans.onBatchFailed();
    this.spans.onBatchWritten();
    this.discard();
  }

  discard(): void {
    this.batch = [];
    this.spans.onBatchCleared();
  }

  readPage({ start, end, limit, reverse, bytesMax, keysOnly }: StoreRange): Promise<StoreRecord[]> {
    this.timeMs += this.delayMs;
    const records: StoreRecord[] = [];
    let at = this.skipTombstones(lowerBound(this.sortedKeys, reverse ? end : start), 1);
    if (reverse) at = this.skipTombstones(at - 1, -1);
    for (let key = this.sortedKeys[at]; key !== undefined && key >= start && key < end; key = this.sortedKeys[at]) {
      records.push({ key, value: keysOnly === true ? new Uint8Array(0) : (this.values.get(key) as Uint8Array) });
      if (records.length === limit) break;
      at = reverse ? this.skipTombstones(at - 1, -1) : this.skipTombstones(at + 1, 1);
    }
    return Promise.resolve([...truncatePage(records, bytesMax)]);
  }

  getMany(keys: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    return Promise.resolve(keys.map((key) => this.values.get(key)));
  }

  nowMs(): number {
    return this.timeMs;
  }

  workTimeMs(): number {
    return this.timeMs - this.waitedMs;
  }

  /** Reads the range, and returns the number of tombstones that the read walked. */
  async walk(range: StoreRange): Promise<number> {
    const before = this.tombstonesWalked;
    const records = await this.reader.read(range);
    const walked = this.tombstonesWalked - before;
    const describeRecords = (all: readonly StoreRecord[]): string =>
      all.map(({ key, value }) => `${key}=${value.join()}`).join();
    expect(describeRecords(records)).toBe(describeRecords(await this.readPage(range)));
    this.timeMs += 100;
    return walked;
  }

  private skipTombstones(from: number, step: 1 | -1): number {
    let at = from;
    while (at >= 0 && at < this.sortedKeys.length && this.values.get(this.sortedKeys[at] as string) === undefined)
      at += step;
    this.tombstonesWalked += Math.abs(at - from);
    this.timeMs += Math.abs(at - from) / 1_000;
    return at;
  }
}

const gapKeys = 4_000;

/** Has `count` live keys under each of `a/`, `c/` and `e/`, and deleted ones under `b/` and `d/`. */
function createGaps(count: number): ModelDatabase {
  const database = new ModelDatabase();
  database.write(['a/', 'c/', 'e/'].flatMap((prefix) => numbered(prefix, count).map((key) => put(key, ''))));
  database.write(['b/', 'd/'].flatMap((prefix) => numbered(prefix, gapKeys).map(remove)));
  return database;
}

describe('a gap of deleted keys', () => {
  const ranges = {
    'after the range': under('a/'),
    'on both sides': under('c/'),
    'before the range': under('e/'),
    'around an empty range': under('b/001'),
    'at the start of the range': { ...under('b/'), end: 'c~' },
  };
  test.each(Object.entries(ranges))('%s is walked by one read only', async (_, range) => {
    for (const count of [3, 300]) {
      for (const reverse of [false, true]) {
        const database = createGaps(count);
        await database.walk({ ...range, reverse });
        for (const variant of [{}, { limit: 2 }, { keysOnly: true }, { bytesMax: 20 }])
          expect(await database.walk({ ...range, reverse, ...variant })).toBe(0);
      }
    }
  });

  test('is not walked by other ranges within it or beside it', async () => {
    const database = createGaps(3);
    expect(await database.walk(under('b/001'))).toBeGreaterThan(gapKeys);
    for (const prefix of ['a/', 'a/00002', 'b/', 'b/000', 'b/039']) expect(await database.walk(under(prefix))).toBe(0);
    expect(await database.walk({ ...under('a/'), reverse: true })).toBe(0);
  });

  test('stays known while keys come and go beside it', async () => {
    const database = createGaps(3);
    await database.walk(under('c/'));
    for (const key of numbered('c/0', 5)) {
      database.write([put(key), put(`${key}+`), remove('c/00002')]);
      database.write([remove(key)]);
      expect(await database.walk(under('c/'))).toBe(0);
    }
  });

  test('is learned although a batch is always being built', async () => {
    const database = createGaps(3);
    const walks: number[] = [];
    for (const key of numbered('c/new', 4)) {
      database.add([put(key), put('c/gone'), remove('c/gone')]);
      walks.push(await database.walk(under('c/')));
      database.write();
    }
    expect(walks.slice(2)).toEqual([0, 0]);
  });

  test('is learned again after the live key on its edge is deleted', async () => {
    const database = createGaps(300);
    await database.walk(under('a/'));
    database.write([remove('a/00299')]);
    expect(await database.walk(under('a/'))).toBeGreaterThan(gapKeys);
    expect(await database.walk(under('a/'))).toBe(0);
  });

  test('that grows at the head of a queue is walked only in its newest part', async () => {
    const database = new ModelDatabase();
    const keys = numbered('q/', 10_000);
    database.write(keys.map((key) => put(key)));
    const walks: number[] = [];
    for (let head = 0; head < keys.length; head += 1_000) {
      database.write(keys.slice(head, head + 1_000).map(remove));
      for (let read = 0; read < 4; read++) await database.walk({ ...under('q/'), limit: 1 });
      walks.push(await database.walk({ ...under('q/'), limit: 1 }));
    }
    expect(walks).toEqual(Array(10).fill(0));
  });
});

test('reads that only seem slow record at most one span in 100 ms', async () => {
  const database = createGaps(3);
  database.delayMs = 3;
  const add = vi.spyOn(database.spans, 'add');
  await Promise.all(['a/00000', 'a/00001', 'c/00001'].map((prefix) => database.reader.read(under(prefix))));
  database.timeMs += 99;
  await database.reader.read(under('e/00001'));
  expect(add).toHaveBeenCalledTimes(1);
  await database.reader.read(under('e/00001'));
  expect(add).toHaveBeenCalledTimes(2);
});

test.each([false, true])(
  'the spans of many reads do not each cost later pages an iterator (reverse: %s)',
  async (reverse) => {
    const database = createGaps(500);
    database.delayMs = 3;
    for (const key of numbered('c/', 500).filter((_, at) => at % 10 === 5)) await database.walk(under(key));
    database.delayMs = 0;
    for (let read = 0; read < 2; read++) await database.walk({ ...under('c/'), reverse });
    const readPage = vi.spyOn(database, 'readPage');
    await database.reader.read({ ...under('c/'), reverse });
    expect(readPage.mock.calls.length).toBeLessThanOrEqual(4);
  },
);

test('identical reads share an iterator only while it runs', async () => {
  const database = new ModelDatabase();
  database.write([put('a/1'), put('a/2')]);
  const readPage = vi.spyOn(database, 'readPage');
  const read = async (reverse: boolean): Promise<string> =>
    keysOf(await database.reader.read({ ...under('a/'), reverse })).join();
  expect(await Promise.all([false, false, true].map(read))).toEqual(['a/1,a/2', 'a/1,a/2', 'a/2,a/1']);
  expect(readPage).toHaveBeenCalledTimes(2);
  database.write([remove('a/1')]);
  expect(await read(false)).toBe('a/2');
});

test('a span that is recorded while a batch is built does not outlive the batch', async () => {
  const database = createGaps(3);
  database.add([put('c/new')]);
  await database.walk(under('c/'));
  database.write();
  expect(keysOf(await database.reader.read(under('c/')))).toContain('c/new');
});

test('no span outlives a failed batch, which LevelDB may have applied', async () => {
  const database = createGaps(3);
  await database.walk(under('c/'));
  database.write([put('c/new')], 'failed');
  expect(keysOf(await database.reader.read(under('c/')))).toContain('c/new');
});

test('a read that only waits records no span', async () => {
  const database = new ModelDatabase();
  const add = vi.spyOn(database.spans, 'add');
  const reading = database.reader.read(under('a/'));
  database.timeMs = database.waitedMs = 1_000;
  await reading;
  expect(add).not.toHaveBeenCalled();
});

test('a known key that a point read does not find is left to an iterator', async () => {
  const database = createGaps(3);
  await database.walk(under('c/'));
  vi.spyOn(database, 'getMany').mockResolvedValueOnce([undefined, undefined, undefined]);
  expect(await database.walk(under('c/'))).toBeGreaterThan(0);
});

test('the number and the size of known spans are bounded', () => {
  const spans = new KnownSpans();
  const prefixes = numbered('p', knownSpansMax + 1);
  for (const prefix of prefixes) {
    spans.add({ ...under(prefix), keys: [] });
    spans.find(under('p00000'), false);
  }
  expect(prefixes.filter((prefix) => spans.find(under(prefix), false) === undefined)).toEqual(['p00001']);
  const keys = numbered('p00000/'.padEnd(1_000, 'x'), 100);
  for (const key of keys.toReversed()) spans.onOperationAdded(put(key));
  spans.onBatchWritten();
  const kept = keys.slice(0, Math.floor(spanBytesMax / 1_037));
  expect(spans.find(under('p00000'), false)).toEqual({ start: 'p00000', end: `${kept.at(-1)}\x00`, keys: kept });
});

const shortKey = fc.string({ unit: fc.constantFrom('\x00', 'a', 'b', 'c', '\xff'), maxLength: 2 });
/** Three long keys overflow a span. */
const anyKey = fc.oneof(
  { weight: 4, arbitrary: shortKey },
  { weight: 1, arbitrary: shortKey.map((key) => key.padEnd(9_000, 'b')) },
);
const anyOperations = fc.oneof(
  {
    weight: 9,
    arbitrary: fc.array(
      fc.oneof(
        fc.tuple(anyKey, shortKey).map(([key, value]) => put(key, value)),
        anyKey.map(remove),
      ),
    ),
  },
  { weight: 1, arbitrary: shortKey.map((prefix) => numbered(prefix, 140).map((key) => put(key, ''))) },
);
const anyRange: fc.Arbitrary<StoreRange> = fc
  .record(
    {
      bounds: fc.tuple(shortKey, shortKey),
      limit: fc.constantFrom(1, 2, 5, 135, 1_000),
      reverse: fc.boolean(),
      keysOnly: fc.boolean(),
      bytesMax: fc.integer({ min: 1, max: 12 }),
    },
    { requiredKeys: ['bounds', 'limit', 'reverse'] },
  )
  .map(({ bounds, ...rest }) => ({ start: bounds.toSorted()[0] ?? '', end: bounds.toSorted()[1] ?? '', ...rest }));

test('returns what an iterator returns, whatever is written and whichever reads are slow', async () => {
  const step = fc.record({
    operations: anyOperations,
    outcome: fc.constantFrom('written', 'written', 'written', 'open', 'open', 'failed', 'discarded'),
    reads: fc.array(fc.record({ range: anyRange, isSlow: fc.boolean() }), { maxLength: 5 }),
  });
  const property = fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), async (steps) => {
    const database = new ModelDatabase();
    for (const { operations, outcome, reads } of steps) {
      database.add(operations);
      if (outcome === 'discarded') database.discard();
      else if (outcome !== 'open') database.write([], outcome);
      for (const { range, isSlow } of reads) {
        database.delayMs = isSlow ? 5 : 0;
        await database.walk(range);
      }
    }
  });
  await fc.assert(property, { numRuns: iterations(5_000, 100) });
});

describe('on LevelDB', () => {
  afterEach(() => vi.restoreAllMocks());

  /** Opens a store whose iterators all seem slow. */
  async function openSlowStore(needsRebuild: boolean): Promise<{ store: LevelStore; iteratorCount: () => number }> {
    const directory = mkdtempSync(join(tmpdir(), 'kvorum-gaps-'));
    await close(await openLevelStore(directory));
    if (needsRebuild) writeFileSync(join(directory, 'GATED'), '');
    const store = await openLevelStore(directory);
    onTestFinished(() => close(store).then(() => rmSync(directory, { recursive: true })));
    const iterator = vi.spyOn(ClassicLevel.prototype, 'iterator');
    vi.spyOn(performance, 'now').mockImplementation(() => 100 * iterator.mock.calls.length);
    vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: 1e9 * iterator.mock.calls.length, system: 0 }));
    return { store, iteratorCount: () => iterator.mock.calls.length };
  }

  const read = (store: LevelStore, range: StoreRange): Promise<readonly StoreRecord[]> =>
    new Promise((resolve, reject) => store.fetchRange(range, (error, page) => (error ? reject(error) : resolve(page))));

  test('a known span follows the batches and needs no iterator', async () => {
    const { store, iteratorCount } = await openSlowStore(false);
    await write(store, [put('L/a'), put('L/b1'), put('L/b2'), remove('L/c'), put('L/d\xff')]);
    await read(store, under('L/b'));
    const countBefore = iteratorCount();
    await write(store, [remove('L/b1'), put('L/b2', 'new'), put('L/b\x7d\xfe', 'added')]);
    expect(await read(store, { ...under('L/b'), reverse: true })).toEqual([
      { key: 'L/b\x7d\xfe', value: Buffer.from('added') },
      { key: 'L/b2', value: Buffer.from('new') },
    ]);
    expect(keysOf(await read(store, { ...under('L/c'), end: 'L/d\xff\x00' }))).toEqual(['L/d\xff']);
    expect(iteratorCount()).toBe(countBefore);
  });

  test('a store that needs a rebuild is read with iterators only', async () => {
    const { store, iteratorCount } = await openSlowStore(true);
    await write(store, [put('L/a')]);
    for (let count = 1; count <= 3; count++) {
      expect(keysOf(await read(store, under('L/')))).toEqual(['L/a']);
      expect(iteratorCount()).toBe(count);
    }
  });
});
