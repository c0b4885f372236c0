// Copies a store so that it can be opened without changing the original, since LevelDB writes to any database
// it opens. Immutable files are hard-linked.

import { constants, existsSync } from 'node:fs';
import { chmod, copyFile, link, mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { KvorumError } from '../../base/errors.js';

/** LevelDB never modifies its table files, so they can be hard-linked and take no extra space. */
const tableFilePattern = /\.(ldb|sst)$/;
/** Files that the copy does not need and must not share. */
const excludedFiles = new Set(['LOCK', 'LOG', 'LOG.old']);

export async function copyStore(from: string, to: string): Promise<void> {
  if (!existsSync(from)) {
    throw new KvorumError('CORRUPT', `the store ${from} is missing`, { details: { path: from } });
  }
  try {
    await removeDirectory(to);
    await copyDirectory(from, to);
  } catch (cause) {
    const { message, code: errno } = cause as NodeJS.ErrnoException;
    const advice = errno === 'ENOSPC' ? '; write the backup to a disk with space for a copy of the store' : '';
    const details = { path: to, errno };
    throw new KvorumError('DISK', `cannot copy the store: ${message}${advice}`, { details, cause });
  }
}

async function copyDirectory(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true, mode: 0o700 });
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (excludedFiles.has(entry.name)) continue;
    if (entry.isDirectory()) await copyDirectory(source, target);
    else if (!tableFilePattern.test(entry.name) || !(await tryHardLink(source, target))) {
      await copyFile(source, target, constants.COPYFILE_FICLONE);
      // The original may be read-only.
      await chmod(target, 0o600);
    }
  }
}

async function tryHardLink(source: string, target: string): Promise<boolean> {
  try {
    await link(source, target);
    return true;
  } catch {
    // The target is on another file system, or on one without hard links.
    return false;
  }
}

export function removeDirectory(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true });
}
