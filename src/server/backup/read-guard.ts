// Makes sure that no node writes to a data directory while an offline backup reads it. The guard itself does
// not write to the data directory.

import { mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import { lockForReading, type DirectoryLock } from '../../storage/data-dir/lock.js';

export interface ReadGuard extends DirectoryLock {
  /** Rejects with `IDENTITY` if the directory could not be locked and has changed since the guard was set. */
  verify(): Promise<void>;
}

/**
 * Matches the names of the files that a node writes: its JSON files, stores and logs. Other files are
 * ignored, because a backup may be written to the same directory.
 */
const nodeFilePattern = /^(\w+\.json|db(-\d+)?|wal(-\d+)?)$/;

/** Rejects with `IDENTITY` while a node runs on the directory. */
export async function acquireReadGuard(dataDirectory: string): Promise<ReadGuard> {
  const lock = await tryLock(dataDirectory);
  if (lock !== undefined) return { release: () => lock.release(), verify: () => Promise.resolve() };
  const before = await fingerprintFiles(dataDirectory);
  const verify = async (): Promise<void> => {
    if ((await fingerprintFiles(dataDirectory)) === before) return;
    throw new KvorumError(
      'IDENTITY',
      `the data directory ${dataDirectory} changed while it was read: stop its node first`,
    );
  };
  return { release: () => Promise.resolve(), verify };
}

async function tryLock(dataDirectory: string): Promise<DirectoryLock | undefined> {
  const scratch = await mkdtemp(join(tmpdir(), 'kvorum-lock-')).catch(() => undefined);
  if (scratch === undefined) return undefined;
  try {
    return await lockForReading(dataDirectory, scratch);
  } finally {
    // The lock is held by the open file, so the scratch directory is no longer needed. Removing it now leaves
    // nothing behind if the process is killed.
    await rm(scratch, { recursive: true, force: true }).catch(() => undefined);
  }
}

async function fingerprintFiles(dataDirectory: string): Promise<string> {
  const top = (await readdir(dataDirectory, { withFileTypes: true })).filter(({ name }) => nodeFilePattern.test(name));
  const lines: string[] = [];
  for (const entry of top) {
    const path = join(dataDirectory, entry.name);
    const names = entry.isFile() ? [''] : await readdir(path, { recursive: true }).catch(() => ['']);
    for (const name of names) {
      const stats = await stat(join(path, name)).catch(() => undefined);
      lines.push(`${entry.name}/${name} ${stats?.size} ${stats?.mtimeMs}`);
    }
  }
  return lines.sort().join('\n');
}
