// Corruption that LevelDB ignores is detected before it opens a store. No bit flip in its log yields a state
// that never existed, and normal crash leftovers are not reported as corruption.

import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { renameSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { KvorumError } from '../../src/base/errors.js';
import { findStoreCorruption } from '../../src/storage/leveldb/check.js';
import { openLevelStore } from '../../src/storage/leveldb/store.js';

const root = mkdtempSync(join(tmpdir(), 'kvorum-level-'));
const whole = join(root, 'whole');
const groups = 60;
const groupKeys = 20;

/** Writes flushes of 2 to 3 KiB as a node does: each is a synced batch that records its own number. */
async function writeGroups(directory: string, from: number, to: number): Promise<void> {
  const store = await openLevelStore(directory);
  for (let group = from; group < to; group++) {
    const put = (key: string, bytes: number) => ({
      type: 'put' as const,
      key,
      value: Buffer.alloc(bytes, group),
    });
    const puts = Array.from({ length: groupKeys }, (_, index) => [
      put(`L/${group}/${index}`, 100 + (group % 7) * 10),
      put(`V/${group}/${index}`, 100 + (group % 7) * 10),
    ]).flat();
    const last = { type: 'put' as const, key: 'M/applied', value: Buffer.from(String(group)) };
    await new Promise<void>((resolve, reject) => {
      store.writeBatch([...puts, last], (error) => (error === undefined ? resolve() : reject(error)));
    });
  }
  await new Promise((resolve) => store.close(resolve));
}

async function keysIn(directory: string): Promise<{ count: number; group: number }> {
  const level = new Level(directory);
  const count = (await level.keys().all()).length;
  const group = Number((await level.get('M/applied')) ?? -1);
  await level.close();
  return { count, group };
}

/**
 * The last flush that the store records, and whether it holds exactly the flushes through that one, apart
 * from extra history.
 */
async function stateOf(directory: string): Promise<{ group: number; isWhole: boolean }> {
  const { count, group } = await keysIn(directory);
  const versions = await keysIn(join(directory, 'history'));
  const expected = (group + 1) * groupKeys;
  return { group, isWhole: count === (group < 0 ? 0 : expected + 1) && versions.count >= expected };
}

function copyOf(source: string, name: string): string {
  const directory = join(root, name);
  cpSync(source, directory, { recursive: true });
  return directory;
}

function fileIn(directory: string, pattern: RegExp): string {
  const name = readdirSync(directory)
    .filter((file) => pattern.test(file))
    .sort()
    .at(-1);
  if (name === undefined) throw new Error(`no file like ${pattern} in ${directory}`);
  return join(directory, name);
}

function flip(path: string, offset: number, mask = 0x10): void {
  const bytes = readFileSync(path);
  bytes[offset] = (bytes[offset] ?? 0) ^ mask;
  writeFileSync(path, bytes);
}

async function openingError(directory: string): Promise<KvorumError> {
  return openLevelStore(directory).then(
    () => Promise.reject(new Error('the damaged store was opened')),
    (error: unknown) => error as KvorumError,
  );
}

beforeAll(async () => {
  // The first half is in a table: LevelDB puts its log there whenever it opens. The rest is in its log.
  await writeGroups(whole, 0, groups / 2);
  await writeGroups(whole, groups / 2, groups);
});

afterAll(() => rmSync(root, { recursive: true, force: true }));

describe('no corruption is reported', () => {
  test('in an intact or missing store', async () => {
    expect(await findStoreCorruption(whole)).toBeUndefined();
    expect(await findStoreCorruption(join(root, 'nothing'))).toBeUndefined();
    expect(await stateOf(copyOf(whole, 'as-it-is'))).toEqual({ group: groups - 1, isWhole: true });
  });

  test('in a store whose creation was interrupted while it was empty', async () => {
    const directory = copyOf(whole, 'begun');
    for (const file of readdirSync(directory)) {
      if (!/^(LOCK|LOG|history)$/.test(file)) rmSync(join(directory, file));
    }
    writeFileSync(join(directory, 'MANIFEST-000001'), '');
    expect(await findStoreCorruption(directory)).toBeUndefined();
  });

  test('in a store whose last batch is torn, and that batch is ignored', async () => {
    const directory = copyOf(whole, 'torn');
    const log = fileIn(directory, /\.log$/);
    truncateSync(log, readFileSync(log).length - 1_000);
    expect(await findStoreCorruption(directory)).toBeUndefined();
    expect(await stateOf(directory)).toEqual({ group: groups - 2, isWhole: true });
  });
});

describe('opening fails with CORRUPT for', () => {
  test('a flipped bit in the log, unless it only loses the last batch', async () => {
    const log = fileIn(whole, /\.log$/);
    const bytes = readFileSync(log).length;
    let found = 0;
    for (let round = 0; round < 40; round++) {
      const directory = copyOf(whole, `flipped-${round}`);
      flip(fileIn(directory, /\.log$/), Math.floor((bytes * round) / 40), 1 << (round % 8));
      if ((await findStoreCorruption(directory)) === undefined) {
        expect((await stateOf(directory)).isWhole, `round ${round}`).toBe(true);
      } else {
        const error = await openingError(directory);
        expect(error.code).toBe('CORRUPT');
        expect(error.message).toContain('.log');
        found++;
      }
    }
    expect(found).toBeGreaterThan(10);
  });

  test('a flipped bit in a table, unless nothing is read there', async () => {
    const records = async (directory: string): Promise<string> => {
      const level = new Level<string, Buffer>(directory, { valueEncoding: 'buffer' });
      const found = await level.iterator().all();
      await level.close();
      return JSON.stringify(found.map(([key, value]) => [key, value.toString('hex')]));
    };
    const expected = await records(copyOf(whole, 'records'));
    const bytes = readFileSync(fileIn(whole, /\.ldb$/)).length;
    let found = 0;
    for (let round = 0; round < 60; round++) {
      const directory = copyOf(whole, `table-${round}`);
      const offset = Math.floor((bytes * round) / 60);
      flip(fileIn(directory, /\.ldb$/), offset, 1 << (round % 8));
      if ((await findStoreCorruption(directory)) === undefined) {
        expect(await records(directory), `offset ${offset}`).toBe(expected);
      } else {
        expect((await openingError(directory)).code).toBe('CORRUPT');
        found++;
      }
    }
    expect(found).toBeGreaterThan(10);
  });

  test('corruption in any table when there are more than are checked at once', async () => {
    const many = join(root, 'many');
    // Tables of history are never merged.
    for (let group = 0; group < 7; group++) await writeGroups(many, group, group + 1);
    const tables = readdirSync(join(many, 'history')).filter((name) => name.endsWith('.ldb'));
    expect(tables).toHaveLength(6);
    for (const table of tables) {
      const directory = copyOf(many, `many-${table}`);
      truncateSync(join(directory, 'history', table), 100);
      expect((await openingError(directory)).message).toContain(`${table} has 100 bytes`);
    }
  });

  test('history that is missing, or corrupt in its log or tables', async () => {
    const gone = copyOf(whole, 'no-history');
    rmSync(join(gone, 'history'), { recursive: true });
    expect((await openingError(gone)).message).toMatch(/its directory history is missing/);
    const withoutHeader = copyOf(whole, 'beheaded-history');
    const log = fileIn(join(withoutHeader, 'history'), /\.log$/);
    writeFileSync(log, readFileSync(log).subarray(32_768));
    expect((await openingError(withoutHeader)).message).toMatch(/in history, /);
    const short = copyOf(whole, 'short-history');
    rmSync(fileIn(join(short, 'history'), /\.ldb$/));
    expect((await openingError(short)).message).toMatch(/in history, .*\.ldb is missing/);
  });

  test('a log whose beginning is missing', async () => {
    const directory = copyOf(whole, 'beheaded');
    const log = fileIn(directory, /\.log$/);
    writeFileSync(log, readFileSync(log).subarray(32_768));
    expect((await openingError(directory)).code).toBe('CORRUPT');
  });

  test.each([
    ['CURRENT that is gone', /^CURRENT$/, (path: string) => rmSync(path), /CURRENT is missing/],
    ['CURRENT with a flipped bit', /^CURRENT$/, (path: string) => flip(path, 3), /CURRENT does not name/],
    ['MANIFEST that is gone', /^MANIFEST/, (path: string) => rmSync(path), /CURRENT does not name/],
    ['table that is gone', /\.ldb$/, (path: string) => rmSync(path), /\.ldb is missing/],
    ['table that was cut short', /\.ldb$/, (path: string) => truncateSync(path, 5_000), /5000 bytes/],
    [
      'table under another name',
      /\.ldb$/,
      (path: string) => renameSync(path, path.replace(/\d{6}/, '999999')),
      /is missing/,
    ],
  ] as const)('a %s', async (name, pattern, corruption, message) => {
    const directory = copyOf(whole, name.replaceAll(' ', '-'));
    corruption(fileIn(directory, pattern));
    const error = await openingError(directory);
    expect(error.code).toBe('CORRUPT');
    expect(error.message).toMatch(message);
    expect(error.details['store']).toBe(name.replaceAll(' ', '-'));
  });
});
