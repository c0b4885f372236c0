// A data directory is locked by its real path, and a new one's directory entry is durable.

import { mkdirSync, mkdtempSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { syncAncestors } from '../../src/storage/data-dir/ancestors.js';
import { lockDataDirectory } from '../../src/storage/data-dir/lock.js';

let root: string;
let directory: string;

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'kvorum-directory-')));
  directory = join(root, 'volume', 'data');
  mkdirSync(directory, { recursive: true });
  mkdirSync(join(root, 'links'));
  symlinkSync(directory, join(root, 'links', 'data'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const inUse = { code: 'IDENTITY', message: expect.stringContaining('in use by this process') as string };

test('a locked directory is refused under every spelling of its path', async () => {
  const lock = await lockDataDirectory(directory);
  const spellings = [relative('.', directory), join(root, 'links', 'data'), `${directory}/`];
  for (const path of spellings) await expect(lockDataDirectory(path)).rejects.toMatchObject(inUse);
  // Another real path to the same files, as a bind mount would be.
  renameSync(join(root, 'volume'), join(root, 'moved'));
  await expect(lockDataDirectory(join(root, 'moved', 'data'))).rejects.toMatchObject(inUse);
  renameSync(join(root, 'moved'), join(root, 'volume'));
  await lock.release();
  for (const path of spellings) await (await lockDataDirectory(path)).release();
});

test('of two simultaneous locks one succeeds', async () => {
  const results = await Promise.allSettled(
    [directory, join(root, 'links', 'data')].map((path) => lockDataDirectory(path)),
  );
  for (const result of results) if (result.status === 'fulfilled') await result.value.release();
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
});

test('every directory above a data directory is synced, also above a link to it', () => {
  const synced: string[] = [];
  syncAncestors(join(root, 'links', 'data'), (path) => void synced.push(path));
  expect(synced).toEqual(expect.arrayContaining([join(root, 'volume'), join(root, 'links'), root, dirname(root)]));
});

test('an unreadable parent does not stop a start, and a failing disk does', () => {
  const failWith = (code: string) => (): void =>
    syncAncestors(directory, () => {
      throw Object.assign(new Error(code), { code });
    });
  expect(failWith('EACCES')).not.toThrow();
  expect(failWith('EIO')).toThrow(`cannot sync ${join(root, 'volume')}`);
});
