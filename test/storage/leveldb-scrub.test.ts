// The scrub of an open store finds corruption, and is not misled by compactions.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { writeChecksum } from '../../src/kv/records/checksum.js';
import type { StoreOperation } from '../../src/kv/store.js';
import { verifyData, type ScrubTarget } from '../../src/server/scrub/verify.js';
import { scrubStore } from '../../src/storage/leveldb/scrub.js';
import { openLevelStore, type LevelStore } from '../../src/storage/leveldb/store.js';

let root: string;
let directory: string;
let store: LevelStore;

const close = (): Promise<unknown> => new Promise((resolve) => store.close(resolve));
const valueOf = (key: string): Buffer => writeChecksum(Buffer.from(`value of ${key}....`));
const put = (key: string): StoreOperation => ({ type: 'put', key, value: valueOf(key) });

async function write(operations: StoreOperation[]): Promise<void> {
  expect(await new Promise((resolve) => store.writeBatch(operations, resolve, true))).toBeUndefined();
}

/** Writes one table into each database that the keys belong to. */
async function writeTable(...keys: string[]): Promise<void> {
  await write(keys.map(put));
  await close();
  store = await openLevelStore(directory);
}

/** Merges the tables of both databases into new files. */
async function compact(): Promise<void> {
  store.reclaimSpace(Infinity);
  await store.reclaimer.waitForIdle();
}

function filesIn(parent: string, pattern: RegExp): string[] {
  return readdirSync(parent).flatMap((name) => (pattern.test(name) ? [join(parent, name)] : []));
}

/** Flips a bit of the value of `key`, in whichever file of `parent` holds it. */
function corrupt(parent: string, key: string): void {
  const path = filesIn(parent, /\.(ldb|log)$/).find((file) => readFileSync(file).includes(valueOf(key))) ?? '';
  const bytes = readFileSync(path);
  bytes.write('w', bytes.indexOf(valueOf(key)));
  writeFileSync(path, bytes, { flag: 'r+' });
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-scrub-'));
  directory = join(root, 'db');
  store = await openLevelStore(directory);
});

afterEach(async () => {
  await close();
  rmSync(root, { recursive: true, force: true });
});

test.each([
  ['a table', 'L/a', '.', /^its file \d+\.ldb is damaged/],
  ['a table of history', 'V/a', 'history', /^in history, its file \d+\.ldb is damaged/],
  ['the log of LevelDB', 'L/b', '.', /^its file \d+\.log is damaged/],
])('a scrub finds a flipped bit in %s', async (_name, key, database, problem) => {
  await writeTable('L/a', 'V/a');
  await write([put('L/b')]);
  await write([put('L/c')]);
  expect(await scrubStore(directory, {})).toBeUndefined();
  corrupt(join(directory, database), key);
  expect(await scrubStore(directory, {})).toMatch(problem);
});

test('a table that is missing although the manifest lists it is corruption', async () => {
  await writeTable('L/a');
  rmSync(filesIn(directory, /\.ldb$/)[0] ?? '');
  expect(await scrubStore(directory, {})).toMatch(/\.ldb is missing/);
});

test('tables that a compaction deletes during a scrub are not corruption, and their data is verified', async () => {
  for (const key of ['L/a', 'L/b', 'L/c']) await writeTable('L/0', key, 'L/z');
  const before = filesIn(directory, /\.ldb$/);
  const seen = new Set<string>();
  let compacted: Promise<void> | undefined;
  const problem = await scrubStore(directory, {
    throttle: () => (compacted ??= compact()),
    findRecordProblem: (key) => void seen.add(key),
  });
  expect(before).toHaveLength(3);
  expect(filesIn(directory, /\.ldb$/).filter((file) => before.includes(file))).toEqual([]);
  expect(problem).toBeUndefined();
  expect([...seen].sort()).toEqual(['L/0', 'L/a', 'L/b', 'L/c', 'L/z']);
});

const untimed = { begin: () => () => undefined };

test('the reads of a scrub are timed, and its pauses are not', async () => {
  await writeTable('L/a');
  const events: string[] = [];
  const begin = (action: string, target: string) => {
    events.push(`${action} ${target}`);
    return () => void events.push('end');
  };
  const log = { raft: { baseIndex: 0, lastIndex: 0 }, wal: { readEntries: () => undefined } };
  await verifyData({ dataDirectory: root, storeName: 'db', ...log, storageCalls: { begin } }, () => {
    events.push('pause');
    return Promise.resolve();
  });
  expect(events.join()).toMatch(/^(read of the store db by a scrub,end,pause,)+read of the store db by a scrub,end$/);
});

test('a corrupt record is found after a compaction gave its block a fresh checksum', async () => {
  const raft = { baseIndex: 0, lastIndex: 0 };
  const target: ScrubTarget = {
    dataDirectory: root,
    storeName: 'db',
    raft,
    wal: { readEntries: () => undefined },
    storageCalls: untimed,
  };
  await write([{ type: 'delete', key: 'L/deleted' }]);
  await writeTable('L/a');
  expect(await verifyData(target, () => Promise.resolve())).toBeUndefined();
  corrupt(directory, 'L/a');
  await compact();
  expect(await scrubStore(directory, {})).toBeUndefined();
  expect(await verifyData(target, () => Promise.resolve())).toMatchObject({
    code: 'CORRUPT',
    message: expect.stringContaining('"L/a"') as string,
    details: { store: 'db' },
  });
});

test('the log is read to its end although it is cut during the scrub', async () => {
  const raft = { baseIndex: 0, lastIndex: 6 };
  const read: number[] = [];
  const wal: ScrubTarget['wal'] = {
    readEntries: ({ firstIndex }, done) => {
      if (firstIndex === 2) raft.baseIndex = 4;
      if (firstIndex <= raft.baseIndex) return done(undefined, []);
      read.push(firstIndex);
      done(undefined, [{ index: firstIndex, term: 1, kind: 'command', payload: new Uint8Array(1) }]);
    },
  };
  expect(
    await verifyData({ dataDirectory: root, storeName: 'db', raft, wal, storageCalls: untimed }, () =>
      Promise.resolve(),
    ),
  ).toBeUndefined();
  expect(read).toEqual([1, 5, 6]);
});
