// The marker file `anonymous.json`: this node admits clients without a certificate, or did on its last run.
// It stays until everything that such clients created has ended, so a restart with other settings does not
// forget them.

import type { Disk } from '../../base/env.js';
import { writeJsonFile } from './json-file.js';

const path = 'anonymous.json';
const formatVersion = 1;

export function hasAnonymousMarker(disk: Disk): boolean {
  return disk.existsSync(path);
}

/** Durable when it returns. Throws `DISK`. */
export function writeAnonymousMarker(disk: Disk): void {
  if (!disk.existsSync(path)) writeJsonFile(disk, path, formatVersion, {});
}

/** Throws `DISK`. */
export function clearAnonymousMarker(disk: Disk): void {
  if (!disk.existsSync(path)) return;
  disk.removeSync(path);
  disk.syncDirectorySync('.');
}
