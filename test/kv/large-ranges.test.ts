// The fast paths of ranges: heads from the key index, synchronous reads of small values, and the skipping
// of deleted keys. They need more keys than the state machine's property test has.

import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import type { ClientOperation, KeyRecord } from '../../src/kv/commands.js';
import { liveKey, versionKey } from '../../src/kv/records/schema.js';
import type { ApplyProgress, RangePage, RangeQuery } from '../../src/kv/state-machine.js';
import { iterations } from '../iterations.js';
import type { SlowDatabases } from './fake-store.js';
import { Bench, del, deleteRange, keysOf, put, text, wholeRange } from './helpers.js';

const keyAt = (number: number): string => `k${String(number).padStart(4, '0')}`;
const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);
const describeRecord = (record: KeyRecord): string => JSON.stringify({ ...record, value: text(record) });

function createFilled(keyCount: number, cacheBytesMax?: number, value = 'value'): Bench {
  const bench = new Bench(cacheBytesMax);
  bench.runAll(numbers(0, keyCount).map((number) => put(keyAt(number), value)));
  bench.write();
  return bench;
}

/** What a call reads from the store. */
function countReads(bench: Bench, read: () => unknown): Record<'fetches' | 'keys' | 'records' | 'values', number> {
  const fetchRange = vi.spyOn(bench.store, 'fetchRange');
  const fetchMany = vi.spyOn(bench.store, 'fetchMany');
  const syncReadsBefore = bench.store.getSyncCount;
  read();
  const ranges = fetchRange.mock.calls.map(([range]) => range);
  const counts = {
    fetches: ranges.length,
    keys: ranges.reduce((sum, { limit }) => sum + limit, 0),
    records: ranges.reduce((sum, { limit, keysOnly }) => sum + (keysOnly === true ? 0 : limit), 0),
    values: bench.store.getSyncCount - syncReadsBefore + fetchMany.mock.calls.flatMap(([keys]) => keys).length,
  };
  vi.restoreAllMocks();
  return counts;
}

describe('a listing', () => {
  test('of recently written keys takes their heads from the key index', () => {
    const bench = createFilled(200);
    const list = (): { records: number; values: number } => countReads(bench, () => bench.range());
    expect([list(), list()]).toMatchObject([
      { records: 0, values: 200 },
      { records: 0, values: 200 },
    ]);
    bench.run(put(keyAt(7), 'other'));
    bench.write();
    expect(list()).toMatchObject({ records: 0, values: 200 });
    expect(text(bench.range().records[7])).toBe('other');
  });

  test('after a restart fetches its heads once', () => {
    const bench = createFilled(200);
    bench.restart();
    const list = (): number => countReads(bench, () => expect(bench.range().records).toHaveLength(200)).fetches;
    expect([list(), list()]).toEqual([1, 0]);
  });

  test.each([
    ['none', true],
    ['main', false],
  ] as const)(
    'of short pages after a restart reads ahead, unless the disk is slow (%s)',
    (slowDatabases, readsAhead) => {
      const bench = createFilled(500);
      bench.restart();
      bench.store.slowDatabases = slowDatabases;
      const read = (at: number): unknown => bench.range({ start: keyAt(10 * at), limit: 2 });
      expect(countReads(bench, () => numbers(0, 50).map(read)).fetches).toBe(readsAhead ? 9 : 50);
    },
  );

  test('that is short takes one piece with its count, and verifies each value', () => {
    const bench = createFilled(200);
    const query = { ...wholeRange, start: keyAt(10), limit: 2, wantsCount: true };
    expect(bench.machine.readShortPage(query)).toMatchObject({
      records: bench.range(query).records,
      more: true,
      count: 190,
    });
    // The store has lost the last write of the record, but the older one is intact.
    const other = createFilled(200, 0, 'other');
    bench.store.records.set(versionKey(11, 0), assertDefined(other.store.records.get(versionKey(11, 0)), 'the record'));
    expect(() => bench.machine.readShortPage(query)).toThrow(/was written with/);
  });

  test('returns the values of its revision if writes overtake it', () => {
    const bench = createFilled(100);
    bench.range();
    const listing = bench.startRange({});
    // The heads have been read, and the values are read after the writes.
    bench.runAll([put(keyAt(1), 'newer'), put(keyAt(2), 'newer')]);
    bench.machine.getAt(keyAt(1), 0);
    const overtaking = bench.startRange({});
    bench.store.drain();
    expect(listing.page?.records.slice(1, 3).map(text)).toEqual(['value', 'value']);
    expect(overtaking.page?.records.slice(1, 3).map(text)).toEqual(['newer', 'newer']);
    bench.write();
    for (let count = 0; count < 3; count++)
      expect(bench.range().records.slice(1, 3).map(text)).toEqual(['newer', 'newer']);
  });

  test('evicts nothing from the cache', () => {
    const bench = createFilled(2_000, 120_000, 'v'.repeat(100));
    bench.restart();
    const getAll = (from: number): unknown => numbers(from, from + 40).map((at) => bench.machine.getAt(keyAt(at), 0));
    getAll(1_900);
    for (let count = 0; count < 4; count++) bench.range();
    getAll(1_800);
    expect(countReads(bench, () => [getAll(1_900), getAll(1_800)]).values).toBe(0);
  });

  test('reads at most 128 values between two pauses', () => {
    const bench = createFilled(600, 0);
    const readCounts = [bench.store.getSyncCount];
    const done = vi.fn();
    bench.machine.range(wholeRange, done, (proceed) => {
      readCounts.push(bench.store.getSyncCount);
      bench.store.fetchMany([], proceed);
    });
    bench.store.drain();
    readCounts.push(bench.store.getSyncCount);
    expect(done).toHaveBeenCalledOnce();
    expect(Math.max(...readCounts.slice(1).map((count, at) => count - (readCounts[at] ?? NaN)))).toBe(128);
  });

  test('does not read large values synchronously', () => {
    const bench = createFilled(40, 0, 'v'.repeat(5_000));
    const before = bench.store.getSyncCount;
    expect(bench.range().records).toHaveLength(40);
    expect(bench.store.getSyncCount).toBe(before);
  });

  test.each([
    ['a value', versionKey(50, 0)],
    ['a head', liveKey(keyAt(49))],
  ])('fails on %s that is corrupt, each time', (_, storeKey) => {
    const bench = createFilled(100);
    bench.restart();
    const record = assertDefined(bench.store.records.get(storeKey), 'the record');
    record.set([(record.at(-1) ?? 0) ^ 1], record.length - 1);
    for (let count = 0; count < 3; count++)
      expect(() => bench.range({ end: keyAt(52) })).toThrow(/does not match its checksum/);
    expect(bench.machine.pinnedMemtableCount).toBe(0);
  });
});

test('an entry of many small range deletes yields, although the key index has their keys', () => {
  const bench = createFilled(3_000);
  using applyEntry = vi.spyOn(bench.machine, 'applyEntry');
  const results = bench.runAll(numbers(0, 30).map((at) => deleteRange(keyAt(100 * at), keyAt(100 * at + 100))));
  expect(results.map(({ count }) => count)).toEqual(Array(30).fill(100));
  expect(applyEntry.mock.results.map(({ value }) => (value as ApplyProgress).kind).join()).toBe('more,more,more,done');
});

describe('deleted keys', () => {
  test('take a few fetches in reverse, however small the limit', () => {
    const bench = createFilled(1_001, 0);
    bench.run(deleteRange(keyAt(1), undefined));
    const read = (): void => expect(keysOf(bench.range({ limit: 1, reverse: true }))).toEqual([keyAt(0)]);
    expect(countReads(bench, read).fetches).toBe(5);
  });

  test('are not fetched for a revision just before their deletion', () => {
    const bench = createFilled(300);
    bench.runAll([deleteRange('', keyAt(100)), deleteRange('', keyAt(200)), put(keyAt(101), 'again')]);
    const read = (): void =>
      expect(keysOf(bench.range({ limit: 3, revision: 301 }))).toEqual([100, 101, 102].map(keyAt));
    expect(countReads(bench, read).fetches).toBe(0);
  });

  test('are fetched only once at the head of a queue', () => {
    const bench = createFilled(300);
    bench.restart();
    const fetchRange = vi.spyOn(bench.store, 'fetchRange');
    for (const head of numbers(0, 200)) {
      expect(keysOf(bench.range({ limit: 1 }))).toEqual([keyAt(head)]);
      const starts = fetchRange.mock.calls.splice(0).map(([{ start }]) => start);
      if (head > 0) expect(starts.filter((start) => start < liveKey(keyAt(head)))).toEqual([]);
      bench.run(del(keyAt(head)));
    }
    bench.run(put(keyAt(100), 'again'));
    expect(keysOf(bench.range({ limit: 2 }))).toEqual([keyAt(100), keyAt(200)]);
    expect(keysOf(bench.range({ limit: 1, revision: 310 }))).toEqual([keyAt(10)]);
  });
});

describe('with random writes, flushes and restarts', () => {
  const [keyCount, ageMax] = [160, 60];
  const position = fc.oneof(fc.constant(0), fc.nat(keyCount));
  const writes = fc
    .tuple(position, fc.constantFrom(1, 3, 50), fc.constantFrom(undefined, undefined, 0, 3, 40, 4_100))
    .map(([from, count, valueBytes]): ClientOperation[] =>
      valueBytes === undefined
        ? [deleteRange(keyAt(from), keyAt(from + count))]
        : numbers(from, from + (valueBytes > 100 ? 1 : count)).map((at) =>
            put(keyAt(at), ''.padEnd(valueBytes, `${from + count + at}`)),
          ),
    );
  const query = fc.record({
    start: position.map(keyAt),
    end: fc.option(fc.nat(keyCount).map(keyAt), { nil: undefined, freq: 2 }),
    limit: fc.constantFrom(1, 40, 1_000, 1_000),
    reverse: fc.constantFrom(false, false, true),
    keysOnly: fc.constantFrom(false, false, false, true),
    pageBytesMax: fc.constantFrom(2_000, 1_000_000, 1_000_000),
  });
  const action = fc.oneof(
    { weight: 5, arbitrary: fc.record({ kind: fc.constant('write'), writes }) },
    {
      weight: 8,
      arbitrary: fc.record({ kind: fc.constant('read'), query, age: fc.constantFrom(0, 0, 0, 1, 4, ageMax) }),
    },
    { weight: 8, arbitrary: fc.record({ kind: fc.constant('step'), choices: fc.array(fc.nat(9), { maxLength: 8 }) }) },
    { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('flush', 'listThrice') }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('restart', 'compact') }) },
  );

  function compactAndCollect(bench: Bench, revision: number): void {
    bench.store.drain();
    bench.run({ kind: 'compact', revision });
    bench.write();
    const { gc } = bench.machine;
    while (gc.isCollectionDue) {
      gc.readSlice((error) => expect(error).toBeUndefined());
      bench.store.drain();
      bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      bench.store.drain();
    }
  }

  /** The page as point reads give it. */
  function expectPage(bench: Bench, read: RangeQuery, page: RangePage): void {
    const keys = numbers(0, keyCount + 50).map(keyAt);
    const records = (read.reverse ? keys.reverse() : keys)
      .filter((key) => key >= read.start && (read.end === undefined || key < read.end))
      .flatMap((key) => bench.machine.getAt(key, page.revision) ?? [])
      .map((record) => (read.keysOnly ? { ...record, value: new Uint8Array(0) } : record));
    let bytes = 0;
    const fitting = records.filter(
      ({ key, value }, at) =>
        ((bytes += key.length + value.length) <= read.pageBytesMax || at === 0) && at < read.limit,
    );
    expect(page.records.map(describeRecord).join('\n')).toBe(fitting.map(describeRecord).join('\n'));
    expect(page.more).toBe(fitting.length < records.length);
  }

  test('a page holds what point reads return', async () => {
    const setting = fc.record({
      cacheBytesMax: fc.constantFrom(0, 12_000, 40_000, 1_000_000, 1_000_000),
      slowDatabases: fc.constantFrom<SlowDatabases>('none', 'none', 'none', 'main', 'history'),
    });
    const property = fc.property(setting, fc.array(action, { minLength: 30, maxLength: 40 }), (given, actions) => {
      const bench = createFilled(keyCount, given.cacheBytesMax);
      // A second state machine has only the point reads, so that they do not fill the first one's cache.
      const reference = createFilled(keyCount, 0);
      const reads: { read: RangeQuery; result: ReturnType<Bench['startRange']> }[] = [];
      const startRead = (read: RangeQuery): unknown => reads.push({ read, result: bench.startRange(read) });
      for (const each of actions) {
        bench.store.slowDatabases = given.slowDatabases;
        if (each.kind === 'write') for (const one of [bench, reference]) one.runAll(each.writes);
        else if (each.kind === 'read')
          startRead({ ...wholeRange, ...each.query, revision: bench.machine.revision - each.age });
        else if (each.kind === 'step') for (const choice of each.choices) bench.store.step(choice);
        else if (each.kind === 'flush' && !bench.isFlushing) bench.startWrite();
        else if (each.kind === 'listThrice') for (let count = 0; count < 3; count++) bench.range();
        else if (each.kind === 'restart') {
          bench.store.drain();
          bench.write();
          bench.restart();
        } else if (each.kind === 'compact') compactAndCollect(bench, bench.machine.revision - ageMax);
      }
      const blockedBefore = bench.store.blockedReadCount;
      startRead(wholeRange);
      bench.store.drain();
      expect(bench.store.blockedReadCount).toBe(blockedBefore);
      for (const { read, result } of reads) expectPage(reference, read, assertDefined(result.page, 'the page'));
    });
    await fc.assert(property, { numRuns: iterations(1_500, 8) });
  });
});
