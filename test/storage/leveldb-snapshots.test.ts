// google/leveldb#320 on real LevelDB: a store never changes a key while a snapshot is open, and it recognizes
// files that software without this rule has opened.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { StoreOperation } from '../../src/kv/store.js';
import { openLevelStore, type LevelStore } from '../../src/storage/leveldb/store.js';
import { close, write } from './ordered-store.contract.js';

type Name = 'main' | 'history';
type Method = (...parameters: unknown[]) => unknown;
type Database = Record<'_iterator' | '_getMany', Method> & {
  compactRange(first: Buffer, last: Buffer): Promise<void>;
};

let directory: string;
let store: LevelStore;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'kvorum-snapshots-'));
  store = await openLevelStore(directory);
});
afterEach(async () => {
  await close(store);
  rmSync(directory, { recursive: true, force: true });
});

const put = (key: string, value: string | Buffer = ''): StoreOperation => ({
  type: 'put',
  key,
  value: Buffer.from(value),
});
const remove = (key: string): StoreOperation => ({ type: 'delete', key });
const prefixOf = (name: Name): string => (name === 'main' ? 'L/' : 'V/');
const databaseOf = (name: Name): Database =>
  (store as unknown as { databases: Record<Name, Database> }).databases[name];

async function reopen(meanwhile: () => unknown = () => undefined): Promise<void> {
  await close(store);
  await meanwhile();
  store = await openLevelStore(directory);
}

function readRange(name: Name): Promise<string[]> {
  const range = { start: prefixOf(name), end: `${prefixOf(name)}~`, limit: 100, reverse: false };
  return new Promise((resolve, reject) => {
    store.fetchRange(range, (error, records) => (error ? reject(error) : resolve(records.map(({ key }) => key))));
  });
}

/** Starts a read that stays inside LevelDB, with its snapshot open, until the returned function is called. */
async function stallRead(name: Name, kind: 'range' | 'many' = 'range'): Promise<() => Promise<unknown>> {
  const database = databaseOf(name);
  const { _iterator: iterator, _getMany: getMany } = database;
  let resume = (): void => undefined;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  const stalled =
    (method: Method, self: unknown): Method =>
    async (...parameters) =>
      (await Promise.all([method.apply(self, parameters), resumed]))[0];
  database._getMany = stalled(getMany, database);
  database._iterator = (...parameters) => {
    const opened = iterator.apply(database, parameters) as { _nextv: Method };
    opened._nextv = stalled(opened._nextv, opened);
    return opened;
  };
  const reading = kind === 'range' ? readRange(name) : new Promise((done) => store.fetchMany([prefixOf(name)], done));
  await nextTick();
  Object.assign(database, { _iterator: iterator, _getMany: getMany });
  return () => (resume(), reading);
}

/** Starts a small batch, and returns whether it has reached LevelDB without waiting. */
async function startBatch(operations: StoreOperation[]): Promise<{ hasStarted: boolean; written: Promise<void> }> {
  type Chained = { _write: Method };
  const { batches } = store as unknown as { batches: Record<string, { uncheckedBatch: Chained }> };
  let hasStarted = false;
  for (const { uncheckedBatch: unchecked } of Object.values(batches)) {
    const original = unchecked._write.bind(unchecked);
    unchecked._write = (...parameters) => ((hasStarted = true), original(...parameters));
  }
  const written = write(store, operations);
  // Deletions of history come after a sync of the directory, which this outlasts on all but a stalled disk.
  for (let syncs = 0; syncs < 5; syncs++) await syncDirectory();
  return { hasStarted, written };
}

/** Lets the thread pool and the disk do as much work as a small batch needs. */
async function syncDirectory(): Promise<void> {
  const file = await open(directory, 'r');
  await file.sync().finally(() => file.close());
}

describe.each(['main', 'history'] as const)('the %s database', (name) => {
  const key = (suffix: string): string => prefixOf(name) + suffix;
  const compact = (suffix: string): Promise<void> =>
    databaseOf(name).compactRange(Buffer.from(key(suffix)), Buffer.from(key(suffix)));
  /** No table has this key, so only the memtable is written out. */
  const flush = (): Promise<void> => compact('~');

  test('returns the newest value after compactions that ran during a slow read', async () => {
    // Two tables on level 2, so that the next ones stay above them.
    for (const suffix of ['a', 'z']) await write(store, [put(key(suffix))]).then(flush);
    const finishRead = await stallRead(name);
    const { hasStarted, written } = await startBatch([put(key('a')), put(key('k'), 'old'), put(key('z'))]);
    if (!hasStarted) await finishRead();
    await written.then(flush);
    // Large enough to end a table. Under a snapshot, "old" is kept and starts the next table of level 1.
    const newest = Buffer.alloc(2_200_000, 'new');
    await write(store, [put(key('a')), put(key('k'), newest)]).then(flush);
    // Merges level 0 into level 1, then moves the first table of level 1 down alone.
    await compact('a');
    await finishRead();
    expect(Buffer.from(store.getSync(key('k')) ?? []).toString('latin1', 0, 3)).toBe('new');
  });

  describe.each(['range', 'many'] as const)('during a %s read', (kind) => {
    test.each([
      ['overwrite', put(key('k'))],
      ['delete', remove(key('k'))],
    ])('does not %s a key', async (_what, operation) => {
      await write(store, [put(key('k'))]);
      const finishRead = await stallRead(name, kind);
      const { hasStarted, written } = await startBatch([operation]);
      await Promise.all([finishRead(), written]);
      expect(hasStarted).toBe(false);
    });
  });

  test('starts a read only after the write that waits before it', async () => {
    await write(store, [put(key('k'))]);
    const finishRead = await stallRead(name);
    const { written } = await startBatch([put(key('k')), put(key('l'))]);
    const [later] = await Promise.all([readRange(name), finishRead(), written]);
    expect(later).toEqual([key('k'), key('l')]);
  });
});

describe('during a read of history', () => {
  test('new history and the main database are written without waiting', async () => {
    await write(store, [put('V/1')]);
    await reopen();
    const finishRead = await stallRead('history');
    await write(store, [put('V/2'), put('L/a')]);
    expect(await finishRead()).toEqual(['V/1']);
  });

  test.each([
    ['wrote', []],
    ['deleted', [remove('V/2'), remove('V/3')]],
  ])('a key that an earlier process %s is not written', async (_what, deletions) => {
    await write(store, [put('V/1'), put('V/2'), put('V/3')]);
    await write(store, deletions);
    await reopen();
    const finishRead = await stallRead('history');
    const { hasStarted, written } = await startBatch([put('V/3')]);
    await Promise.all([finishRead(), written]);
    expect(hasStarted).toBe(false);
  });
});

describe('a store needs a rebuild', () => {
  test('never if only this software has opened it', async () => {
    for (let openings = 0; openings < 3; openings++) {
      expect(store.needsRebuild).toBe(false);
      await write(store, [put('L/a')]);
      await reopen();
    }
  });

  test('for good once an older release has opened it', async () => {
    await reopen(async () => {
      const older = new Level(directory);
      await older.open();
      await older.close();
    });
    expect(store.needsRebuild).toBe(true);
    await reopen();
    expect(store.needsRebuild).toBe(true);
  });

  test('if its marker is missing or torn', async () => {
    await reopen(() => writeFileSync(join(directory, 'GATED'), 'MANIFEST-'));
    expect(store.needsRebuild).toBe(true);
    await reopen(() => rmSync(join(directory, 'GATED')));
    expect(store.needsRebuild).toBe(true);
  });
});
