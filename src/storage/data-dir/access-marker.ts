// Manages the marker file `access.json`, which records that access control was on as far as this node last
// knew. The marker is needed because the access table (users, roles and tokens) cannot show this while the
// store is being opened or repaired, or is behind the log. A second marker, `access-seen.json`, is never removed. It
// tells access control that was turned off from access control that was never on.

import type { Disk } from '../../base/env.js';
import { isNoSpace } from '../disk/errno.js';
import { writeJsonFile } from './json-file.js';

const markerPath = 'access.json';
const seenMarkerPath = 'access-seen.json';
const formatVersion = 1;

/** Durable when it returns. Throws `DISK` or `NO_SPACE`. */
export function writeAccessMarker(disk: Disk): void {
  writeJsonFile(disk, markerPath, formatVersion, {});
}

/** Whether this node has ever had an access table in which access control was on. */
export function hasSeenAccessEnabled(disk: Disk): boolean {
  return disk.existsSync(seenMarkerPath);
}

/** Caches the marker. Nothing else may change the file while it is in use. */
export class AccessControlMarker {
  private readonly disk: Disk;
  private exists: boolean | undefined;
  private hasSeenEnabled = false;

  constructor(disk: Disk) {
    this.disk = disk;
  }

  get isSet(): boolean {
    return (this.exists ??= this.disk.existsSync(markerPath));
  }

  /**
   * `isSet` includes access control that is only assumed to be on. Does nothing on a full disk, so call it again later.
   * Throws `DISK`.
   */
  update(isSet: boolean, isOnInTable = false): void {
    try {
      if (isSet !== this.isSet) {
        // A removal needs no sync: a marker that returns after a crash is removed again.
        if (isSet) writeAccessMarker(this.disk);
        else this.disk.removeSync(markerPath);
        this.exists = isSet;
      }
      if (isOnInTable && !this.hasSeenEnabled) {
        if (!hasSeenAccessEnabled(this.disk)) writeJsonFile(this.disk, seenMarkerPath, formatVersion, {});
        this.hasSeenEnabled = true;
      }
    } catch (error) {
      if (!isNoSpace(error)) throw error;
    }
  }
}
