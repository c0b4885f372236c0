// Syncs the ancestors of a new data directory, so that the directory survives a power loss. A directory entry
// is durable only after its parent directory is synced (fsync(2)), and any ancestor may also be newly
// created.

import { closeSync, fsyncSync, openSync, realpathSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KvorumError } from '../../base/errors.js';

/**
 * The error codes that mean a disk failure. Other errors mean only that this user may not read a directory,
 * or that the directory does not support syncing.
 */
const fatalCodes = new Set(['EIO', 'ENOSPC', 'EDQUOT']);

/**
 * Syncs every ancestor of `directory`, along both the given path and the path with symbolic links resolved.
 * Throws `DISK`.
 */
export function syncAncestors(directory: string, sync = syncDirectory): void {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return;
  const path = resolve(directory);
  for (const ancestor of new Set([...listAncestors(realpathSync(path)), ...listAncestors(path)])) {
    try {
      sync(ancestor);
    } catch (cause) {
      const { code = '', message } = cause as NodeJS.ErrnoException;
      if (!fatalCodes.has(code)) continue;
      throw new KvorumError('DISK', `cannot sync ${ancestor}, which contains the data directory: ${message}`, {
        details: { path: ancestor, errno: code },
        cause,
      });
    }
  }
}

function listAncestors(path: string): string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...listAncestors(parent)];
}

function syncDirectory(path: string): void {
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
