// Restricts a data directory to the node's own user, regardless of the umask. Mode 0700 on the directory
// protects everything in it, including files that LevelDB creates with its own modes. The files are
// restricted too, in case they are copied elsewhere.

import { chmodSync, existsSync, lstatSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import type { EventReporter } from '../../base/env.js';
import type { StorageEvent } from '../events.js';
import { syncAncestors } from './ancestors.js';

const directoryMode = 0o700;
const fileMode = 0o600;
const groupAndOtherBits = 0o077;

/** The names that a node creates in its data directory (`storage/README.md`). Other files are left alone. */
const ownFilePattern = /^(lock|\w+\.json(\.tmp)?|db(-\d+)?(\.opening|\.removed)?|wal(-\d+)?)$/;

/** Windows has no POSIX modes; a directory inherits its parent's permissions. */
const hasPosixModes = process.platform !== 'win32';

/**
 * Durably creates the data directory and any missing parents, private to this user. An existing directory
 * that others can access is restricted. That is reported, as is a failure to do so, for example on the root
 * of a mounted volume. Throws `DISK`.
 */
export function makePrivateDirectory(directory: string, report: EventReporter<StorageEvent>): void {
  try {
    const isNew = mkdirSync(directory, { recursive: true, mode: directoryMode }) !== undefined;
    // The umask may have removed the owner's own permissions.
    if (isNew) chmodSync(directory, directoryMode);
  } catch (cause) {
    const message = `cannot create the data directory ${directory}: ${(cause as Error).message}`;
    throw new KvorumError('DISK', message, { cause });
  }
  // Sync even if the directory existed, because its creator or a crashed start may not have done so.
  if (!existsSync(join(directory, 'identity.json'))) syncAncestors(directory);
  if (hasPosixModes) restrictPermissions(directory, report);
}

/** Creates or replaces a small file that only this user can read. */
export function writePrivateFile(path: string, text: string): void {
  writeFileSync(path, text, { mode: fileMode });
}

function restrictPermissions(directory: string, report: EventReporter<StorageEvent>): void {
  const { mode } = statSync(directory);
  // Restrict the directory first, so that no other user can plant a symlink for the later steps.
  if ((mode & groupAndOtherBits) !== 0) {
    try {
      restrictPath(directory, mode);
      report({ kind: 'folderNarrowed', directory, mode: formatOctal(mode) });
    } catch (error) {
      // Not fatal: the data is no more exposed than before.
      report({ kind: 'folderOpenToOthers', directory, mode: formatOctal(mode), error: (error as Error).message });
    }
  }
  for (const name of readdirSync(directory)) if (ownFilePattern.test(name)) restrictTree(join(directory, name));
}

/** Skips symbolic links and ignores failures, since the data directory's mode protects the contents. */
function restrictTree(path: string): void {
  try {
    const stats = lstatSync(path);
    if (stats.isSymbolicLink()) return;
    if ((stats.mode & groupAndOtherBits) !== 0) restrictPath(path, stats.mode);
    if (stats.isDirectory()) for (const name of readdirSync(path)) restrictTree(join(path, name));
  } catch {
    // The file belongs to another user or has been removed.
  }
}

function restrictPath(path: string, mode: number): void {
  chmodSync(path, mode & 0o7777 & ~groupAndOtherBits);
}

function formatOctal(mode: number): string {
  return (mode & 0o7777).toString(8).padStart(4, '0');
}
