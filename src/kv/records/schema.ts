// The store's key layout, and the encoding of its head and metadata records:
//   L/<key>              the head of a live key: its metadata without the value
//   T/<key>              the latest tombstone of a deleted key; a key has L, T or neither
//   V/<revision><sub>    one immutable version (with its value) or tombstone. Records above the revision of
//                        M/applied are left over from an interrupted batch and will be rewritten unchanged
//   G/<revision>         the versions superseded through that revision (records/superseded.ts)
//   S/<session id>       one client session
//   R/<revision>         a revision timestamp (tables/revision-times.ts)
//   E/<lease id>         one lease; E/<lease id><key> is a key attached to it (tables/leases.ts)
//   E/<id 0>/<lease id>  one TTL lease, whose keys are stored like those of any lease
//   E/<0xff><page>       the deadlines of renewed leases (tables/deadline-pages.ts)
//   C/members            the cluster membership (tables/configuration.ts)
//   A/<item>             a user, role or token, or the switch of access control (access-record.ts)
//   M/applied            the applied index, revision and hashes; last in every batch
//   M/removal            the progress of garbage collection in this store
//   M/size               the size of the live keys and values (records/size-record.ts)
//   M/staging            replaces M/applied while a snapshot is being received, and records its progress
// Numbers are big endian, so V sorts in history order. Decoding is strict: an invalid length, kind or number
// is CORRUPT.

import { assertDefined } from '../../base/assert.js';
import {
  asBuffer,
  joinUint32s,
  uint64At,
  allocatePooled,
  int32At,
  uint32At,
  putUint64,
  putUint32,
  type ByteString,
} from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../commands.js';
import { headLinkCount, noSkipLinks, type SkipLink } from './skip-list.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from './checksum.js';
import type { HistoryPrefix, StoreRange } from '../store.js';

/**
 * Increment this, and the data directory's version (storage/data-dir/identity.ts), whenever the meaning of a
 * record changes. A store with a newer version is rejected.
 */
const storeFormatVersion = 6;
/**
 * The format version of an applied record (`M/applied`) without compaction fields. This version is written as
 * long as those fields are 0.
 */
const preCompactionFormatVersion = 5;
/** The version of an applied record with flags. It is written only while a flag is set. */
const formatVersionWithFlags = 7;
const keepsCompactedChangesFlag = 1;
const hasLargeValuesFlag = 2;

/** The latest state of a key without its value: the contents of its `L/` or `T/` record. */
export interface LatestKeyMeta {
  /** True for a tombstone, which has no value and has 0 in the fields that describe a value. */
  readonly deleted: boolean;
  /** Revision of this version or of the deletion. */
  readonly modRevision: Revision;
  /** The position of the write within its revision, from 0. */
  readonly sub: number;
  readonly createRevision: Revision;
  readonly version: number;
  readonly leaseId: number;
  /** The length of the value. */
  readonly valueBytes: number;
  /** Hash of the record as two signed 32-bit words; 0, 0 for a tombstone that was read from the store. */
  readonly hashHigh: number;
  readonly hashLow: number;
  /** The number of the key's versions and tombstones, including this one. */
  readonly historyLength: number;
  /**
   * The key's head links: skip-list links from the head to old versions (skip-list.ts). Empty in a version
   * read from `V/`.
   */
  readonly headLinks: readonly SkipLink[];
}

/** One version of a key: the contents of a `V/` record. */
export interface Version extends LatestKeyMeta {
  readonly key: ByteString;
  readonly value: Uint8Array;
  /** The key's previous version or tombstone, or 0 if there is none. */
  readonly previousRevision: Revision;
  readonly previousSub: number;
  /** The length of the previous value, so the cost of reading it is known in advance. */
  readonly previousValueBytes: number;
  /** This version's skip-list links to earlier versions. */
  readonly skipLinks: readonly SkipLink[];
}

/** Describes the state that the store holds. Each hash (state-hash.ts) is two unsigned 32-bit words. */
export interface AppliedRecord {
  /** The store holds the complete effects of all entries through this index. */
  readonly appliedIndex: number;
  /** The term of that entry. */
  readonly term: number;
  readonly stateHashHigh: number;
  readonly stateHashLow: number;
  readonly contentHashHigh: number;
  readonly contentHashLow: number;
  /** The revision of the last write; 0 before the first. */
  readonly revision: Revision;
  /** The latest timestamps of the applied entries. */
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  /** The state's format level, which decides which commands take effect (format-level.ts). */
  readonly formatLevel: number;
  /** The sum of the hashes of all table records. */
  readonly tablesHashHigh: number;
  readonly tablesHashLow: number;
  /** The oldest readable revision; 0 if nothing is compacted. */
  readonly compactedRevision: Revision;
  /** The estimated size of all versions and tombstones ever superseded. */
  readonly supersededBytes: number;
  /** The changes of `compactedRevision` itself are kept, so that a watch can start there. */
  readonly keepsCompactedChanges?: boolean;
  /** A value above `kvLimits.valueBytesMax` was written at some time. */
  readonly hasLargeValues?: boolean;
}

/** The revision through which changes may be removed from the store. */
export function computePrunedRevision({ compactedRevision, keepsCompactedChanges }: AppliedRecord): Revision {
  return keepsCompactedChanges === true ? compactedRevision - 1 : compactedRevision;
}

/**
 * The progress of garbage collection in a store. Tombstones and versions superseded through revision `doneThroughRevision`
 * are gone. Those superseded after `doneThroughRevision` and through `startedThroughRevision` may be gone or present.
 */
export interface GcProgress {
  readonly startedThroughRevision: Revision;
  readonly doneThroughRevision: Revision;
}

/** How much of a snapshot has been received, and the content hash of its live records so far. */
export interface StagingRecord extends HistoryPosition {
  readonly contentHashHigh: number;
  readonly contentHashLow: number;
  /** The garbage collection progress of the received history. */
  readonly gcProgress: GcProgress;
  /** A lower bound of the compacted revision at the time the received records were written. */
  readonly compactedRevision: Revision;
}

/** A position in history: the record at (`revision`, `sub`). (0, 0) precedes the first record. */
export interface HistoryPosition {
  readonly revision: Revision;
  readonly sub: number;
}

/** The largest position within a revision. */
export const subRevisionMax = 0xffff_ffff;

export const appliedKey: ByteString = 'M/applied';
export const stagingKey: ByteString = 'M/staging';
export const gcProgressKey: ByteString = 'M/removal';

export const metadataPrefix = 'M/';
export const livePrefix = 'L/';
export const tombstonePrefix = 'T/';
export const versionPrefix: HistoryPrefix = 'V/';
export const sessionPrefix = 'S/';
export const revisionTimePrefix = 'R/';
export const leasePrefix = 'E/';
/** No lease has the id 0. TTL leases thus load before their keys, and a backup can read them without those keys. */
export const ttlLeasePrefix = `${leasePrefix}${'\x00'.repeat(8)}/`;
export const configurationPrefix = 'C/';
export const accessPrefix = 'A/';
export const supersededPrefix = 'G/';
/** The exclusive end of the `G/` key range. */
export const supersededPrefixEnd = 'G0';
// '0' follows '/', so these are the exclusive ends of the prefixes.
const livePrefixEnd = 'L0';
const tombstonePrefixEnd = 'T0';

const prefixLength = 2;
// Sizes without head links and checksum.
const liveRecordBytes = 56;
const tombstoneRecordBytes = 20;
/** The encoded size of a head link. */
export const skipLinkBytes = 16;
/** The length of the applied record, by its version. */
const appliedRecordBytesByVersion: Readonly<Record<number, number | undefined>> = {
  [preCompactionFormatVersion]: 72 + checksumBytes,
  [storeFormatVersion]: 88 + checksumBytes,
  [formatVersionWithFlags]: 92 + checksumBytes,
};
const stagingRecordBytes = 48 + checksumBytes;
const gcProgressBytes = 16 + checksumBytes;
const versionKeyLength = 14;

export function liveKey(key: ByteString): ByteString {
  return livePrefix + key;
}

export function tombstoneKey(key: ByteString): ByteString {
  return tombstonePrefix + key;
}

export function sessionKey(sessionId: ByteString): ByteString {
  return sessionPrefix + sessionId;
}

export function versionKey(revision: Revision, sub: number): ByteString {
  const high = Math.floor(revision / 0x1_0000_0000);
  const low = revision >>> 0;
  return String.fromCharCode(
    0x56,
    0x2f,
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
    sub >>> 24,
    (sub >>> 16) & 0xff,
    (sub >>> 8) & 0xff,
    sub & 0xff,
  );
}

/** The history position that a `V/` key encodes; `undefined` for any other key. */
export function parseHistoryKey(storeKey: ByteString): HistoryPosition | undefined {
  if (storeKey.length !== versionKeyLength || !storeKey.startsWith('V/')) return undefined;
  const high = uint32AtKey(storeKey, 2);
  if (high > 0x1f_ffff) return undefined;
  return { revision: joinUint32s(high, uint32AtKey(storeKey, 6)), sub: uint32AtKey(storeKey, 10) };
}

function uint32AtKey(key: ByteString, offset: number): number {
  const [a, b] = [key.charCodeAt(offset), key.charCodeAt(offset + 1)];
  const [c, d] = [key.charCodeAt(offset + 2), key.charCodeAt(offset + 3)];
  return ((a << 24) | (b << 16) | (c << 8) | d) >>> 0;
}

/** A store key without its prefix: a user key or a session id. */
export function withoutPrefix(storeKey: ByteString): ByteString {
  return storeKey.slice(prefixLength);
}

/** The store range of the live keys in `start` .. `end`. An undefined `end` means no upper bound. */
export function liveRange(start: ByteString, end: ByteString | undefined, limit: number, reverse: boolean): StoreRange {
  return { start: livePrefix + start, end: end === undefined ? livePrefixEnd : livePrefix + end, limit, reverse };
}

/** Like `liveRange`, for tombstones. */
export function tombstoneRange(
  start: ByteString,
  end: ByteString | undefined,
  limit: number,
  reverse: boolean,
): StoreRange {
  const last = end === undefined ? tombstonePrefixEnd : tombstonePrefix + end;
  return { start: tombstonePrefix + start, end: last, limit, reverse };
}

/**
 * The records under `prefix`, which ends in `/`, that follow the key `after`. Pass '' to start at the first.
 */
export function prefixRange(prefix: ByteString, after: ByteString, limit: number): StoreRange {
  const start = after === '' ? prefix : `${after}\x00`;
  return { start, end: `${prefix.slice(0, -1)}0`, limit, reverse: false };
}

/** History after a position, through revision `through`. */
export function historyRangeAfter({ revision, sub }: HistoryPosition, through: Revision, limit: number): StoreRange {
  const end = versionKey(through + 1, 0);
  return { start: `${versionKey(revision, sub)}\x00`, end, limit, reverse: false };
}

/** Like `historyRangeAfter`, with a byte limit per page. Only an empty page marks the end. */
export function historyPageRange(position: HistoryPosition, through: Revision): StoreRange {
  return { ...historyRangeAfter(position, through, historyPageRecordsMax), bytesMax: historyPageBytesMax };
}

/** Decoding one page takes about two milliseconds. */
const historyPageRecordsMax = 512;
const historyPageBytesMax = 262_144;

/** The last history record, or the last one at or before a position. */
export function lastHistoryRecordRange(through: HistoryPosition | undefined): StoreRange {
  const end = through === undefined ? 'V0' : `${versionKey(through.revision, through.sub)}\x00`;
  return { start: 'V/', end, limit: 1, reverse: true };
}

/** Finds the first record outside history, to test whether the store holds any state. */
export const firstStateRecordRange: StoreRange = { start: 'L/', end: 'V/', limit: 1, reverse: false };

// Record encodings. All are big endian and end with a checksum (checksum.ts).

/**
 * u64 modRevision, u32 sub, u64 createRevision, u64 version, u64 leaseId, u32 valueBytes, 2 × u32 hash, u64
 * historyLength, head links.
 */
export function encodeLive(head: LatestKeyMeta): Uint8Array {
  const bytes = allocatePooled(latestMetaBytes(head) + checksumBytes);
  writeLatestMeta(bytes, head, 0);
  return writeChecksum(bytes);
}

/** The number of bytes that `writeLatestMeta` writes. */
export function latestMetaBytes({ headLinks }: LatestKeyMeta): number {
  return liveRecordBytes + skipLinkBytes * headLinks.length;
}

/** Writes an `L/` record without its checksum. In memory, tombstones use the same layout with version 0. */
export function writeLatestMeta(target: Buffer, head: LatestKeyMeta, at: number): void {
  putUint64(target, head.modRevision, at);
  putUint32(target, head.sub, at + 8);
  putUint64(target, head.createRevision, at + 12);
  putUint64(target, head.version, at + 20);
  putUint64(target, head.leaseId, at + 28);
  putUint32(target, head.valueBytes, at + 36);
  putUint32(target, head.hashHigh, at + 40);
  putUint32(target, head.hashLow, at + 44);
  putUint64(target, head.historyLength, at + 48);
  writeSkipLinks(target, head.headLinks, at + liveRecordBytes);
}

/** Reads what `writeLatestMeta` wrote. It verifies nothing, so the bytes must not have left this process. */
export function readLatestMeta(source: Buffer, at: number): LatestKeyMeta {
  const version = uint64At(source, at + 20);
  const historyLength = uint64At(source, at + 48);
  return {
    deleted: version === 0,
    modRevision: uint64At(source, at),
    sub: uint32At(source, at + 8),
    createRevision: uint64At(source, at + 12),
    version,
    leaseId: uint64At(source, at + 28),
    valueBytes: uint32At(source, at + 36),
    hashHigh: int32At(source, at + 40),
    hashLow: int32At(source, at + 44),
    historyLength,
    headLinks: readSkipLinks(source, headLinkCount(historyLength), at + liveRecordBytes, livePrefix),
  };
}

/** Throws CORRUPT. `storeKey` is for the message. */
export function decodeLive(record: Uint8Array, storeKey: ByteString): LatestKeyMeta {
  const bytes = asBuffer(record);
  const { historyLength, headLinks } = readLatestMetaHistoryFields(bytes, liveRecordBytes, storeKey);
  return {
    deleted: false,
    modRevision: readNumber(bytes, 0, storeKey),
    sub: bytes.readUInt32BE(8),
    createRevision: readNumber(bytes, 12, storeKey),
    version: readNumber(bytes, 20, storeKey),
    leaseId: readNumber(bytes, 28, storeKey),
    valueBytes: bytes.readUInt32BE(36),
    hashHigh: bytes.readInt32BE(40),
    hashLow: bytes.readInt32BE(44),
    historyLength,
    headLinks,
  };
}

/** u64 modRevision, u32 sub, u64 historyLength, head links. */
export function encodeTombstone(head: LatestKeyMeta): Uint8Array {
  const bytes = Buffer.allocUnsafe(tombstoneRecordBytes + skipLinkBytes * head.headLinks.length + checksumBytes);
  putUint64(bytes, head.modRevision, 0);
  bytes.writeUInt32BE(head.sub, 8);
  putUint64(bytes, head.historyLength, 12);
  writeSkipLinks(bytes, head.headLinks, tombstoneRecordBytes);
  return writeChecksum(bytes);
}

/** Throws CORRUPT. `storeKey` is for the message. */
export function decodeTombstone(record: Uint8Array, storeKey: ByteString): LatestKeyMeta {
  const bytes = asBuffer(record);
  const { historyLength, headLinks } = readLatestMetaHistoryFields(bytes, tombstoneRecordBytes, storeKey);
  return {
    deleted: true,
    modRevision: readNumber(bytes, 0, storeKey),
    sub: bytes.readUInt32BE(8),
    createRevision: 0,
    version: 0,
    leaseId: 0,
    valueBytes: 0,
    hashHigh: 0,
    hashLow: 0,
    historyLength,
    headLinks,
  };
}

/** Writes each link as u64 revision, u32 sub, u32 valueBytes. */
export function writeSkipLinks(target: Buffer, headLinks: readonly SkipLink[], offset: number): void {
  let at = offset;
  for (const { revision, sub, valueBytes } of headLinks) {
    putUint64(target, revision, at);
    putUint32(target, sub, at + 8);
    putUint32(target, valueBytes, at + 12);
    at += skipLinkBytes;
  }
}

/** Throws CORRUPT for a revision of 2^53 or more. */
export function readSkipLinks(
  source: Buffer,
  count: number,
  offset: number,
  storeKey: ByteString,
): readonly SkipLink[] {
  if (count === 0) return noSkipLinks;
  const headLinks: SkipLink[] = [];
  for (let at = offset; headLinks.length < count; at += skipLinkBytes) {
    const revision = readNumber(source, at, storeKey);
    headLinks.push({ revision, sub: uint32At(source, at + 8), valueBytes: uint32At(source, at + 12) });
  }
  return headLinks;
}

/**
 * Reads the history length and head links of a head, whose head links start at `fixedBytes`. Throws CORRUPT.
 */
function readLatestMetaHistoryFields(
  bytes: Buffer,
  fixedBytes: number,
  storeKey: ByteString,
): Pick<LatestKeyMeta, 'historyLength' | 'headLinks'> {
  const leastBytes = fixedBytes + checksumBytes;
  if (bytes.length < leastBytes) {
    throw corruptRecordError(storeKey, `has ${bytes.length} bytes, not ${leastBytes} or more`);
  }
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  const historyLength = readNumber(bytes, fixedBytes - 8, storeKey);
  const count = headLinkCount(historyLength);
  const recordBytes = leastBytes + skipLinkBytes * count;
  if (bytes.length !== recordBytes) {
    throw corruptRecordError(storeKey, `has ${bytes.length} bytes, not ${recordBytes}`);
  }
  return { historyLength, headLinks: readSkipLinks(bytes, count, fixedBytes, storeKey) };
}

/** u64 begun, u64 done. */
export function encodeGcProgress({ startedThroughRevision, doneThroughRevision }: GcProgress): Uint8Array {
  const bytes = Buffer.allocUnsafe(gcProgressBytes);
  putUint64(bytes, startedThroughRevision, 0);
  putUint64(bytes, doneThroughRevision, 8);
  return writeChecksum(bytes);
}

/** A missing record means that nothing was removed. Throws CORRUPT. */
export function decodeGcProgress(record: Uint8Array | undefined): GcProgress {
  if (record === undefined) return noGcProgress;
  const bytes = asBuffer(record);
  if (bytes.length !== gcProgressBytes) {
    throw corruptRecordError(gcProgressKey, `has ${bytes.length} bytes, not ${gcProgressBytes}`);
  }
  if (!hasValidChecksum(bytes)) throw checksumError(gcProgressKey);
  return {
    startedThroughRevision: readNumber(bytes, 0, gcProgressKey),
    doneThroughRevision: readNumber(bytes, 8, gcProgressKey),
  };
}

export const noGcProgress: GcProgress = { startedThroughRevision: 0, doneThroughRevision: 0 };

/**
 * u32 format, u64 revision, u32 sub, 2 × u32 content hash, 3 × u64: GC startedThroughRevision, doneThroughRevision, compactedRevision.
 */
export function encodeStaging(record: StagingRecord): Uint8Array {
  const bytes = Buffer.allocUnsafe(stagingRecordBytes);
  bytes.writeUInt32BE(storeFormatVersion, 0);
  putUint64(bytes, record.revision, 4);
  bytes.writeUInt32BE(record.sub, 12);
  bytes.writeUInt32BE(record.contentHashHigh, 16);
  bytes.writeUInt32BE(record.contentHashLow, 20);
  putUint64(bytes, record.gcProgress.startedThroughRevision, 24);
  putUint64(bytes, record.gcProgress.doneThroughRevision, 32);
  putUint64(bytes, record.compactedRevision, 40);
  return writeChecksum(bytes);
}

/**
 * Throws CORRUPT for an invalid record. That includes a record from another version of kvorum, which is
 * harmless to reject because the snapshot can be received again.
 */
export function decodeStaging(record: Uint8Array): StagingRecord {
  const bytes = asBuffer(record);
  if (bytes.length !== stagingRecordBytes || bytes.readUInt32BE(0) !== storeFormatVersion || !hasValidChecksum(bytes)) {
    throw corruptRecordError(stagingKey, `is not a valid record of store format ${storeFormatVersion}`);
  }
  return {
    revision: readNumber(bytes, 4, stagingKey),
    sub: bytes.readUInt32BE(12),
    contentHashHigh: bytes.readUInt32BE(16),
    contentHashLow: bytes.readUInt32BE(20),
    gcProgress: {
      startedThroughRevision: readNumber(bytes, 24, stagingKey),
      doneThroughRevision: readNumber(bytes, 32, stagingKey),
    },
    compactedRevision: readNumber(bytes, 40, stagingKey),
  };
}

/**
 * u32 format, u64 appliedIndex, u64 term, 2 × u32 state hash, 2 × u32 content hash, u64 revision, u64
 * clusterTimeMs, u64 wallTimeMs, u32 formatLevel, 2 × u32 table hash; then u64 compactedRevision and u64
 * supersededBytes, unless both are 0 and no flag is set; then u32 flags, unless they are 0.
 */
export function encodeApplied(record: AppliedRecord): Uint8Array {
  // Older members must be able to read the record until the cluster's format is upgraded.
  const flags =
    (record.keepsCompactedChanges === true ? keepsCompactedChangesFlag : 0) |
    (record.hasLargeValues === true ? hasLargeValuesFlag : 0);
  const isPlain = record.compactedRevision === 0 && record.supersededBytes === 0 && flags === 0;
  const version = isPlain ? preCompactionFormatVersion : flags === 0 ? storeFormatVersion : formatVersionWithFlags;
  const bytes = Buffer.allocUnsafe(
    assertDefined(appliedRecordBytesByVersion[version], 'the length of an applied record'),
  );
  bytes.writeUInt32BE(version, 0);
  putUint64(bytes, record.appliedIndex, 4);
  putUint64(bytes, record.term, 12);
  bytes.writeUInt32BE(record.stateHashHigh, 20);
  bytes.writeUInt32BE(record.stateHashLow, 24);
  bytes.writeUInt32BE(record.contentHashHigh, 28);
  bytes.writeUInt32BE(record.contentHashLow, 32);
  putUint64(bytes, record.revision, 36);
  putUint64(bytes, record.clusterTimeMs, 44);
  putUint64(bytes, record.wallTimeMs, 52);
  bytes.writeUInt32BE(record.formatLevel, 60);
  bytes.writeUInt32BE(record.tablesHashHigh, 64);
  bytes.writeUInt32BE(record.tablesHashLow, 68);
  if (!isPlain) {
    putUint64(bytes, record.compactedRevision, 72);
    putUint64(bytes, record.supersededBytes, 80);
  }
  if (flags !== 0) bytes.writeUInt32BE(flags, 88);
  return writeChecksum(bytes);
}

/** Throws CORRUPT, also when a newer version of kvorum wrote it. */
export function decodeApplied(record: Uint8Array): AppliedRecord {
  const bytes = asBuffer(record);
  if (bytes.length < 4) throw corruptRecordError(appliedKey, `has only ${bytes.length} bytes`);
  const version = bytes.readUInt32BE(0);
  // Newer versions use the same checksum. If it does not match, the version number itself is corrupt.
  if (version > formatVersionWithFlags && hasValidChecksum(bytes)) {
    throw new KvorumError(
      'CORRUPT',
      `the store has store format ${version}; this version of kvorum reads ${formatVersionWithFlags}: use a newer kvorum`,
      {
        details: { record: appliedKey, newerFormat: true },
      },
    );
  }
  if (!hasValidChecksum(bytes)) throw checksumError(appliedKey);
  const isPlain = version === preCompactionFormatVersion;
  const bytesExpected = appliedRecordBytesByVersion[version];
  if (bytesExpected === undefined) throw corruptRecordError(appliedKey, `has format ${version}, which is unknown`);
  if (bytes.length !== bytesExpected) {
    throw corruptRecordError(appliedKey, `has format ${version} and ${bytes.length} bytes, not ${bytesExpected}`);
  }
  const flags = version === formatVersionWithFlags ? bytes.readUInt32BE(88) : 0;
  return {
    appliedIndex: readNumber(bytes, 4, appliedKey),
    term: readNumber(bytes, 12, appliedKey),
    stateHashHigh: bytes.readUInt32BE(20),
    stateHashLow: bytes.readUInt32BE(24),
    contentHashHigh: bytes.readUInt32BE(28),
    contentHashLow: bytes.readUInt32BE(32),
    revision: readNumber(bytes, 36, appliedKey),
    clusterTimeMs: readNumber(bytes, 44, appliedKey),
    wallTimeMs: readNumber(bytes, 52, appliedKey),
    formatLevel: bytes.readUInt32BE(60),
    tablesHashHigh: bytes.readUInt32BE(64),
    tablesHashLow: bytes.readUInt32BE(68),
    compactedRevision: isPlain ? 0 : readNumber(bytes, 72, appliedKey),
    supersededBytes: isPlain ? 0 : readNumber(bytes, 80, appliedKey),
    ...((flags & keepsCompactedChangesFlag) === 0 ? {} : { keepsCompactedChanges: true }),
    ...((flags & hasLargeValuesFlag) === 0 ? {} : { hasLargeValues: true }),
  };
}

/** Throws CORRUPT for a number of 2^53 or more. */
export function readNumber(source: Buffer, offset: number, storeKey: ByteString): number {
  const high = source.readUInt32BE(offset);
  if (high > 0x1f_ffff) throw corruptRecordError(storeKey, `has a number of 2^53 or more at byte ${offset}`);
  return joinUint32s(high, source.readUInt32BE(offset + 4));
}

/** The error for a well-formed record whose checksum does not match. */
export function checksumError(storeKey: ByteString): KvorumError {
  return corruptRecordError(storeKey, 'does not match its checksum');
}

/**
 * The `CORRUPT` error for a store record. From `details.record` the server knows that the store is corrupt
 * (storage/data-dir/corruption-marker.ts), and adds recovery advice.
 */
export function corruptRecordError(storeKey: ByteString, what: string): KvorumError {
  const name = JSON.stringify(storeKey.slice(0, 100));
  return new KvorumError('CORRUPT', `store record ${name} ${what}`, {
    details: { record: storeKey },
  });
}
