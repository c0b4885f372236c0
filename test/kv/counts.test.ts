// Counts and the count cache: exact results, few store reads, and bounded memory.

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { ClientOperation, TransactionStep } from '../../src/kv/commands.js';
import { CountCache } from '../../src/kv/counts/count-cache.js';
import { afterAllKeys } from '../../src/kv/counts/interval-counts.js';
import { iterations } from '../iterations.js';
import { Bench, del, deleteRange, put } from './helpers.js';

const keyAt = (number: number): string => `k${String(number).padStart(8, '0')}`;
const keysFrom = (first: number, count: number, step = 1): string[] =>
  Array.from({ length: count }, (_, at) => keyAt(first + at * step));

function putAll(keys: readonly string[], leaseId?: number): ClientOperation {
  const lease = leaseId === undefined ? {} : { leaseId };
  const success = keys.map((key): TransactionStep => ({ kind: 'put', key, value: new Uint8Array(0), ...lease }));
  return { kind: 'transaction', compare: [], success, failure: [] };
}

/** A restarted store, whose key index is empty. Its count cache has intervals of 8 keys, slices of 128, and a journal of about 570 changes. */
function benchWith(keys: readonly string[]): Bench {
  const bench = new Bench(65_536);
  bench.run(putAll(keys));
  bench.write();
  bench.restart();
  // The key index does not read ahead on a slow disk.
  bench.store.slowDatabases = 'main';
  return bench;
}

/** The number of records that `work` fetches from the store. */
function recordsFetched({ store }: Bench, work: () => void): number {
  const fetchRange = store.fetchRange.bind(store);
  let fetched = 0;
  const spy = vi.spyOn(store, 'fetchRange').mockImplementation((range, done) =>
    fetchRange(range, (error, records) => {
      fetched += records.length;
      done(error, records);
    }),
  );
  work();
  spy.mockRestore();
  return fetched;
}

const numberOf = fc.nat(150);
const lengthOf = fc.oneof(fc.integer({ min: 1, max: 3 }), fc.integer({ min: 1, max: 80 }));
const actionOf = fc.record({
  kind: fc.constantFrom(
    ...(['put', 'put', 'put', 'lease', 'expire', 'delete', 'delete', 'flush', 'compact', 'restart'] as const),
    ...(['count', 'count', 'count', 'count', 'count', 'step', 'step', 'step', 'step', 'settle'] as const),
  ),
  number: fc.oneof(numberOf, fc.constantFrom(0, 50)),
  length: fc.oneof(lengthOf, fc.constant(250)),
  age: fc.oneof(fc.constant(0), fc.nat(3), fc.nat(30)),
});

test('a count equals a scan at its revision, under any writes, flushes, compactions and restarts', async () => {
  const actionsOf = fc.array(actionOf, { minLength: 20, maxLength: 80, size: 'max' });
  await fc.assert(
    fc.property(actionsOf, fc.constantFrom(0, 1_000, 4_000, 30_000), (actions, cacheBytesMax) => {
      const bench = new Bench(cacheBytesMax);
      const checks: (() => void)[] = [];
      const settle = (): void => {
        bench.store.drain();
        for (const check of checks.splice(0)) check();
      };
      for (const { kind, number, length, age } of actions) {
        const [start, end] = [keyAt(number), length === 250 ? undefined : keyAt(number + length)];
        const keys = keysFrom(number, Math.min(length, 80), 1 + (age % 2));
        const { machine } = bench;
        const revision = Math.max(machine.revision - age, machine.compactedRevision, Math.min(machine.revision, 1));
        if (kind === 'put') bench.run(putAll(keys));
        else if (kind === 'lease') bench.runAll([{ kind: 'grantLease', leaseId: 1, ttlMs: 1_000 }, putAll(keys, 1)]);
        else if (kind === 'delete') bench.run(length === 1 ? del(start) : deleteRange(start, end));
        else if (kind === 'step') for (let left = 1 + age; left > 0; left--) bench.store.step(number);
        else if (kind === 'expire') {
          bench.nowMs += 1_000;
          bench.one({ kind: 'expireLeases' });
        } else if (kind === 'flush') {
          if (!bench.isFlushing) bench.startWrite();
        } else if (kind === 'count') {
          if (revision === 0) continue;
          // The etcd API reads a page before it counts.
          const pageRevision = Math.max(revision - Number(number % 5 === 1), machine.compactedRevision, 1);
          const page = { start: keyAt(number + Number(number % 7 === 1)), end, revision: pageRevision, limit: 1 + age };
          if (number % 2 === 1) bench.range({ ...page, reverse: number % 9 === 1 });
          const counted = bench.startCount(age === 0 ? 0 : revision, start, end);
          checks.push(() => {
            const { records } = bench.range({ start, end, revision, keysOnly: true });
            expect(counted).toEqual({ revision, count: records.length });
          });
        } else {
          settle();
          if (kind === 'compact' && revision > 0) bench.run({ kind: 'compact', revision });
          if (kind === 'restart') {
            bench.write();
            bench.restart();
          }
        }
      }
      settle();
    }),
    { numRuns: iterations(1_500, 15) },
  );
});

test('a count of keys that the key index has reads nothing from the store', () => {
  const bench = new Bench();
  bench.runAll([putAll(keysFrom(0, 1_000)), deleteRange(keyAt(100), keyAt(200))]);
  bench.write();
  const counts = (): void => expect([bench.count(1), bench.count(2, keyAt(50), keyAt(251))]).toEqual([1_000, 101]);
  expect(recordsFetched(bench, counts)).toBe(0);
});

test('a repeated count reads nothing from the store, after writes and at the revisions between them', () => {
  const bench = benchWith(keysFrom(0, 1_000, 2));
  expect(recordsFetched(bench, () => bench.count())).toBe(1_000);
  bench.runAll([put(keyAt(1), 'new'), put(keyAt(2), 'changed'), deleteRange(keyAt(100), keyAt(200))]);
  bench.write();
  const counts = (): void => expect([0, 1, 2, 3].map((at) => bench.count(at))).toEqual([951, 1_000, 1_001, 1_001]);
  expect(recordsFetched(bench, counts)).toBe(0);
});

test.each([
  ['the current revision', 0],
  ['a revision that is older than the journal', 1_000],
])('the counts of a paged listing at %s read the range about once', (_name, laterKeys) => {
  const bench = benchWith(keysFrom(0, 1_000));
  if (laterKeys > 0) bench.run(putAll(keysFrom(5_000, laterKeys)));
  bench.write();
  const end = keyAt(1_000);
  const firstCount = recordsFetched(bench, () => expect(bench.count(1, '', end)).toBe(1_000));
  const laterCounts = recordsFetched(bench, () => {
    for (let listed = 50; listed < 1_000; listed += 50) {
      expect(bench.count(1, `${keyAt(listed - 1)}\0`, end)).toBe(1_000 - listed);
      expect(bench.count(1, '', keyAt(1_000 - listed))).toBe(1_000 - listed);
    }
  });
  expect(firstCount).toBeGreaterThanOrEqual(1_000);
  expect(laterCounts).toBeLessThan(300);
  expect(recordsFetched(bench, () => bench.count(1, '', end))).toBe(0);
});

test('the count after a page reads nothing from the store, and uses no page of another revision', () => {
  const bench = benchWith(keysFrom(0, 1_000));
  bench.count();
  bench.range({ start: keyAt(3), limit: 20 });
  expect(recordsFetched(bench, () => expect(bench.count(0, keyAt(3))).toBe(997))).toBe(0);
  expect(bench.count(0, keyAt(1))).toBe(999);
  bench.run(del(keyAt(4)));
  expect(bench.count(0, keyAt(3))).toBe(996);
});

test('many interleaved listings at past revisions keep their counts when memory is short', () => {
  const cache = new CountCache(65_536);
  const [whole, keys] = [{ start: keyAt(0), end: keyAt(1_000) }, keysFrom(0, 1_000)];
  const revisions = Array.from({ length: 100 }, (_, at) => at + 1);
  for (const revision of revisions) cache.recordPastCounts(revision, whole, keys);
  for (const revision of revisions)
    expect(cache.countsAtPastRevision(revision).countedPart(whole)).toEqual({ ...whole, count: 1_000 });
});

test('the cached counts of ended listings are evicted for the small intervals of a new one', () => {
  const cache = new CountCache(65_536);
  const [whole, keys] = [{ start: keyAt(0), end: keyAt(1_000) }, keysFrom(0, 1_000)];
  for (let revision = 1; revision <= 100; revision++) cache.recordPastCounts(revision, whole, keys);
  for (let lookup = 0; lookup < 5_000; lookup++) cache.countsAtPastRevision(101);
  cache.recordPastCounts(101, whole, keys);
  expect(cache.countsAtPastRevision(101).partToScan({ ...whole, start: keyAt(1) }).end).toBe(keyAt(8));
});

test('a count of the current revision starts again if that revision is compacted meanwhile', () => {
  const bench = benchWith(keysFrom(0, 1_000));
  const counted = bench.startCount();
  bench.store.step();
  bench.run(put('z', ''));
  bench.run({ kind: 'compact', revision: 2 });
  bench.store.drain();
  expect(counted).toEqual({ revision: 2, count: 1_001 });
});

test('an interval that writes have enlarged is split when a count ends inside it', () => {
  const bench = benchWith([keyAt(0)]);
  bench.count();
  bench.run(putAll(keysFrom(1, 999)));
  bench.write();
  expect(bench.count(0, keyAt(100))).toBe(900);
  expect(recordsFetched(bench, () => expect(bench.count(0, keyAt(203))).toBe(797))).toBeLessThan(8);
});

test('a count is exact if the journal overflows during its fetch', () => {
  const bench = benchWith(keysFrom(0, 100, 10));
  const counted = bench.startCount();
  bench.store.step();
  bench.run(putAll(keysFrom(0, 1_000)));
  bench.store.drain();
  expect([counted.count, bench.count()]).toEqual([100, 1_000]);
});

test('a cached count fails once its revision is compacted', () => {
  const bench = benchWith(keysFrom(0, 10));
  bench.count();
  bench.run(put('z', ''));
  bench.run({ kind: 'compact', revision: 2 });
  expect(() => bench.count(1)).toThrow(/revision 1 was compacted/);
});

test('the cache stays within its memory, and keeps large ranges whole among many small ones', () => {
  const bytesMax = 65_536;
  const cache = new CountCache(bytesMax);
  const sliceKeys = 500;
  const whole = { start: keyAt(0), end: keyAt(100 * sliceKeys) };
  for (let first = 0; first < 100 * sliceKeys; first += sliceKeys) {
    const [span, keys] = [{ start: keyAt(first), end: keyAt(first + sliceKeys) }, keysFrom(first, sliceKeys)];
    cache.recordCurrentCounts(span, keys);
    cache.recordPastCounts(1, span, keys);
  }
  expect(cache.countsAtPastRevision(1).countedPart(whole)).toEqual({ ...whole, count: 100 * sliceKeys });
  for (let number = 0; number < 3_000; number++) {
    const start = `small/${number}/`.padEnd(number % 50 === 0 ? 4_096 : 0, 'x');
    const span = { start, end: `${start}\xff` };
    cache.recordCurrentCounts(span, [start]);
    cache.recordPastCounts(number, span, [start]);
    cache.journal.add(start, 1, number + 1);
    expect(cache.bytes).toBeLessThanOrEqual(2.5 * bytesMax);
  }
  expect(cache.current.countedPart({ ...whole, end: afterAllKeys })).toEqual({ ...whole, count: 100 * sliceKeys });
});
