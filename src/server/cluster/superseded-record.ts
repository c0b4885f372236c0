// Reads and writes `superseded.json`, in which a node remembers that it has found a cluster restored from its data
// (other-clusters.ts).

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { readJsonFile, removeJsonFile, writeJsonFile } from '../../storage/data-dir/json-file.js';

export const supersededRecordPath = 'superseded.json';
const formatVersion = 1;

/** Stands for the addresses of a record that cannot be read. The file alone shows that there was a finding. */
const unknownAddress = '(unknown)';

/** The addresses at which a successor of this cluster was found; empty if there is none. Throws `DISK`. */
export function readSuccessorAddresses(disk: Disk, clusterId: string): readonly string[] {
  try {
    const fields = readJsonFile(disk, supersededRecordPath, formatVersion);
    // The checksum shows that `saveSuccessorAddresses` wrote the fields.
    return fields?.['clusterId'] === clusterId ? (fields['addresses'] as string[]) : [];
  } catch (error) {
    if (!KvorumError.is(error, 'CORRUPT')) throw error;
    return [unknownAddress];
  }
}

/** Replaces the record atomically and durably, or removes it if there is no address. Throws `DISK`. */
export function saveSuccessorAddresses(disk: Disk, clusterId: string, addresses: readonly string[]): void {
  if (addresses.length === 0) return removeJsonFile(disk, supersededRecordPath);
  try {
    writeJsonFile(disk, supersededRecordPath, formatVersion, { clusterId, addresses });
  } catch (error) {
    // An empty file usually fits on a full disk, and also stops the next start.
    if (!disk.existsSync(supersededRecordPath)) {
      disk.openSync(supersededRecordPath, { create: true }).closeSync();
      disk.syncDirectorySync('.');
    }
    throw error;
  }
}
