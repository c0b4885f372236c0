// Manages the restore marker, a file that exists in a data directory from the start of a restore until the
// node is a member of the restored cluster. Without the marker, a node that is restarted without `--restore`
// would look new and bootstrap an empty cluster.

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { readClusterRecord } from '../cluster/cluster-record.js';

const markerPath = 'RESTORING';

/** Writes the marker durably. Returns false if an earlier restore had already left the marker. */
export function markRestore(disk: Disk): boolean {
  const isNew = !disk.existsSync(markerPath);
  if (isNew) {
    const file = disk.openSync(markerPath, { create: true });
    try {
      file.syncSync();
    } finally {
      file.closeSync();
    }
  }
  disk.syncDirectorySync('.');
  return isNew;
}

export function unmarkRestore(disk: Disk): void {
  disk.removeSync(markerPath);
  disk.syncDirectorySync('.');
}

/** Throws `CONFIG` if a restore was begun in this directory and did not finish. */
export function checkNoUnfinishedRestore(disk: Disk): void {
  if (!disk.existsSync(markerPath)) return;
  if (readClusterRecord(disk) === undefined) {
    throw new KvorumError(
      'CONFIG',
      'a restore into this data directory did not finish: start the node with --restore again, or remove the directory to start without the backup',
      { details: { path: markerPath } },
    );
  }
  // The restore was complete, and its process ended before it removed the marker.
  unmarkRestore(disk);
}
