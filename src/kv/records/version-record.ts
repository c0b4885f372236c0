// Encodes the history (`V/`) records of the store: each version or deletion of a key, with a link to its
// predecessor. Every read from the store verifies the checksum, so a corrupt version is never returned.

import {
  asBuffer,
  uint64At,
  allocatePooled,
  copyToPooled,
  int32At,
  uint32At,
  writeByteString,
  putUint64,
  putUint32,
  type ByteString,
} from '../../base/bytes.js';
import type { KvorumError } from '../../base/errors.js';
import type { KeyRecord, Revision } from '../commands.js';
import { checksumBytes, computeVersionChecksum } from './checksum.js';
import { oldestLinkAfter, headLinksAfter, noSkipLinks, skipLinkCount, type SkipLink } from './skip-list.js';
import {
  corruptRecordError,
  skipLinkBytes,
  readSkipLinks,
  versionKey,
  versionPrefix,
  writeSkipLinks,
  type LatestKeyMeta,
  type Version,
} from './schema.js';
import type { PredecessorLink } from './superseded.js';
import { hashDeletion, formatHashHex, hashRecord } from '../state-hash.js';

// Record layout (offset, length, field), big endian. A deletion has zeros in bytes 13 to 36 and no value.
//    0  1  kind               21  8  version
//    1  8  previousRevision   29  8  leaseId
//    9  4  previousSub        37  2  length of the key, bytes
//   13  8  createRevision     39  4  previousValueBytes
//                             43  8  historyLength
//                             51  4  checksum           55  key, skips, then value to the end
const putVersionTag = 1;
const deleteVersionTag = 2;
/** Length of a record without key, skips and value. */
const versionHeaderBytes = 51 + checksumBytes;
const versionChecksumOffset = 51;
const emptyBytes = Buffer.alloc(0);

/** The key has at most 65,535 bytes, which `kvLimits` guarantees. The value is copied. */
export function encodeVersion(version: Version): Uint8Array {
  const bytes = allocatePooled(versionRecordBytes(version));
  writeVersion(bytes, version, 0);
  return bytes;
}

export function versionRecordBytes({ key, skipLinks, value }: Version): number {
  return versionHeaderBytes + key.length + skipLinkBytes * skipLinks.length + value.length;
}

/** Like `encodeVersion`, into an existing buffer. */
export function writeVersion(target: Buffer, version: Version, at: number): void {
  const { key, value, skipLinks } = version;
  target[at] = version.deleted ? deleteVersionTag : putVersionTag;
  putUint64(target, version.previousRevision, at + 1);
  putUint32(target, version.previousSub, at + 9);
  putUint64(target, version.createRevision, at + 13);
  putUint64(target, version.version, at + 21);
  putUint64(target, version.leaseId, at + 29);
  target.writeUInt16BE(key.length, at + 37);
  putUint32(target, version.previousValueBytes, at + 39);
  putUint64(target, version.historyLength, at + 43);
  putUint32(target, computeVersionChecksum(version), at + versionChecksumOffset);
  const skipsAt = writeByteString(target, at + versionHeaderBytes, key);
  writeSkipLinks(target, skipLinks, skipsAt);
  if (value.length > 0) target.set(value, skipsAt + skipLinkBytes * skipLinks.length);
}

/**
 * Reads what `writeVersion` wrote, given `head`, the metadata of that version, and copies the value. It
 * verifies nothing, so the bytes must not have left this process.
 */
export function readVersion(source: Buffer, at: number, head: LatestKeyMeta): Version {
  const { historyLength, valueBytes } = head;
  const skipsAt = at + versionHeaderBytes + source.readUInt16BE(at + 37);
  const skipLinks = readSkipLinks(source, skipLinkCount(historyLength), skipsAt, versionPrefix);
  const valueAt = skipsAt + skipLinkBytes * skipLinks.length;
  return {
    deleted: head.deleted,
    modRevision: head.modRevision,
    sub: head.sub,
    createRevision: head.createRevision,
    version: head.version,
    leaseId: head.leaseId,
    valueBytes,
    hashHigh: head.hashHigh,
    hashLow: head.hashLow,
    historyLength,
    headLinks: head.headLinks,
    key: source.toString('latin1', at + versionHeaderBytes, skipsAt),
    value: valueBytes === 0 ? emptyBytes : copyToPooled(source.subarray(valueAt, valueAt + valueBytes)),
    previousRevision: uint64At(source, at + 1),
    previousSub: uint32At(source, at + 9),
    previousValueBytes: uint32At(source, at + 39),
    skipLinks,
  };
}

/** Reads the predecessor link of a record that was just encoded, without verifying it. */
export function readPredecessorLink(record: Uint8Array, revision: Revision, sub: number): PredecessorLink {
  const deleted = record[0] === deleteVersionTag;
  return { revision, sub, deleted, previousRevision: uint64At(record, 1), previousSub: uint32At(record, 9) };
}

/**
 * Decodes the version at (`revision`, `sub`). Its value is a view into the record. Throws CORRUPT if the
 * record is missing or malformed, fails its checksum, or belongs to a key other than `soughtKey` (`undefined`
 * accepts any key).
 */
export function decodeVersion(
  record: Uint8Array | undefined,
  soughtKey: ByteString | undefined,
  revision: Revision,
  sub: number,
): Version {
  const bytes = record === undefined ? emptyBytes : asBuffer(record);
  if (bytes.length < versionHeaderBytes) throw malformedVersionError(record, revision, sub);
  const kind = bytes[0];
  const skipsOffset = versionHeaderBytes + bytes.readUInt16BE(37);
  const historyLength = uint64At(bytes, 43);
  const skipsCount = skipLinkCount(historyLength);
  const valueOffset = skipsOffset + skipLinkBytes * skipsCount;
  const isKnown = (kind === putVersionTag || kind === deleteVersionTag) && valueOffset <= bytes.length;
  if (!isKnown) throw malformedVersionError(record, revision, sub);
  const key = bytes.toString('latin1', versionHeaderBytes, skipsOffset);
  if (soughtKey !== undefined && key !== soughtKey) {
    throw corruptRecordError(versionKey(revision, sub), 'belongs to a different key than the one that links to it');
  }
  const deleted = kind === deleteVersionTag;
  const value = bytes.length === valueOffset ? emptyBytes : bytes.subarray(valueOffset);
  // Numbers of 2^53 or more are never written, so the checksum catches them too.
  const previousRevision = uint64At(bytes, 1);
  const previousSub = uint32At(bytes, 9);
  const previousValueBytes = uint32At(bytes, 39);
  const createRevision = uint64At(bytes, 13);
  const version = uint64At(bytes, 21);
  const leaseId = uint64At(bytes, 29);
  const skipLinks =
    skipsCount === 0 ? noSkipLinks : readSkipLinks(bytes, skipsCount, skipsOffset, versionKey(revision, sub));
  const hash = deleted
    ? hashDeletion(key, revision)
    : hashRecord(key, value, createRevision, revision, version, leaseId);
  // The fields are listed one by one, because object spread is ten times slower and this runs for every
  // record read.
  const found: Version = {
    deleted,
    modRevision: revision,
    sub,
    createRevision,
    version,
    leaseId,
    valueBytes: value.length,
    hashHigh: hash[0],
    hashLow: hash[1],
    historyLength,
    headLinks: noSkipLinks,
    key,
    value,
    previousRevision,
    previousSub,
    previousValueBytes,
    skipLinks,
  };
  const isEmpty = createRevision + version + leaseId + value.length === 0;
  if (int32At(bytes, versionChecksumOffset) !== computeVersionChecksum(found) || (deleted && !isEmpty)) {
    const name = JSON.stringify(key.slice(0, 100));
    throw corruptRecordError(versionKey(revision, sub), `of key ${name} does not match its checksum`);
  }
  return found;
}

/**
 * Verifies a key's current version against the hash in its head. The version's own checksum was verified on
 * read, but the store may have lost the latest write of either record. Throws CORRUPT.
 */
export function verifyAgainstLatestMeta(head: LatestKeyMeta, version: Version): Version {
  // In memory, head and version are the same object.
  if (head === version) return version;
  const { key, modRevision, hashHigh, hashLow } = version;
  if (hashHigh === head.hashHigh && hashLow === head.hashLow) return version;
  const name = JSON.stringify(key.slice(0, 100));
  throw corruptRecordError(
    versionKey(modRevision, version.sub),
    `has hash ${formatHashHex(hashHigh, hashLow)}, but key ${name} was written with ${formatHashHex(head.hashHigh, head.hashLow)}`,
  );
}

/**
 * Returns `version` as the new head of a key. `headLinks` are the skip-list links (skip-list.ts) of the
 * key's previous head.
 */
export function withHeadLinks(version: Version, headLinks: readonly SkipLink[]): Version {
  const { historyLength, modRevision, sub, valueBytes } = version;
  const after = headLinksAfter(historyLength, headLinks, modRevision, sub, valueBytes);
  return after === noSkipLinks ? version : { ...version, headLinks: after };
}

/**
 * The first position to read when looking for a key's version at `revision`, given a newer head. A link with
 * value length 0 may be a tombstone.
 */
export function firstLinkToward(head: LatestKeyMeta, revision: Revision): SkipLink {
  const { modRevision, sub, valueBytes } = head;
  return oldestLinkAfter(head.headLinks, revision) ?? { revision: modRevision, sub, valueBytes };
}

/**
 * The next position to read after `version`, which is newer than `revision`. Revision 0 means that the key
 * did not exist then. The tombstone before a creation is not read, because compaction may have removed it.
 */
export function nextLinkToward(version: Version, revision: Revision): SkipLink {
  const { previousRevision, previousSub, previousValueBytes } = version;
  const skip = oldestLinkAfter(version.skipLinks, revision);
  if (skip !== undefined) return skip;
  const isCreation = !version.deleted && version.createRevision === version.modRevision;
  if (isCreation && previousRevision <= revision) return noVersion;
  return { revision: previousRevision, sub: previousSub, valueBytes: previousValueBytes };
}

const noVersion: SkipLink = { revision: 0, sub: 0, valueBytes: 0 };

/** The client-visible fields of a version. */
export function toKeyRecord(version: Version): KeyRecord {
  return {
    key: version.key,
    value: version.value,
    createRevision: version.createRevision,
    modRevision: version.modRevision,
    version: version.version,
    leaseId: version.leaseId,
  };
}

/** The error for a version record that is missing, truncated or of an unknown kind. */
function malformedVersionError(record: Uint8Array | undefined, revision: Revision, sub: number): KvorumError {
  const storeKey = versionKey(revision, sub);
  if (record === undefined) return corruptRecordError(storeKey, 'is missing');
  if (record.length < versionHeaderBytes) return corruptRecordError(storeKey, `has only ${record.length} bytes`);
  const kind = record[0];
  const isKnown = kind === putVersionTag || kind === deleteVersionTag;
  return corruptRecordError(storeKey, isKnown ? 'is truncated inside its key' : `has unknown kind ${kind}`);
}

/** The user key of a `V/` record. Throws CORRUPT; `storeKey` is for the message. */
export function readVersionKey(record: Uint8Array, storeKey: ByteString): ByteString {
  const bytes = asBuffer(record);
  if (bytes.length < versionHeaderBytes) throw corruptRecordError(storeKey, `has only ${bytes.length} bytes`);
  const end = versionHeaderBytes + bytes.readUInt16BE(37);
  if (end > bytes.length) throw corruptRecordError(storeKey, 'is truncated inside its key');
  return bytes.toString('latin1', versionHeaderBytes, end);
}
