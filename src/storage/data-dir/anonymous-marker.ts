// Manages the marker file `anonymous.json`, which records that this node accepts clients without a
// certificate, or did on its last run. The marker stays until the sessions and leases of such clients have
// ended, so that a node that restarts with stricter settings can still clean them up.

import type { Disk } from '../../base/env.js';
import { writeJsonFile } from './json-file.js';

const markerPath = 'anonymous.json';
const formatVersion = 1;

export function hasAnonymousClientsMarker(disk: Disk): boolean {
  return disk.existsSync(markerPath);
}

/** Durable when it returns. Throws `DISK`. */
export function writeAnonymousClientsMarker(disk: Disk): void {
  if (!disk.existsSync(markerPath)) writeJsonFile(disk, markerPath, formatVersion, {});
}

/** Throws `DISK`. */
export function clearAnonymousClientsMarker(disk: Disk): void {
  if (!disk.existsSync(markerPath)) return;
  disk.removeSync(markerPath);
  disk.syncDirectorySync('.');
}
