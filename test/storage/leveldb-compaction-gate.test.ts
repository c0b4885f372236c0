// Batches and requested compactions wait for each other, because LevelDB crashes if a batch fails during one.
// Deletions of history also wait for a whole pass of compactions.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { mebibyte } from '../../src/base/settings.js';
import { versionKey } from '../../src/kv/records/schema.js';
import type { StoreOperation } from '../../src/kv/store.js';
import type { Database } from '../../src/storage/leveldb/database.js';
import { openLevelStore, type LevelStore } from '../../src/storage/leveldb/store.js';
import { close, write } from './ordered-store.contract.js';

interface Internals {
  readonly databases: Record<'main' | 'history', Database>;
  readonly batches: Record<string, { uncheckedBatch: { _write(options: unknown): Promise<void> } }>;
  readonly reclaimer: { readonly isPassRunning: boolean };
}

const plentyOfFreeBytes = 1024 * mebibyte;
let directory: string;
let store: LevelStore;
/** `w` and `W` are the start and end of a write into LevelDB, `c` and `C` those of a compaction. */
let calls: string;
/** Runs within each compaction. */
let duringCompaction: () => Promise<void>;

beforeEach(async () => {
  // Compactions take no time, and so cause no pause, unless a test advances the clock.
  vi.useFakeTimers({ toFake: ['performance', 'setTimeout'] });
  directory = mkdtempSync(join(tmpdir(), 'kvorum-compaction-gate-'));
  store = await openLevelStore(directory);
  calls = '';
  duringCompaction = () => Promise.resolve();
  const { databases, batches } = store as unknown as Internals;
  for (const { uncheckedBatch } of Object.values(batches)) {
    const original = uncheckedBatch._write.bind(uncheckedBatch);
    uncheckedBatch._write = (options) => record('w', () => original(options));
  }
  for (const database of [databases.main, databases.history]) {
    const original = database.compactRange.bind(database);
    const compactRange = (start: Buffer, end: Buffer): Promise<void> =>
      record('c', () => duringCompaction().then(() => original(start, end)));
    // An immediate size puts the next compaction in the queue before another write can finish.
    Object.assign(database, { compactRange, approximateSize: () => Promise.resolve(0) });
  }
});

afterEach(async () => {
  vi.useRealTimers();
  await close(store);
  rmSync(directory, { recursive: true, force: true });
});

async function record(letter: string, call: () => Promise<void>): Promise<void> {
  calls += letter;
  try {
    await call();
  } finally {
    calls += letter.toUpperCase();
  }
}

const put = (key: string, bytes = 1): StoreOperation => ({ type: 'put', key, value: Buffer.alloc(bytes) });

const reclaimUrgently = (): void => store.reclaimSpace(plentyOfFreeBytes);

/** Reports enough deleted history to start an ordinary compaction. */
function reclaimGarbage(): void {
  store.reclaimer.recordDeletion(versionKey(1, 0), 8 * mebibyte);
  store.reclaimer.onDeletionsWritten();
}

/** The first compaction that `reclaim` starts runs until the returned function is called. */
async function holdCompaction(reclaim = reclaimUrgently): Promise<() => void> {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  await new Promise<void>((started) => {
    duringCompaction = () => (started(), released);
    reclaim();
  });
  return release;
}

/** Waits for the end of the first pass, which finds no tables to merge. Polls without timers, because they are fake. */
async function passEnded(): Promise<void> {
  do await new Promise((resolve) => setImmediate(resolve));
  while (!calls.startsWith('cC') || (store as unknown as Internals).reclaimer.isPassRunning);
}

test('batches and compactions of both databases alternate', async () => {
  reclaimUrgently();
  for (let revision = 1; revision <= 6; revision++) {
    const deletions: StoreOperation[] = [{ type: 'delete', key: versionKey(revision, 0) }];
    await write(store, [put('L/key'), put(versionKey(revision + 1, 0)), ...deletions]);
  }
  await store.reclaimer.waitForIdle();
  // Each database is flushed and then compacted.
  expect(calls).toBe('cCwWwWwW'.repeat(4) + 'wWwWwW'.repeat(2));
});

test.each([
  [300, 300],
  [60_000, 3_000],
])('after a compaction has delayed a batch by %i ms, batches get %i ms', async (delayMs, pauseMs) => {
  const release = await holdCompaction();
  const written = write(store, [put('L/1')]);
  vi.advanceTimersByTime(delayMs);
  release();
  await written;
  await write(store, [put('L/2')]);
  await vi.advanceTimersByTimeAsync(pauseMs - 1);
  await write(store, [put('L/3')]);
  expect(calls).toBe('cCwWwWwW');
  vi.advanceTimersByTime(1);
  await store.reclaimer.waitForIdle();
  expect(calls).toBe('cCwWwWwWcCcCcC');
});

test('compactions do not pause while no batch waits', async () => {
  duringCompaction = () => Promise.resolve(void vi.advanceTimersByTime(300));
  reclaimUrgently();
  await store.reclaimer.waitForIdle();
  expect(calls).toBe('cC'.repeat(4));
});

test('reads continue while a batch waits for a compaction', async () => {
  await write(store, [put('L/old')]);
  const release = await holdCompaction();
  const written = write(store, [put('L/new')]);
  const read = (): Promise<unknown> =>
    new Promise((resolve) => store.fetchMany(['L/old', 'L/new'], (_, values) => resolve(values)));
  expect(await read()).toEqual([Buffer.alloc(1), undefined]);
  release();
  await written;
  expect(await read()).toEqual([Buffer.alloc(1), Buffer.alloc(1)]);
});

test('deletions are delayed during a pass, and the next pass waits for 1.5 times as long', async () => {
  const release = await holdCompaction(reclaimGarbage);
  expect(store.delaysDeletions()).toBe(true);
  vi.advanceTimersByTime(5_000);
  release();
  await passEnded();
  const secondPass = holdCompaction(reclaimGarbage);
  await vi.advanceTimersByTimeAsync(7_499);
  expect([calls, store.delaysDeletions()]).toEqual(['cC', false]);
  await vi.advanceTimersByTimeAsync(1);
  expect(store.delaysDeletions()).toBe(true);
  (await secondPass)();
});

test.each(['during', 'after'])('a disk that becomes low %s a pass is reclaimed without a pause', async (when) => {
  const release = await holdCompaction(reclaimGarbage);
  vi.advanceTimersByTime(5_000);
  if (when === 'during') reclaimUrgently();
  expect(store.delaysDeletions()).toBe(when === 'after');
  release();
  await passEnded();
  if (when === 'after') reclaimUrgently();
  await vi.advanceTimersByTimeAsync(0);
  expect(calls).toMatch(/^cCc/);
  await store.reclaimer.waitForIdle();
  expect(calls).toBe('cC'.repeat(5));
});

test('deletions are not delayed while the disk is low', async () => {
  store.reclaimer.recordDeletion(versionKey(1, 0), 1);
  store.reclaimer.onDeletionsWritten();
  const release = await holdCompaction();
  expect(store.delaysDeletions()).toBe(false);
  release();
});

test('deletions resume after a failed pass', async () => {
  duringCompaction = () => Promise.reject(new Error('IO error'));
  reclaimGarbage();
  await store.reclaimer.waitForIdle();
  expect([calls, store.delaysDeletions()]).toEqual(['cC', false]);
});

test('a batch continues after a failed compaction', async () => {
  duringCompaction = () => Promise.reject(new Error('IO error'));
  reclaimUrgently();
  await write(store, [put('L/key')]);
  expect(calls).toBe('cCwW');
});

test('a compaction continues after a failed batch', async () => {
  const { batches } = store as unknown as Internals;
  Object.assign(batches.main?.uncheckedBatch ?? {}, { _write: () => Promise.reject(new Error('IO error')) });
  const written = write(store, [put('L/key')]);
  reclaimUrgently();
  await expect(written).rejects.toMatchObject({ code: 'DISK' });
  await store.reclaimer.waitForIdle();
  expect(calls).toBe('cC'.repeat(4));
});

test('closing the store fails a batch that waits for a compaction', async () => {
  const release = await holdCompaction();
  const failure = write(store, [put('L/key')]).catch((error: unknown) => error);
  const closed = close(store);
  release();
  expect(await failure).toMatchObject({ code: 'DISK', message: expect.stringContaining('it is closed') as unknown });
  await closed;
  store = await openLevelStore(directory);
  expect(store.getSync('L/key')).toBeUndefined();
});
