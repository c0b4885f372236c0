// Record checksums. They detect bit flips, since LevelDB does not verify its own checksums on reads. A record
// ends with a checksum of the preceding bytes. A version's checksum is instead derived from its record hash,
// so each value is hashed only once. They protect against accidents, not attackers.

import { int32At, putUint32, type ByteString } from '../../base/bytes.js';
import { Hash64 } from '../../base/hash.js';
import type { Revision } from '../commands.js';
import type { SkipLink } from './skip-list.js';

/** The length of a checksum. */
export const checksumBytes = 4;

/** Writes the checksum into the last bytes of a record. */
export function writeChecksum(record: Buffer): Buffer {
  const end = record.length - checksumBytes;
  putUint32(record, computeChecksum(record, end), end);
  return record;
}

/** Whether a record's checksum matches. */
export function hasValidChecksum(record: Uint8Array): boolean {
  const end = record.length - checksumBytes;
  return end >= 0 && int32At(record, end) === computeChecksum(record, end);
}

/** The inputs of a version's checksum: its record or deletion hash, and its links to earlier versions. */
interface ChecksumInput {
  readonly hashHigh: number;
  readonly hashLow: number;
  readonly key: ByteString;
  readonly deleted: boolean;
  readonly previousRevision: Revision;
  readonly previousSub: number;
  readonly previousValueBytes: number;
  readonly historyLength: number;
  readonly skipLinks: readonly SkipLink[];
}

/** The checksum of a version, as a signed word. */
export function computeVersionChecksum(version: ChecksumInput): number {
  const { key, deleted, hashHigh, hashLow, historyLength, skipLinks } = version;
  const { previousRevision, previousSub, previousValueBytes } = version;
  const hash = new Hash64(hashHigh, hashLow).addNumber(previousRevision).addNumber(previousSub);
  hash.addNumber(previousValueBytes).addNumber(historyLength);
  for (const { revision, sub, valueBytes } of skipLinks) hash.addNumber(revision).addNumber(sub).addNumber(valueBytes);
  // The key length marks where the value starts. It is negative for a deletion, even with an empty key.
  return hash.addNumber(deleted ? -key.length - 1 : key.length).lowWord();
}

function computeChecksum(bytes: Uint8Array, end: number): number {
  return new Hash64().addBytes(bytes, 0, end).lowWord();
}
