// Manages the marker file `access.json`, which records that access control was on as far as this node last
// knew. The marker is needed because the access table (users, roles and tokens) cannot show this while the
// store is being opened or repaired, or is behind the log.

import type { Disk } from '../../base/env.js';
import { isNoSpace } from '../disk/errno.js';
import { writeJsonFile } from './json-file.js';

const markerPath = 'access.json';
const formatVersion = 1;

/** Durable when it returns. Throws `DISK` or `NO_SPACE`. */
export function writeAccessMarker(disk: Disk): void {
  writeJsonFile(disk, markerPath, formatVersion, {});
}

/** Caches the marker. Nothing else may change the file while it is in use. */
export class AccessControlMarker {
  private readonly disk: Disk;
  private exists: boolean | undefined;

  constructor(disk: Disk) {
    this.disk = disk;
  }

  get isSet(): boolean {
    return (this.exists ??= this.disk.existsSync(markerPath));
  }

  /** Does nothing on a full disk, so call it again later. Throws `DISK`. */
  update(isSet: boolean): void {
    if (isSet === this.isSet) return;
    try {
      // A removal needs no sync: a marker that returns after a crash is removed again.
      if (isSet) writeAccessMarker(this.disk);
      else this.disk.removeSync(markerPath);
      this.exists = isSet;
    } catch (error) {
      if (!isNoSpace(error)) throw error;
    }
  }
}
