// Checks and creates the output paths that options name. They are checked up front, so that a run of hours
// does not fail at its end on an unwritable path. Errors include the option, the path and the errno.

import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  realpathSync,
  rmdirSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { UsageError } from './exit-codes.js';

/**
 * Creates the directory and its missing parents, accessible only to the owner. Throws `UsageError`. It goes
 * level by level, because Node's recursive mkdir loops forever on file systems such as /proc that always
 * return ENOENT.
 */
export function makeDirectory(option: string, path: string): void {
  for (const directory of splitExistingPath(option, path).missing) {
    try {
      mkdirSync(directory, { mode: 0o700 });
    } catch (error) {
      // Another process may have created it in the meantime.
      if (!isDirectory(directory)) throw pathError(option, path, 'cannot be created', error);
    }
  }
}

/** Throws `UsageError` if the directory cannot be created or written to. Leaves nothing behind. */
export function checkDirectory(option: string, path: string): void {
  const { deepestExisting } = splitExistingPath(option, path);
  try {
    rmdirSync(mkdtempSync(join(deepestExisting, '.kvorum-')));
  } catch (error) {
    throw pathError(option, path, 'cannot be written', error);
  }
}

/**
 * Throws `UsageError` if the file cannot be written. Neither changes an existing file nor leaves a new one.
 */
export function checkFile(option: string, path: string): void {
  try {
    const isNew = !existsSync(path);
    // Opening and closing a FIFO would send EOF to its reader.
    if (!isNew && statSync(path).isFIFO()) return;
    closeSync(openSync(path, 'a'));
    // For a dangling symlink, remove the file that was just created and keep the link.
    if (isNew) unlinkSync(realpathSync(path));
  } catch (error) {
    throw pathError(option, path, 'cannot be written', error);
  }
}

/** The deepest existing directory on `path`, and the missing ones under it, outermost first. */
function splitExistingPath(option: string, path: string): { deepestExisting: string; missing: string[] } {
  const missing: string[] = [];
  for (let at = resolve(path); ; at = dirname(at)) {
    try {
      if (statSync(at).isDirectory()) return { deepestExisting: at, missing };
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // On Windows even the root, a drive, may not exist.
      const isGone = (code === 'ENOENT' || code === 'ENOTDIR') && dirname(at) !== at;
      if (!isGone) throw pathError(option, path, 'cannot be used', error);
      missing.unshift(at);
      continue;
    }
    const what = at === resolve(path) ? `${path} is a file` : `${path} is under ${at}, which is a file`;
    throw new UsageError(`${option} ${what}; give a new or empty directory`);
  }
}

function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

function pathError(option: string, path: string, problem: string, error: unknown): UsageError {
  const cause = error instanceof Error ? error.message : String(error);
  return new UsageError(`${option} ${path} ${problem}: ${cause}`);
}
