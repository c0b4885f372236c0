// The request that opens a backup stream. The stream's payloads are the consecutive bytes of the backup file
// (src/backup).

import { packValue, unpackArray } from '../codec.js';
import { boolean } from '../fields.js';
import { defineFrame, type FrameValue } from '../frame.js';

export const backupTopic = 'backup';

const backupRequestFrame = defineFrame(1, 'backup', {
  /** Omit history. */
  currentOnly: boolean,
});
export type BackupRequest = Omit<FrameValue<typeof backupRequestFrame>, 'kind'>;

export function encodeBackupRequest(request: BackupRequest): Uint8Array {
  return packValue(backupRequestFrame.encode({ kind: 'backup', ...request }));
}

/** Throws `PROTOCOL` if the request is malformed. */
export function decodeBackupRequest(bytes: Uint8Array): BackupRequest {
  return backupRequestFrame.decode(unpackArray(bytes));
}
