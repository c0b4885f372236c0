// A store outlives a compaction that failed for lack of descriptors. The failure is simulated here, and real in
// test/integration/system-calls/sweep.test.ts.

import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { StoreOperation } from '../../src/kv/store.js';
import type { Database } from '../../src/storage/leveldb/database.js';
import { openLevelStore } from '../../src/storage/leveldb/store.js';
import { close, write } from './ordered-store.contract.js';

interface Internals {
  readonly databases: Record<string, Database>;
  readonly batches: Record<string, { uncheckedBatch: { _write(): Promise<void> } }>;
}

const put = (...keys: string[]): StoreOperation[] => keys.map((key) => ({ type: 'put', key, value: Buffer.from(key) }));

test.concurrent.each(['main', 'history'])('a %s database that rejects writes is reopened', async (name) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-reopen-'));
  await openLevelStore(directory).then((first) => write(first, put('L/table', 'V/1')).then(() => close(first)));
  let store = await openLevelStore(directory);
  const missing = (keys: string[]): string[] => keys.filter((key) => store.getSync(key) === undefined);
  try {
    await write(store, put('L/log', 'V/2'));
    const { databases, batches } = store as unknown as Internals;
    const database = databases[name] as Database;
    const error = new Error(`IO error: ${database.location}/000009.ldb: Too many open files`);
    Object.assign(batches[name]?.uncheckedBatch ?? {}, {
      _write: () => Promise.reject(Object.assign(error, { code: 'LEVEL_IO_ERROR' })),
    });
    let isWritten = false;
    const written = write(store, put('L/new', 'V/3')).finally(() => (isWritten = true));
    const closing = new Promise((resolve) => database.once('closing', () => resolve('closing')));
    expect(await Promise.race([written, closing])).toBe('closing');
    const fetched = new Promise((resolve) => store.fetchMany(['L/log', 'V/2'], (...result) => resolve(result)));
    for (; !isWritten; await nextTick()) expect(missing(['L/table', 'L/log', 'V/1', 'V/2'])).toEqual([]);
    await written;
    expect(await fetched).toEqual([undefined, [Buffer.from('L/log'), Buffer.from('V/2')]]);
    expect(existsSync(join(database.location, 'standby'))).toBe(false);
    await close(store);
    store = await openLevelStore(directory);
    expect(store.needsRebuild).toBe(false);
    expect(missing(['L/table', 'L/log', 'L/new', 'V/1', 'V/2', 'V/3'])).toEqual([]);
  } finally {
    await close(store);
    rmSync(directory, { recursive: true, force: true });
  }
});
