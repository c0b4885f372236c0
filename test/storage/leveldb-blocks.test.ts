// Every block and record that LevelDB trusts is verified before a store opens.

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { findStoreCorruption } from '../../src/storage/leveldb/check.js';
import { openLevelStore } from '../../src/storage/leveldb/store.js';
import { checkBlocks } from '../../src/storage/leveldb/tables.js';

let root: string;
let directory: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-blocks-'));
  directory = join(root, 'db');
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Opens the store, which moves its logs into tables, and writes one batch for each key. */
async function write(keys: readonly string[], valueBytes = 4): Promise<void> {
  const store = await openLevelStore(directory);
  for (const key of keys) {
    const put = { type: 'put', key, value: Buffer.alloc(valueBytes, 1) } as const;
    expect(await new Promise((resolve) => store.writeBatch([put], resolve, true))).toBeUndefined();
  }
  await new Promise((resolve) => store.close(resolve));
}

function fileIn(parent: string, pattern: RegExp): string {
  return join(parent, readdirSync(parent).find((name) => pattern.test(name)) ?? 'none');
}

/** The offsets below `end` at which `check` does not notice a flipped bit. */
async function unnoticed(path: string, check: () => Promise<unknown>, end?: number): Promise<number[]> {
  const intact = readFileSync(path);
  expect(await check()).toBeUndefined();
  const offsets: number[] = [];
  for (let offset = 0; offset < (end ?? intact.length); offset++) {
    const flipped = Buffer.from(intact);
    flipped.writeUInt8(intact.readUInt8(offset) ^ (1 << (offset % 8)), offset);
    writeFileSync(path, flipped, { flag: 'r+' });
    if ((await check()) === undefined) offsets.push(offset);
  }
  return offsets;
}

test('a flipped bit is found anywhere in a table but in the padding of its footer', async () => {
  await write(['L/a', 'L/b']);
  await write([]);
  const table = fileIn(directory, /\.ldb$/);
  const intact = readFileSync(table);
  expect(intact.includes('filter.leveldb.BuiltinBloomFilter2')).toBe(true);
  const isPadding = (offset: number): boolean => offset >= intact.length - 44 && intact[offset] === 0;
  const offsets = await unnoticed(table, () => checkBlocks(table, intact.length));
  expect(offsets.filter((offset) => !isPadding(offset))).toEqual([]);
});

test('history beyond the limit of a start has its filter verified, and its data left to the scrub', async () => {
  await write(['V/a', 'V/b', 'V/c'], 5_000);
  await write([]);
  const history = join(directory, 'history');
  const table = fileIn(history, /\.ldb$/);
  const intact = readFileSync(table);
  const flip = (offset: number): void =>
    writeFileSync(table, Buffer.from(intact).fill(intact.readUInt8(offset) ^ 1, offset, offset + 1));
  flip(intact.indexOf('V/b') + 2);
  await expect(openLevelStore(directory)).rejects.toMatchObject({ code: 'CORRUPT' });
  expect(await findStoreCorruption(history, intact.length - 1)).toBeUndefined();
  // The filter block ends just before the metaindex.
  flip(intact.indexOf('filter.leveldb') - 12);
  expect(await findStoreCorruption(history, 0)).toMatch(/does not match its checksum/);
});

test('a flipped bit in a batch is found when a later batch is in the same block of the log', async () => {
  await write(['L/a', 'L/b']);
  const log = fileIn(directory, /\.log$/);
  expect(await unnoticed(log, () => findStoreCorruption(directory), statSync(log).size / 2)).toEqual([]);
});

test('a flipped length in the last record of the manifest is not taken for a torn write', async () => {
  await write(['L/a']);
  await write([]);
  const manifest = fileIn(directory, /^MANIFEST/);
  const bytes = readFileSync(manifest);
  const last = 7 + bytes.readUInt16LE(4);
  expect(last + 7 + bytes.readUInt16LE(last + 4)).toBe(bytes.length);
  writeFileSync(manifest, Buffer.from(bytes).fill(1, last + 5, last + 6));
  expect(await findStoreCorruption(directory)).toMatch(`is damaged at offset ${last}`);
  writeFileSync(manifest, Buffer.concat([bytes, bytes.subarray(last, -3)]));
  expect(await findStoreCorruption(directory)).toBeUndefined();
});
