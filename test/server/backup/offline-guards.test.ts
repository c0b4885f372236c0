// What protects a data directory while no node runs on it: the restore marker and the guard of an offline backup.

import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { openBackupToRestore } from '../../../src/server/backup/restore-source.js';
import { acquireReadGuard } from '../../../src/server/backup/read-guard.js';
import { checkNoUnfinishedRestore } from '../../../src/server/backup/restore-marker.js';
import { restoreNode } from '../../../src/server/backup/restore-node.js';
import { systemEntropy } from '../../../src/server/platform.js';
import { NodeDisk } from '../../../src/storage/disk/node-disk.js';
import { lockDataDirectory } from '../../../src/storage/data-dir/lock.js';
import { LevelStoreManager } from '../../../src/storage/leveldb/stores.js';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test('a restore whose input ends early leaves a directory that does not start', async () => {
  const [disk, stores] = [new NodeDisk(directory), new LevelStoreManager(directory)];
  checkNoUnfinishedRestore(disk);
  const node = { nodeId: 'n1', address: '127.0.0.1:1', otherMemberIds: [], entropy: systemEntropy };
  await expect(restoreNode({ ...node, disk, stores, backup: Readable.from([]) })).rejects.toMatchObject({
    code: 'CORRUPT',
  });
  await stores.closeAll();
  expect(() => checkNoUnfinishedRestore(disk)).toThrow('did not finish');
});

test('an interruption while the backup is verified counts as an unfinished restore, but a rejection does not', async () => {
  const [file, data] = [join(directory, 'some.backup'), join(directory, 'data')];
  writeFileSync(file, 'no backup');
  await expect(openBackupToRestore([file], data, new AbortController().signal)).rejects.toMatchObject({
    code: 'CORRUPT',
  });
  expect(existsSync(data)).toBe(false);
  await expect(openBackupToRestore([file], data, AbortSignal.abort())).rejects.toMatchObject({
    code: 'ABORTED',
  });
  expect(() => checkNoUnfinishedRestore(new NodeDisk(data))).toThrow('did not finish');
});

test('an offline backup and a node exclude each other', async () => {
  const lock = await lockDataDirectory(directory);
  await expect(acquireReadGuard(directory)).rejects.toMatchObject({ code: 'IDENTITY' });
  await lock.release();
  const guard = await acquireReadGuard(directory);
  await expect(lockDataDirectory(directory)).rejects.toMatchObject({ code: 'IDENTITY' });
  await guard.release();
  await (await lockDataDirectory(directory)).release();
});

test('a directory that cannot be locked must not change while it is read', async () => {
  writeFileSync(join(directory, 'current.json'), '1');
  const guard = await acquireReadGuard(directory);
  expect(readdirSync(directory)).toEqual(['current.json']);
  writeFileSync(join(directory, 'beside.backup'), '1');
  await guard.verify();
  writeFileSync(join(directory, 'current.json'), '22');
  await expect(guard.verify()).rejects.toThrow('changed while it was read');
});
