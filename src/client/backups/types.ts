// The public type of a backup stream.

import type { BackupHeader } from '../../backup/header.js';

/**
 * A stream of the bytes of a backup file. The file is complete only if the loop ends without an error;
 * otherwise discard it and start a new backup. The stream can be read once: a second loop does not start
 * over.
 */
export interface Backup extends AsyncIterableIterator<Uint8Array, undefined>, AsyncDisposable {
  /** The cluster, node and revision that the backup comes from. */
  readonly header: BackupHeader;
  /** Cancels the backup on the node. Leaving the loop does the same. */
  close(): void;
}
