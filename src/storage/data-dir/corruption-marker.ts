// The marker file `damaged.json`. It records corruption found at runtime, so that the next start treats the
// store or WAL as corrupt even if it then looks intact (after a transient bad read or an inconsistent
// record). It also records that the log has diverged from the cluster's. The marker names a directory, and is
// obsolete once that directory is no longer in use.

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { CurrentFile } from './current.js';
import { readJsonFile, writeJsonFile } from './json-file.js';

export interface Corruption {
  readonly what: 'store' | 'log';
  /** The affected directory: `CurrentFile.store` or `CurrentFile.log`. */
  readonly name: string;
  /** What was found, with file and position. */
  readonly message: string;
}

/**
 * The log is intact but holds committed entries that the leader's log lacks. It may be their only copy, so it
 * is never replaced automatically.
 */
export interface DivergedHistory {
  readonly what: 'history';
  /** The affected directory: `CurrentFile.log`. */
  readonly name: string;
  readonly message: string;
}

export type CorruptionMarker = Corruption | DivergedHistory;

export const corruptionMarkerPath = 'damaged.json';
const formatVersion = 1;

/** The marker for the store or WAL in use, or `undefined` if there is none. Throws `CORRUPT`. */
export function readCorruptionMarker(disk: Disk, current: CurrentFile): CorruptionMarker | undefined {
  const fields = readJsonFile(disk, corruptionMarkerPath, formatVersion);
  if (fields === undefined) return undefined;
  const { what, name, message } = fields;
  if (!isCorruptionKind(what) || typeof name !== 'string' || typeof message !== 'string') {
    throw new KvorumError(
      'CORRUPT',
      `${corruptionMarkerPath} is damaged: restore the data directory, or replace the member`,
      { details: { path: corruptionMarkerPath } },
    );
  }
  const inUse = what === 'store' ? current.store : current.log;
  return name === inUse ? { what, name, message } : undefined;
}

function isCorruptionKind(what: unknown): what is CorruptionMarker['what'] {
  return what === 'store' || what === 'log' || what === 'history';
}

/** Durably writes the marker. Throws `DISK`. */
export function writeCorruptionMarker(disk: Disk, marker: CorruptionMarker): void {
  writeJsonFile(disk, corruptionMarkerPath, formatVersion, { ...marker });
}

/** Removes an obsolete marker, so that it is not applied to a later directory of the same name. */
export function clearCorruptionMarker(disk: Disk): void {
  if (!disk.existsSync(corruptionMarkerPath)) return;
  disk.removeSync(corruptionMarkerPath);
  disk.syncDirectorySync('.');
}

/** The marker to write for a fatal error, or `undefined` if the next start need not know about it. */
export function markerForError(error: unknown, current: CurrentFile): CorruptionMarker | undefined {
  if (KvorumError.is(error, 'DIVERGED') && error.details['diverged'] === 'history') {
    return { what: 'history', name: current.log, message: error.message };
  }
  return corruptionFromError(error, current);
}

/**
 * The store or WAL that an error shows to be corrupt, or `undefined` for any other error. A newer format is
 * not corruption. Not every `CORRUPT` error means local corruption either: an undecodable entry is the same
 * on all members.
 */
export function corruptionFromError(error: unknown, current: CurrentFile): Corruption | undefined {
  if (KvorumError.is(error, 'DIVERGED')) {
    const { message, details } = error;
    if (details['diverged'] === 'state') return { what: 'store', name: current.store, message };
    return details['diverged'] === 'log' ? { what: 'log', name: current.log, message } : undefined;
  }
  if (!KvorumError.is(error, 'CORRUPT') || error.details['newerFormat'] === true) return undefined;
  const { message, details } = error;
  const { file, record, store } = details;
  if (typeof file === 'string' && (file === current.log || file.startsWith(`${current.log}/`))) {
    return { what: 'log', name: current.log, message };
  }
  const isStore = record !== undefined || store === current.store;
  return isStore ? { what: 'store', name: current.store, message } : undefined;
}
