// The file `current.json`, which names the store and the WAL in use. Installing a snapshot or repairing
// corruption replaces both: the new ones are made durable beside the old, and replacing this file is the
// atomic commit point.
//
// Whatever the file does not name is removed at the next start, but only once the file is known to be
// durable. Every member has this file; without it, there is no way to know which store and WAL hold the
// acknowledged writes.

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { commitJsonFile, prepareJsonFile, readJsonFile, writeJsonFile } from './json-file.js';

export interface CurrentFile {
  /** `db`, or `db-2`, `db-3` … */
  readonly store: string;
  /** `wal` or `wal-2`. */
  readonly log: string;
  /** This member may have lost entries that it acknowledged, so it does not vote. */
  readonly catchingUp: boolean;
}

const currentFilePath = 'current.json';
const formatVersion = 1;
const storePattern = /^db(?:-([1-9]\d{0,14}))?$/;
const logNames = ['wal', 'wal-2'] as const;

/** The initial value for a node that has never been in a cluster. */
export const initialCurrentFile: CurrentFile = { store: 'db', log: 'wal', catchingUp: false };

/**
 * Returns `undefined` if the file does not exist. Throws `CORRUPT` if it is corrupt or has a newer format.
 */
export function readCurrentFile(disk: Disk): CurrentFile | undefined {
  const fields = readJsonFile(disk, currentFilePath, formatVersion);
  if (fields === undefined) return undefined;
  const { store, log, catchingUp } = fields;
  if (typeof store !== 'string' || !storePattern.test(store)) throw malformedError('store', 'the name of a store');
  if (typeof log !== 'string' || !logNames.includes(log as 'wal')) throw malformedError('log', 'wal or wal-2');
  if (typeof catchingUp !== 'boolean') throw malformedError('catchingUp', 'true or false');
  // A process killed just after the rename may have left the directory entry unsynced.
  disk.syncDirectorySync('.');
  return { store, log, catchingUp };
}

/** Durably switches to `current`, whose store and WAL must already be durable. Throws `DISK`. */
export function writeCurrentFile(disk: Disk, current: CurrentFile): void {
  writeJsonFile(disk, currentFilePath, formatVersion, { ...current });
}

/**
 * The first half of `writeCurrentFile`. `commitCurrentFile` then makes the switch without needing more disk space.
 */
export function prepareCurrentFile(disk: Disk, current: CurrentFile): void {
  prepareJsonFile(disk, currentFilePath, formatVersion, { ...current });
}

/** Durably commits the prepared switch. Throws `DISK`. */
export function commitCurrentFile(disk: Disk): void {
  commitJsonFile(disk, currentFilePath);
}

/**
 * The name of the staging store, in which a replacement store is built: `db-2` after `db`, `db-8` after
 * `db-7`. The name of a store that was in use is never reused.
 */
export function stagingStoreName(current: Pick<CurrentFile, 'store'>): string {
  const number = Number(storePattern.exec(current.store)?.[1] ?? 1);
  return `db-${number + 1}`;
}

/** The name of the replacement WAL. The two names alternate. */
export function nextLogName(current: Pick<CurrentFile, 'log'>): string {
  return current.log === 'wal' ? 'wal-2' : 'wal';
}

/** Removes all files of a log that is not in use, durably. Throws `DISK`. */
export function clearLog(disk: Disk, directory: string): void {
  const names = disk.listSync(directory);
  if (names.length === 0) return;
  // Delete the newest first, so that an interrupted removal never leaves what looks like a complete log.
  for (const name of names.reverse()) disk.removeSync(`${directory}/${name}`);
  disk.syncDirectorySync(directory);
}

function malformedError(field: string, expected: string): KvorumError {
  const message = `${currentFilePath} is damaged: its "${field}" is not ${expected}; restore the data directory, or replace the member`;
  return new KvorumError('CORRUPT', message, { details: { path: currentFilePath, field } });
}
