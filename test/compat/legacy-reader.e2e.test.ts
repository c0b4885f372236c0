// The reader of format 1 data directories: which logged commands it executes, and what it refuses.

import { mkdtempSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { pack } from 'msgpackr';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { SavedVersion } from '../../src/kv/backup/types.js';
import { LegacyState } from '../../src/legacy/state.js';
import type { LogEntry } from '../../src/raft/types.js';
import { openOfflineBackup } from '../../src/server/backup/offline.js';
import { fingerprint, unpackFixture } from './fixtures.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const put = (key: string): unknown[] => [1, Buffer.from(key), Buffer.from('value'), null];
const deleteRange = (start: string): unknown[] => [3, Buffer.from(start), null];
const closeSession = [4];
const expireSessions = [2];

/** A command of a session that was created at cluster time 0. */
function by(session: string, sequence: number, operation: unknown[], acknowledged = 0): unknown[] {
  return [1, Buffer.from(session.padEnd(16)), 0, sequence, acknowledged, ...operation];
}

/** The versions that these batches write to an empty store. */
async function replay(batches: readonly (readonly [atMs: number, ...unknown[][]])[]): Promise<SavedVersion[]> {
  const entries = batches.map(([atMs, ...commands], at): LogEntry => {
    const header = Buffer.alloc(21, 0);
    header[0] = 1;
    header.writeDoubleLE(atMs, 1);
    header.writeUInt32LE(commands.length, 17);
    const framed = commands.map((command) => {
      const bytes = Buffer.concat([Buffer.alloc(4), pack(command)]);
      bytes.writeUInt32LE(bytes.length - 4);
      return bytes;
    });
    return { index: at + 1, term: 1, kind: 'command', payload: Buffer.concat([header, ...framed]) };
  });
  const copyPath = join(directory, 'db');
  const empty = new Level(copyPath);
  await empty.open();
  await empty.close();
  const state = await LegacyState.open({ originalStorePath: copyPath, copyPath, scratchPath: join(directory, 'keys') });
  const versions: SavedVersion[] = [];
  try {
    await state.replay({ lastIndex: entries.length, entriesFrom: (index) => entries.slice(index - 1) });
    for await (const part of state.readBackupParts(false))
      if (part.kind === 'versions') versions.push(...part.versions);
  } finally {
    await state.close();
  }
  return versions;
}

test('retries and commands of ended sessions in the log write nothing', async () => {
  const versions = await replay([
    [0, by('a', 1, put('first')), by('a', 1, put('retry')), by('a', 3, put('third'))],
    [1, by('a', 2, put('second'), 1), by('a', 1, put('acknowledged')), by('a', 5_000, put('too far ahead'))],
    [2, by('b', 2, put('never opened')), by('c', 1, closeSession), by('c', 1, put('closed'))],
    [60_000, expireSessions, by('a', 4, put('refreshed')), by('d', 1, put('too old to open'))],
    [120_000, expireSessions, by('a', 5, put('expired'))],
  ]);
  expect(versions.map(({ key, revision }) => `${revision} ${key}`)).toEqual([
    '1 first',
    '2 third',
    '3 second',
    '4 refreshed',
  ]);
});

test('a range delete takes 10,000 keys, and has no effect above that', async () => {
  const puts = Array.from({ length: 10_001 }, (_, i) => by('a', i + 1, put(`k${10_000 + i}`), i));
  const versions = await replay([
    [0, ...puts],
    [0, by('b', 1, deleteRange('k')), by('b', 2, deleteRange('k10001'))],
  ]);
  const deletions = versions.filter(({ deleted }) => deleted);
  expect(deletions).toHaveLength(10_000);
  expect([deletions[0], deletions.at(-1)]).toMatchObject([
    { key: 'k10001', revision: 10_002, sub: 0 },
    { key: 'k20000', revision: 10_002, sub: 9_999 },
  ]);
});

const damages = {
  truncated: (path: string): void => truncateSync(path, statSync(path).size >> 1),
  missing: (path: string): void => rmSync(path, { recursive: true }),
  flipped: (path: string): void => {
    const bytes = readFileSync(path);
    const at = Math.min(5_000, bytes.length >> 1);
    bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    writeFileSync(path, bytes);
  },
};

test.each([
  ['n1/identity.json', 'truncated', 'identity.json'],
  ['n1/identity.json', 'missing', 'identity.json'],
  ['n1/cluster.json', 'flipped', 'cluster.json'],
  ['n1/cluster.json', 'missing', 'cluster.json'],
  ['n3/current.json', 'missing', 'current.json'],
  ['n1/db', 'missing', 'db is missing'],
  ['n1/db/000003.log', 'truncated', '000003.log'],
  ['n1/db/000003.log', 'flipped', '000003.log'],
  ['n1/db/CURRENT', 'missing', 'CURRENT'],
  ['n3/db-2/000005.ldb', 'truncated', '000005.ldb'],
  ['n3/db-2/000005.ldb', 'flipped', '000005.ldb'],
  ['n2/wal/0000000005.wal', 'truncated', '0000000005.wal'],
  ['n2/wal/0000000005.wal', 'flipped', '0000000005.wal'],
  ['n2/wal/0000000005.wal', 'missing', '.wal'],
  ['n2/wal', 'missing', 'wal'],
] as const)('a directory with %s %s is refused and left unchanged', async (file, corruption, named) => {
  unpackFixture('data-format-1', directory);
  damages[corruption](join(directory, file));
  const before = fingerprint(directory).slice(1);
  const dataDirectory = join(directory, file.slice(0, 2));
  const options = { dataDirectory, scratchDirectory: join(directory, 'scratch'), currentOnly: false };
  await expect(openOfflineBackup(options)).rejects.toMatchObject({
    code: 'CORRUPT',
    message: expect.stringContaining(named) as string,
  });
  expect(fingerprint(directory).slice(1)).toEqual(before);
});

test.each([
  ['the last one', 'history ends at revision 1037'],
  ['one in between', 'history lacks a record before'],
])('a store that lacks a history record is refused: %s', async (which, message) => {
  unpackFixture('data-format-1', directory);
  const copyPath = join(directory, 'n1/db');
  const store = new Level<Buffer, Buffer>(copyPath, { keyEncoding: 'buffer' });
  const keys = await store.keys({ gt: Buffer.from('V/'), lt: Buffer.from('V0') }).all();
  await store.del(keys.at(which === 'the last one' ? -1 : 500) as Buffer);
  await store.close();
  const opening = LegacyState.open({ originalStorePath: copyPath, copyPath, scratchPath: join(directory, 'keys') });
  await expect(opening).rejects.toThrow(message);
});
