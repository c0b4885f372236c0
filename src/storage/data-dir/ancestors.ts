// Makes the name of a new data directory durable. A directory entry survives a power loss only once its
// parent was synced (fsync(2)), and every directory above may be new as well.

import { closeSync, fsyncSync, openSync, realpathSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KvorumError } from '../../base/errors.js';

/** The disk failed. Other errors mean that this account may not read a directory, or that it cannot be synced. */
const fatalCodes = new Set(['EIO', 'ENOSPC', 'EDQUOT']);

/** Syncs the directories above `directory`, along its path as given and its real path. Throws `DISK`. */
export function syncAncestors(directory: string, sync = syncDirectory): void {
  // Windows cannot sync a directory.
  if (process.platform === 'win32') return;
  const path = resolve(directory);
  for (const ancestor of new Set([...ancestorsOf(realpathSync(path)), ...ancestorsOf(path)])) {
    try {
      sync(ancestor);
    } catch (cause) {
      const { code = '', message } = cause as NodeJS.ErrnoException;
      if (!fatalCodes.has(code)) continue;
      throw new KvorumError(
        'DISK',
        `cannot sync ${ancestor}, which contains the data directory: ${message}`,
        {
          details: { path: ancestor, errno: code },
          cause,
        },
      );
    }
  }
}

function ancestorsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === path ? [] : [parent, ...ancestorsOf(parent)];
}

function syncDirectory(path: string): void {
  const descriptor = openSync(path, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
