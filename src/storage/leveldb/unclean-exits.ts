// Counts how often in a row a process has ended without closing a store. LevelDB can abort the process on a corrupt
// block that the usual check at startup does not read, so repeated unclean exits make the next start verify all tables.
//
// An abort leaves no chance to write, so the file `UNCLEAN` counts the current run in advance. It is not synced, and its
// errors are ignored: a wrong count only causes or delays one verification.

import { constants } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** A single crash keeps the quick restart. */
export const uncleanExitsBeforeVerification = 2;

const markerName = 'UNCLEAN';

/** Call it before the store is opened. */
export async function readUncleanExits(directory: string): Promise<number> {
  const text = await readFile(join(directory, markerName), 'latin1').catch(() => '');
  return /^\d/.test(text) ? Number(text[0]) : 0;
}

/** `uncleanExits` is the count before this run, or 0 once all tables have been verified. */
export function recordStoreInUse(directory: string, uncleanExits: number): Promise<void> {
  return writeCount(directory, uncleanExits + 1);
}

export function recordStoreClosed(directory: string): Promise<void> {
  return writeCount(directory, 0);
}

/** Overwrites the one digit in place, which also works on a full disk. */
async function writeCount(directory: string, count: number): Promise<void> {
  const options = { flag: constants.O_WRONLY | constants.O_CREAT, mode: 0o600 };
  await writeFile(join(directory, markerName), String(count), options).catch(() => undefined);
}
