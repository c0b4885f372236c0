// Detects stores that crash the process on open. LevelDB aborts (SIGABRT) on some corruption that no earlier
// check finds, so a marker file is kept beside the store while it opens. Any other kill at that moment also
// leaves the marker, so only several in a row count as corruption. This is best effort: a marker failure
// never fails the open.

import { readFileSync, rmSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import { writePrivateFile } from '../data-dir/permissions.js';

/** After this many consecutive crashes during open, the store counts as corrupt. */
const crashesMax = 3;

/**
 * Call before opening the store. Throws `CORRUPT` if the last `crashesMax` opens all crashed. The start after
 * that tries again, in case this is the only copy of the data.
 */
export function recordOpenAttempt(directory: string): void {
  const crashes = readCrashCount(directory);
  if (crashes >= crashesMax) {
    clearOpenAttempts(directory);
    const store = basename(directory);
    throw new KvorumError(
      'CORRUPT',
      `the node crashed ${crashes} times in a row while opening the store ${store} in ${dirname(directory)}, so the store is treated as damaged; if the node was killed on purpose, start it again`,
      { details: { path: directory, store } },
    );
  }
  try {
    writePrivateFile(markerPath(directory), String(crashes + 1));
  } catch {
    // The disk may be full. If so, the store's own writes will report it.
  }
}

/**
 * Removes the marker. Call when the open has succeeded or failed without a crash, or the store is removed.
 */
export function clearOpenAttempts(directory: string): void {
  try {
    rmSync(markerPath(directory), { force: true });
  } catch {
    // The leftover marker counts as one more crash.
  }
}

function readCrashCount(directory: string): number {
  try {
    const count = Number(readFileSync(markerPath(directory), 'latin1'));
    return Number.isSafeInteger(count) ? count : 0;
  } catch {
    return 0;
  }
}

function markerPath(directory: string): string {
  return `${directory}.opening`;
}
