// The request that opens a backup stream. The stream's payloads are the consecutive bytes of the backup file
// (src/backup).

import { packValue, unpackArray } from '../codec.js';
import { boolean } from '../fields.js';
import { frame, type FrameOf } from '../frame.js';

export const backupTopic = 'backup';

const backupRequest = frame(1, 'backup', {
  /** Omit history. */
  currentOnly: boolean,
});
export type BackupRequest = Omit<FrameOf<typeof backupRequest>, 'kind'>;

export function encodeBackupRequest(request: BackupRequest): Uint8Array {
  return packValue(backupRequest.encode({ kind: 'backup', ...request }));
}

/** Throws `PROTOCOL` if the request is malformed. */
export function decodeBackupRequest(bytes: Uint8Array): BackupRequest {
  return backupRequest.decode(unpackArray(bytes));
}
