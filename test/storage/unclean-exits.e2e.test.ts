// The verification of all tables after repeated unclean exits. A copy of an open store stands for a crash.

import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { versionKey } from '../../src/kv/records/schema.js';
import type { ClosableStore } from '../../src/kv/store.js';
import { verifyData, type ScrubTarget } from '../../src/server/scrub/verify.js';
import { LevelStoreManager } from '../../src/storage/leveldb/stores.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';

// Every history table counts as too old for the usual check.
vi.mock('../../src/storage/leveldb/check.js', async (original) => ({
  ...(await original<object>()),
  historyCheckBytesMax: 0,
}));

let dataDirectory: string;
beforeEach(() => void (dataDirectory = temporaryDirectory()));
afterEach(cleanUpAll);

/** Opens and ends the store once. Returns whether the start verified all tables. */
async function run(end: 'stop' | 'crash', use?: (store: ClosableStore) => Promise<unknown>): Promise<boolean> {
  let hasVerified = false;
  const stores = new LevelStoreManager(dataDirectory, { onFullVerification: () => (hasVerified = true) });
  const store = await new Promise<ClosableStore>((resolve, reject) =>
    stores.open('db', (error, opened) => (opened ? resolve(opened) : reject(error as Error))),
  );
  await use?.(store);
  if (end === 'crash') cpSync(dataDirectory, (dataDirectory = temporaryDirectory()), { recursive: true });
  await stores.closeAll();
  return hasVerified;
}

test('a clean stop, a verification and a scrub each reset the count', async () => {
  const scrub = () => {
    const rest = { raft: { baseIndex: 0, lastIndex: 0 }, storageCalls: { begin: () => () => undefined } };
    return verifyData({ dataDirectory, storeName: 'db', ...rest } as unknown as ScrubTarget, () => Promise.resolve());
  };
  expect([await run('crash'), await run('stop'), await run('crash'), await run('crash')]).not.toContain(true);
  expect(await run('crash')).toBe(true);
  expect([await run('crash', scrub), await run('crash')]).not.toContain(true);
  expect(await run('stop')).toBe(true);
});

test('a zeroed page in an old table is found after the second unclean exit, and at every later start', async () => {
  const puts = Array.from(
    { length: 200 },
    (_, at) => ({ type: 'put', key: versionKey(at + 1, 0), value: Buffer.alloc(1_000, 'v') }) as const,
  );
  await run('stop', (store) => promisify((done: (error: Error | undefined) => void) => store.writeBatch(puts, done))());
  await run('stop');
  const history = join(dataDirectory, 'db/history');
  const table = join(history, readdirSync(history).find((name) => name.endsWith('.ldb')) ?? '');
  writeFileSync(table, readFileSync(table).fill(0, 81_920, 86_016));
  await run('crash');
  await run('crash');
  await expect(run('stop')).rejects.toMatchObject({ code: 'CORRUPT', details: { store: 'db' } });
  await expect(run('stop')).rejects.toMatchObject({ code: 'CORRUPT' });
});
