// What finds bits that flip in the records of the store: LevelDB does not compare its checksums when it
// reads. Every record ends with a check of what stands before it; a version has a check made from the hash of
// its record, which is there anyway, so that values are hashed once. It detects accidents, not an attacker.

import { signedWordAt, writeWord, type ByteString } from '../../base/bytes.js';
import { Hash64 } from '../../base/hash.js';
import type { Revision } from '../commands.js';
import type { Milestone } from './milestones.js';

/** Length of a check, bytes. */
export const checkBytes = 4;

/** Fills the last bytes of a record with the check of all before them. */
export function sealRecord(record: Buffer): Buffer {
  const end = record.length - checkBytes;
  writeWord(record, checkOf(record, end), end);
  return record;
}

/** Whether a record is as it was when it was sealed. */
export function isSealed(record: Uint8Array): boolean {
  const end = record.length - checkBytes;
  return end >= 0 && signedWordAt(record, end) === checkOf(record, end);
}

/** The hash of a version's record (or deletion), and how it leads to those before it. */
interface Checked {
  readonly hashHigh: number;
  readonly hashLow: number;
  readonly key: ByteString;
  readonly deleted: boolean;
  readonly previousRevision: Revision;
  readonly previousSub: number;
  readonly previousValueBytes: number;
  readonly historyLength: number;
  readonly skips: readonly Milestone[];
}

/** The check of a version, as a signed word. */
export function checkOfVersion(version: Checked): number {
  const { key, deleted, hashHigh, hashLow, historyLength, skips } = version;
  const { previousRevision, previousSub, previousValueBytes } = version;
  const hash = new Hash64(hashHigh, hashLow).number(previousRevision).number(previousSub);
  hash.number(previousValueBytes).number(historyLength);
  for (const { revision, sub, valueBytes } of skips) hash.number(revision).number(sub).number(valueBytes);
  // The length, which says where the key ends and the value begins; below 0 for a deletion, whatever its key.
  return hash.number(deleted ? -key.length - 1 : key.length).lowWord();
}

function checkOf(bytes: Uint8Array, end: number): number {
  return new Hash64().bytes(bytes, 0, end).lowWord();
}
