// Reads and writes `postponed.json`, in which a node remembers the corruption that a scrub has found while its repair
// waits (pending-repair.ts). Unlike `damaged.json`, it does not make the next start repair the node, which would cost
// the node its vote.

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Corruption } from '../../storage/data-dir/corruption-marker.js';
import type { CurrentFile } from '../../storage/data-dir/current.js';
import { readJsonFile, removeJsonFile, writeJsonFile } from '../../storage/data-dir/json-file.js';
import { isNoSpace } from '../../storage/disk/errno.js';

export const postponedRecordPath = 'postponed.json';
const formatVersion = 1;

export type ScrubFinding = Pick<Corruption, 'what' | 'message'>;
type StorageNames = Pick<CurrentFile, 'store' | 'log'>;

/** The finding in the store or log in use, or `undefined`. Removes an obsolete record. Throws `DISK`. */
export function loadPostponedFinding(disk: Disk, current: StorageNames): ScrubFinding | undefined {
  let record: (ScrubFinding & StorageNames) | undefined;
  try {
    // The checksum shows that `savePostponedFinding` wrote the fields.
    record = readJsonFile(disk, postponedRecordPath, formatVersion) as typeof record;
  } catch (error) {
    if (!KvorumError.is(error, 'CORRUPT')) throw error;
    return replaceUnreadableRecord(disk, current);
  }
  if (record === undefined) return undefined;
  // The repair of a log keeps the store. The two names of the log alternate, but a store's name is never reused.
  const { what, message, store, log } = record;
  if (store === current.store && (what === 'store' || log === current.log)) return { what, message };
  clearPostponedFinding(disk);
  return undefined;
}

/** Assumes the worse of the two findings, and records the store that it concerns, so that one repair ends it. */
function replaceUnreadableRecord(disk: Disk, current: StorageNames): ScrubFinding {
  const finding: ScrubFinding = {
    what: 'store',
    message: `${postponedRecordPath}, which records the finding of a scrub, is corrupt itself`,
  };
  try {
    savePostponedFinding(disk, current, finding);
  } catch (error) {
    if (!isNoSpace(error)) throw error;
  }
  return finding;
}

/** Replaces the record atomically and durably. Throws `DISK`. */
export function savePostponedFinding(disk: Disk, { store, log }: StorageNames, { what, message }: ScrubFinding): void {
  writeJsonFile(disk, postponedRecordPath, formatVersion, { what, message, store, log });
}

/** Throws `DISK`. */
export function clearPostponedFinding(disk: Disk): void {
  removeJsonFile(disk, postponedRecordPath);
}
