// Reasons to reject a restore before the data directory is changed: the wrong node, directory or file.

import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, expect, test } from 'vitest';
import { resolveStartConfig } from '../../../src/cli/commands/start/config.js';
import { openBackupFile } from '../../../src/server/backup/file.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { startServer } from '../../../src/embedded/index.js';
import { NodeDisk } from '../../../src/storage/disk/node-disk.js';
import { initialCurrentFile, writeCurrentFile } from '../../../src/storage/data-dir/current.js';
import { backupOf, header } from '../../backup/samples.js';

const directory = mkdtempSync(join(tmpdir(), 'kvorum-restore-'));
const members = ['n2', 'n10', 'n3'].map((id, at) => ({ id, address: `127.0.0.1:${7401 + at}` }));
const { signal } = new AbortController();
const whole = backupOf([]);

afterAll(() => rmSync(directory, { recursive: true }));

function fileOf(content: Uint8Array | string): string {
  const path = join(directory, 'given');
  writeFileSync(path, content);
  return path;
}

test('only the smallest id restores, wherever it is listed', async () => {
  const cluster = parseClusterConfig({ members }, 'cluster.json');
  const starts = members.map(({ id: nodeId }) => {
    const own = { nodeId, dataDirectory: join(directory, nodeId), restore: Readable.from([]) };
    return startServer({ ...own, cluster, logLevel: 'silent' }).catch((error: unknown) => error);
  });
  const refused = { code: 'CONFIG', message: expect.stringContaining('only node n10') as string };
  // The node that may restore gets as far as reading the backup, which is empty.
  expect(await Promise.all(starts)).toMatchObject([refused, { code: 'CORRUPT' }, refused]);
  expect(members.map(({ id }) => existsSync(join(directory, id)))).toEqual([false, true, false]);
});

test.each(['wal', 'wal-2'])('a directory that has lost its cluster.json keeps its store: %s', async (log) => {
  const dataDirectory = join(directory, `with-${log}`);
  for (const name of [`${log}/0000000001.wal`, 'db/000005.ldb']) {
    mkdirSync(dirname(join(dataDirectory, name)), { recursive: true });
    writeFileSync(join(dataDirectory, name), 'the only copy');
  }
  if (log !== initialCurrentFile.log) writeCurrentFile(new NodeDisk(dataDirectory), { ...initialCurrentFile, log });
  const cluster = parseClusterConfig({ members }, 'cluster.json');
  const own = { nodeId: 'n10', dataDirectory, restore: Readable.from([]) };
  await expect(startServer({ ...own, cluster, logLevel: 'silent' })).rejects.toMatchObject({
    code: 'CONFIG',
    message: expect.stringContaining("holds a member's data") as string,
  });
  expect(existsSync(join(dataDirectory, 'db/000005.ldb'))).toBe(true);
});

test('no flag lets a node bypass the smallest-id rule', async () => {
  const flags = { node: 'a', address: '127.0.0.1:7400', dataDir: join(directory, 'a'), restore: 'any' };
  for (const more of [{}, { cluster: fileOf(JSON.stringify({ members })) }]) {
    const place = await resolveStartConfig({ ...flags, ...more }, signal);
    expect(() => place.readCluster()).toThrow('--restore needs a --cluster file that lists a');
  }
  await expect(resolveStartConfig({ ...flags, join: '127.0.0.1:7401' }, signal)).rejects.toThrow(
    '--restore cannot be used with --join',
  );
});

test.each([
  ['cut off', 'CORRUPT', whole.subarray(0, -1)],
  ['altered', 'CORRUPT', Buffer.from(whole).fill(1, whole.length - 1)],
  ['of a newer format', 'FORMAT', Buffer.from(whole).fill(6, 11, 12)],
  ['of a newer level', 'FORMAT', backupOf([], { ...header, formatLevel: 99 })],
])('a file that is %s is rejected when it is opened', async (_, code, bytes) => {
  const path = fileOf(bytes);
  await expect(openBackupFile(path, signal)).rejects.toMatchObject({
    code,
    message: expect.stringContaining(path) as string,
  });
});

test('a path that is not a file is rejected, and verification can be interrupted', async () => {
  for (const path of [directory, join(directory, 'none')]) {
    await expect(openBackupFile(path, signal)).rejects.toMatchObject({ code: 'CONFIG' });
  }
  await expect(openBackupFile(fileOf(whole), AbortSignal.abort())).rejects.toMatchObject({ code: 'ABORTED' });
});
