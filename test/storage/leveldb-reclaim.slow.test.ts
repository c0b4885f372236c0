// The space of deleted history returns to the file system, on real LevelDB.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { mebibyte } from '../../src/base/settings.js';
import { versionKey } from '../../src/kv/records/schema.js';
import type { ClosableStore, StoreOperation } from '../../src/kv/store.js';
import { guardStores } from '../../src/server/error-boundary.js';
import { CompactionGate } from '../../src/storage/leveldb/compaction-gate.js';
import type { Database } from '../../src/storage/leveldb/database.js';
import { GatedDatabase } from '../../src/storage/leveldb/gated-database.js';
import { LevelStore, openLevelStore } from '../../src/storage/leveldb/store.js';
import { LevelStoreManager } from '../../src/storage/leveldb/stores.js';
import { findOverlaps, parseTableList } from '../../src/storage/leveldb/table-overlaps.js';
import { iterations } from '../iterations.js';
import { until } from '../waiting.js';

const valueBytes = mebibyte / 4;
let directory: string;
let store: LevelStore;

beforeEach(async () => {
  // On a stalled machine, a merge would otherwise time out. This also skips the pauses between compactions.
  vi.useFakeTimers({ toFake: ['performance'] });
  directory = join(mkdtempSync(join(tmpdir(), 'kvorum-reclaim-')), 'db');
  store = await openLevelStore(directory);
});

afterEach(async () => {
  vi.restoreAllMocks();
  vi.useRealTimers();
  await close();
  rmSync(join(directory, '..'), { recursive: true, force: true });
});

const close = (): Promise<unknown> => new Promise((resolve) => store.close(resolve));
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => versionKey(at + 1, 0));

function write(operations: StoreOperation[]): Promise<void> {
  return new Promise((resolve, reject) => {
    store.writeBatch(operations, (error) => (error === undefined ? resolve() : reject(error)), true);
  });
}

/** Ends with a restart, which moves the memtable into a table. */
async function fill(keys: string[]): Promise<void> {
  await write(keys.map((key) => ({ type: 'put', key, value: Buffer.alloc(valueBytes, key, 'latin1') })));
  await restart();
}

async function restart(): Promise<void> {
  await close();
  store = await openLevelStore(directory);
}

const remove = (keys: string[]): Promise<void> => write(keys.map((key) => ({ type: 'delete', key })));

async function settledMiB(): Promise<number> {
  await store.reclaimer.waitForIdle();
  await store.measureBytesOnDisk();
  return Math.round(store.bytesOnDisk() / mebibyte);
}

/** LevelDB may still be running a compaction of its own when the reclaimer becomes idle. */
async function untilSettledAt(expectedMiB: number): Promise<void> {
  await store.reclaimer.waitForIdle();
  // The wait needs the real clock to give up.
  vi.useRealTimers();
  await until(async () => (await settledMiB()) === expectedMiB, `a size of ${expectedMiB} MiB`, settledMiB);
  vi.useFakeTimers({ toFake: ['performance'] });
}

test('a few large records are reclaimed by their bytes, and the records between them stay', async () => {
  const keys = keysOf(160);
  const kept = keys.filter((_, at) => at % 4 === 0);
  await fill(keys);
  await remove(keys.filter((key) => !kept.includes(key)));
  await untilSettledAt(10);
  expect(keys.filter((key) => store.getSync(key) !== undefined)).toEqual(kept);
  for (const key of kept) expect(Buffer.alloc(valueBytes, key, 'latin1').equals(store.getSync(key)!)).toBe(true);
});

test.each([1, iterations(10, 4)])('the space of deleted history does not add up over %i rounds', async (rounds) => {
  const recordsPerRound = 40;
  const keys = keysOf(rounds * recordsPerRound);
  for (let first = 0; first < keys.length; first += recordsPerRound) {
    const written = keys.slice(first, first + recordsPerRound);
    await write(written.map((key) => ({ type: 'put', key, value: Buffer.alloc(valueBytes, key, 'latin1') })));
    await remove(written);
  }
  // A pass that began on the fake clock and ended on the real one would seem long, and be followed by a long pause.
  await store.reclaimer.waitForIdle();
  vi.useRealTimers();
  // Less than one round may stay, because that is not worth a compaction.
  await until(async () => (await settledMiB()) < 10, 'a size below 10 MiB', settledMiB);
});

test('deletions add up over batches', async () => {
  const keys = keysOf(48);
  await fill(keys);
  await remove(keys.slice(0, 24));
  expect(await settledMiB()).toBe(12);
  await remove(keys.slice(24));
  await untilSettledAt(0);
});

test('few sizes are sampled directly after a large batch of deletions', async () => {
  vi.spyOn(GatedDatabase.prototype, 'isSlow', 'get').mockReturnValue(false);
  const getSync = vi.spyOn(GatedDatabase.prototype, 'getSync');
  const keys = keysOf(4_096 + 1_000);
  await remove(keys.slice(0, 4_096));
  expect(getSync.mock.calls.length).toBeGreaterThan(256);
  getSync.mockClear();
  await remove(keys.slice(4_096));
  expect(getSync).toHaveBeenCalledTimes(19);
  getSync.mockClear();
  await remove(keys.slice(0, 100));
  expect(getSync).toHaveBeenCalledTimes(100);
});

describe('a pass', () => {
  const put = (key: string, bytes = valueBytes): StoreOperation => ({ type: 'put', key, value: Buffer.alloc(bytes) });

  /** Returns the ranges of the compactions that are requested from now on, without the flushes of the memtable. */
  function recordRequests(): () => string[][] {
    const { history } = (store as unknown as { databases: { history: Database } }).databases;
    const { calls } = vi.spyOn(history, 'compactRange').mock;
    return () =>
      calls.map(([start, end]) => [start.toString('latin1'), end.toString('latin1')]).filter(([at]) => at !== '\xff');
  }

  /** Starts a pass whose lookups call `onLookup` instead of reaching LevelDB. */
  async function removeWithLookups(onLookup: () => unknown): Promise<void> {
    const keys = keysOf(40);
    await fill(keys);
    // Deletions then sample their sizes with `getSync`.
    vi.spyOn(GatedDatabase.prototype, 'isSlow', 'get').mockReturnValue(false);
    vi.spyOn(GatedDatabase.prototype, 'getMany').mockImplementation(async () => (await onLookup(), []));
    await remove(keys.slice(0, 36));
  }

  test.each(['before', 'after'])(
    'requests no compaction for history that was written %s the last start',
    async (when) => {
      const keys = keysOf(40);
      await write(keys.map((key) => put(key)));
      if (when === 'before') await restart();
      const requests = recordRequests();
      await remove(keys.slice(0, 36));
      await untilSettledAt(1);
      expect(requests()).toEqual([]);
      expect(keys.filter((key) => store.getSync(key) !== undefined)).toEqual(keys.slice(36));
    },
  );

  test('lets batches through while it merges, and delays deletions', async () => {
    const observed: boolean[] = [];
    await removeWithLookups(async () => {
      await write([put(versionKey(100, 0), 1), put('L/key', 1)]);
      observed.push(store.delaysDeletions());
      vi.restoreAllMocks();
    });
    await untilSettledAt(1);
    expect([observed, store.delaysDeletions()]).toEqual([[true], false]);
  });

  test('removes the files of merged tables that a read was using when the merge ended', async () => {
    const keys = keysOf(40);
    await write(keys.map((key) => put(key)));
    await restart();
    const { history } = (store as unknown as { databases: { history: Database } }).databases;
    const listTables = (): string => history.getProperty('leveldb.sstables');
    const hasOverlaps = (): boolean =>
      parseTableList(listTables()).some((_, level, levels) => findOverlaps(levels, level).length > 0);
    vi.spyOn(GatedDatabase.prototype, 'isSlow', 'get').mockReturnValue(false);
    vi.spyOn(GatedDatabase.prototype, 'getMany').mockImplementation(async (lookups) => {
      // An open iterator holds on to the current tables, as a read does while it runs.
      const [iterator, before] = [history.iterator(), listTables()];
      await history.getMany(lookups.map((key) => Buffer.from(key, 'latin1')));
      await until(() => listTables() !== before || !hasOverlaps(), 'the end of the compaction');
      await iterator.close();
      return [];
    });
    // The wait needs the real clock to give up.
    vi.useRealTimers();
    await remove(keys.slice(0, 36));
    expect(await settledMiB()).toBe(1);
  });

  test.for([
    { deletedMeanwhile: 0, pauseCount: 1 },
    { deletedMeanwhile: 1, pauseCount: 4 },
    { deletedMeanwhile: 30, pauseCount: 1 },
  ])('pauses $pauseCount times after $deletedMeanwhile further deletions', async ({ deletedMeanwhile, pauseCount }) => {
    const keys = keysOf(120);
    await fill(keys);
    const timers = vi.spyOn(globalThis, 'setTimeout');
    vi.spyOn(GatedDatabase.prototype, 'isSlow', 'get').mockReturnValue(false);
    vi.spyOn(GatedDatabase.prototype, 'getMany').mockImplementationOnce(async () => {
      await remove(keys.slice(40, 40 + deletedMeanwhile));
      // The merge takes this long, so each pause takes 21 ms.
      vi.advanceTimersByTime(14);
      return [];
    });
    await remove(keys.slice(0, 40));
    await store.reclaimer.waitForIdle();
    expect(timers.mock.calls.filter(([, delayMs]) => delayMs === 21)).toHaveLength(pauseCount);
  });

  test('reclaims history that is still in the memtable', async () => {
    const keys = keysOf(40);
    await write(keys.map((key) => put(key)));
    await remove(keys);
    await untilSettledAt(0);
  });

  test('requests compactions once new history has outrun the merge', async () => {
    const requests = vi.spyOn(CompactionGate.prototype, 'runCompaction');
    await removeWithLookups(async () => {
      // This is the limit of the lag and the credit for one table, so the next byte exceeds it.
      store.reclaimer.recordHistoryWrite((64 + 8) * mebibyte);
      await write([put(versionKey(100, 0), 1)]);
      // The first lookup had no effect, and the next ones reach LevelDB.
      vi.mocked(GatedDatabase.prototype.getMany).mockRestore();
    });
    await untilSettledAt(1);
    expect(requests.mock.calls.length).toBeGreaterThan(1);
  });

  test('requests a compaction, through the gate, where tables share a single key', async () => {
    const key = versionKey(1, 0);
    await write([put(key, 9 * mebibyte), put(versionKey(2, 0), 1)]);
    await restart();
    const requests = recordRequests();
    const runCompaction = vi.spyOn(CompactionGate.prototype, 'runCompaction');
    await remove([key]);
    await untilSettledAt(0);
    expect(requests()).toEqual([[key, key]]);
    // The other call is the flush.
    expect(runCompaction).toHaveBeenCalledTimes(2);
  });

  test('requests compactions if a lookup fails', async () => {
    await removeWithLookups(() => Promise.reject(new Error('IO error')));
    await untilSettledAt(1);
  });

  test('stops merging when the disk becomes low', async () => {
    let lookupCount = 0;
    await removeWithLookups(() => (lookupCount++, store.reclaimSpace(mebibyte)));
    await untilSettledAt(1);
    expect(lookupCount).toBe(1);
  });
});

test('a low disk reclaims less than is otherwise worth a compaction', async () => {
  const keys = keysOf(16);
  await fill(keys);
  await remove(keys.slice(4));
  expect(await settledMiB()).toBe(4);
  store.reclaimSpace(10 * mebibyte);
  await untilSettledAt(1);
});

test('a low disk reclaims what was deleted before a restart, unless that could fill it', async () => {
  const keys = [...keysOf(8), ...keysOf(8).map((key) => `L/${key}`)];
  await fill(keys);
  await remove(keys);
  await restart();
  store.reclaimSpace(mebibyte);
  expect(await settledMiB()).toBe(4);
  store.reclaimSpace(100 * mebibyte);
  await untilSettledAt(0);
});

test('keys with a long common prefix are compacted in slices', async () => {
  await fill(Array.from({ length: 200 }, (_, at) => `L/${'a'.repeat(150)}${String.fromCharCode(at)}`));
  const { main } = (store as unknown as { databases: { main: Database } }).databases;
  const compactRange = vi.spyOn(main, 'compactRange');
  store.reclaimSpace(100 * mebibyte);
  expect(await settledMiB()).toBe(50);
  const slices = compactRange.mock.calls;
  const sliceBytes = await Promise.all(slices.map(([start, end]) => main.approximateSize(start, end)));
  expect(Math.max(...sliceBytes)).toBeGreaterThan(4 * mebibyte);
  expect(Math.max(...sliceBytes)).toBeLessThan(17 * mebibyte);
  expect(Math.max(...slices.map(([, end]) => end.length))).toBeLessThan(160);
});

test('the search for a slice boundary ends soon if the range shrinks meanwhile', async () => {
  const { history } = (store as unknown as { databases: { history: Database } }).databases;
  const approximateSize = vi.spyOn(history, 'approximateSize').mockResolvedValueOnce(100 * mebibyte);
  store.reclaimSpace(100 * mebibyte);
  await store.reclaimer.waitForIdle();
  expect(approximateSize.mock.calls.length).toBeGreaterThan(1);
  expect(approximateSize.mock.calls.length).toBeLessThan(100);
});

test("the wrappers of a node's store report that it delays deletions", async ({ onTestFinished }) => {
  const manager = new LevelStoreManager(join(directory, '..'));
  const wrapped = await new Promise<ClosableStore | undefined>((resolve) => {
    guardStores(manager, (run) => run()).open('db-1', (_, opened) => resolve(opened));
  });
  const before = wrapped?.delaysDeletions?.();
  const delaysDeletions = vi.spyOn(LevelStore.prototype, 'delaysDeletions').mockReturnValue(true);
  onTestFinished(() => delaysDeletions.mockRestore());
  const after = wrapped?.delaysDeletions?.();
  await manager.closeAll();
  expect([before, after]).toEqual([false, true]);
});
