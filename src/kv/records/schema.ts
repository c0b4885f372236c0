// Every key and every record of the state machine in the ordered store, in one place:
//   L/<key>              the key as it is now, fixed size, without its value
//   T/<key>              the last tombstone of a key that is deleted now; a key has L or T or neither
//   V/<revision><sub>    one version (or tombstone) of one key, with its value; never changed once written.
//                        Above the revision of M/applied: left of a batch that a crash cut short, as it will
//                        be written again
//   G/<revision>         what the versions through there have superseded (records/superseded.ts)
//   S/<session id>       one client session
//   R/<revision>         when it was written (tables/moments.ts)
//   E/<lease id>         one lease; E/<lease id><key>: a key that ends with it (tables/leases.ts)
//   E/<0xff><page>       the deadlines of leases that were kept (tables/deadline-pages.ts)
//   C/members            who the members are (tables/configuration.ts)
//   M/applied            what the store is the state of; last in every batch
//   M/removal            how much of what compaction made superfluous is gone from this store
//   M/staging            instead of M/applied: what has arrived of a snapshot that is not whole yet
// Numbers are big endian, so that the order of V is the order of history. Must never read a record it does
// not understand: wrong lengths, kinds and numbers are CORRUPT.

import {
  asBuffer,
  joinWords,
  numberAt,
  pooledBytes,
  signedWordAt,
  wordAt,
  writeNumber,
  writeWord,
  type ByteString,
} from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../commands.js';
import { milestoneCount, noMilestones, type Milestone } from './milestones.js';
import { checkBytes, isSealed, sealRecord } from './record-check.js';
import type { HistoryPrefix, StoreRange } from '../store.js';

/**
 * Raised when the meaning of any record changes, and the version of the data folder with it
 * (storage/folder/data-folder.ts). A store of a newer version is refused.
 */
const storeFormatVersion = 6;
/** Of an applied record that knows of no compaction: what a state is written as before it can have any. */
const plainFormatVersion = 5;

/** The newest state of a key, or of its deletion: all that `L/` or `T/` tells. */
export interface Head {
  /** A tombstone: it has no value, and what tells of one is 0. */
  readonly deleted: boolean;
  /** Revision of this version or of the deletion. */
  readonly modRevision: Revision;
  /** Place among the keys written by the same revision, from 0. */
  readonly sub: number;
  readonly createRevision: Revision;
  readonly version: number;
  readonly leaseId: number;
  /** Length of the value, bytes. */
  readonly valueBytes: number;
  /** Hash of the record as two signed 32-bit words; 0, 0 for a tombstone that was read from the store. */
  readonly hashHigh: number;
  readonly hashLow: number;
  /** Versions and tombstones of the key up to this one. */
  readonly historyLength: number;
  /** On the way back to old versions (milestones.ts); none in what was read from `V/`. */
  readonly milestones: readonly Milestone[];
}

/** One version of one key with all that `V/` tells. */
export interface Version extends Head {
  readonly key: ByteString;
  readonly value: Uint8Array;
  /** The version or tombstone of the same key before this one; 0 when there is none. */
  readonly previousRevision: Revision;
  readonly previousSub: number;
  /** Length of its value: what reading it costs is known before it is read. */
  readonly previousValueBytes: number;
  /** Milestones before this one that it leads to. */
  readonly skips: readonly Milestone[];
}

/** What the store is the state of. Hashes (state-hash.ts) are two unsigned 32-bit words each. */
export interface AppliedRecord {
  /** The last entry whose effects the store holds, in whole and all before it too. */
  readonly appliedIndex: number;
  /** Of that entry. */
  readonly term: number;
  readonly stateHigh: number;
  readonly stateLow: number;
  readonly contentHigh: number;
  readonly contentLow: number;
  /** Of the last write; 0 before the first one. */
  readonly revision: Revision;
  /** The newest stamps among the entries applied. */
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  /** Of the state: decides which commands have an effect (format-level.ts). */
  readonly formatLevel: number;
  /** The sum of the hashes of all records of tables. */
  readonly tablesHigh: number;
  readonly tablesLow: number;
  /** History is readable from this revision on; 0: all of it is. */
  readonly compactedRevision: Revision;
  /** Of all versions and tombstones that were ever superseded, estimated. */
  readonly supersededBytes: number;
}

/**
 * What is gone of a store's history: everything that was superseded through `done`, and tombstones through
 * there; of what is after that and through `begun`, either all or nothing.
 */
export interface RemovalRecord {
  readonly begun: Revision;
  readonly done: Revision;
}

/** How much of a snapshot has arrived, and what its current records add up to. */
export interface StagingRecord extends HistoryPlace {
  readonly contentHigh: number;
  readonly contentLow: number;
  /** Of the history that arrived. */
  readonly removal: RemovalRecord;
  /** What arrived was written when history was compacted through here, at least. */
  readonly compactedRevision: Revision;
}

/** A place in history: the record at `revision`, `sub`; 0, 0 stands before the first one. */
export interface HistoryPlace {
  readonly revision: Revision;
  readonly sub: number;
}

/** As large as the place within a revision can be. */
export const subMax = 0xffff_ffff;

export const appliedKey: ByteString = 'M/applied';
export const stagingKey: ByteString = 'M/staging';
export const removalKey: ByteString = 'M/removal';

export const metadataPrefix = 'M/';
export const livePrefix = 'L/';
export const tombstonePrefix = 'T/';
export const versionPrefix: HistoryPrefix = 'V/';
export const sessionPrefix = 'S/';
export const momentPrefix = 'R/';
export const leasePrefix = 'E/';
export const configurationPrefix = 'C/';
export const supersededPrefix = 'G/';
/** After all keys that begin so. */
export const supersededEnd = 'G0';
// '0' follows '/', so these are the exclusive ends of the folders.
const liveEnd = 'L0';
const tombstoneEnd = 'T0';

const prefixLength = 2;
// Without milestones and check.
const liveBytes = 56;
const tombstoneBytes = 20;
/** In a record. */
export const milestoneBytes = 16;
const plainAppliedBytes = 72 + checkBytes;
const appliedBytes = 88 + checkBytes;
const stagingBytes = 48 + checkBytes;
const removalBytes = 16 + checkBytes;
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

/** The place in history that a key of `V/` names; `undefined` for any other key. */
export function placeOf(storeKey: ByteString): HistoryPlace | undefined {
  if (storeKey.length !== versionKeyLength || !storeKey.startsWith('V/')) return undefined;
  const high = wordOfKey(storeKey, 2);
  if (high > 0x1f_ffff) return undefined;
  return { revision: joinWords(high, wordOfKey(storeKey, 6)), sub: wordOfKey(storeKey, 10) };
}

function wordOfKey(key: ByteString, offset: number): number {
  const [a, b] = [key.charCodeAt(offset), key.charCodeAt(offset + 1)];
  const [c, d] = [key.charCodeAt(offset + 2), key.charCodeAt(offset + 3)];
  return ((a << 24) | (b << 16) | (c << 8) | d) >>> 0;
}

/** The part of a store key after its folder: a user's key, or a session id. */
export function withoutPrefix(storeKey: ByteString): ByteString {
  return storeKey.slice(prefixLength);
}

/** Keys of `start` .. `end` that exist now. `end` undefined: to the last key. */
export function liveRange(
  start: ByteString,
  end: ByteString | undefined,
  limit: number,
  reverse: boolean,
): StoreRange {
  return { start: livePrefix + start, end: end === undefined ? liveEnd : livePrefix + end, limit, reverse };
}

/** As `liveRange`, for keys that are deleted now. */
export function tombstoneRange(
  start: ByteString,
  end: ByteString | undefined,
  limit: number,
  reverse: boolean,
): StoreRange {
  const last = end === undefined ? tombstoneEnd : tombstonePrefix + end;
  return { start: tombstonePrefix + start, end: last, limit, reverse };
}

/** Records whose keys begin with `prefix`, which ends in `/`: those after the key `after`, all with ''. */
export function folderRange(prefix: ByteString, after: ByteString, limit: number): StoreRange {
  const start = after === '' ? prefix : `${after}\x00`;
  return { start, end: `${prefix.slice(0, -1)}0`, limit, reverse: false };
}

/** History after a place, through the revision `through`. */
export function historyAfter({ revision, sub }: HistoryPlace, through: Revision, limit: number): StoreRange {
  const end = versionKey(through + 1, 0);
  return { start: `${versionKey(revision, sub)}\x00`, end, limit, reverse: false };
}

/** As `historyAfter`, in pages of bounded bytes. The end is where there is nothing more. */
export function historyPage(place: HistoryPlace, through: Revision): StoreRange {
  return { ...historyAfter(place, through, historyPageRecords), bytesMax: historyPageBytes };
}

/** What decoding takes of a turn: some two milliseconds. */
const historyPageRecords = 512;
const historyPageBytes = 262_144;

/** The last record of history, or the last one through a place. */
export function historyEnd(through: HistoryPlace | undefined): StoreRange {
  const end = through === undefined ? 'V0' : `${versionKey(through.revision, through.sub)}\x00`;
  return { start: 'V/', end, limit: 1, reverse: true };
}

/** The first record that is not of history: whether there is any. */
export const stateStart: StoreRange = { start: 'L/', end: 'V/', limit: 1, reverse: false };

// The records, big endian; each ends with the check of what stands before it (record-check.ts).

/**
 * u64 modRevision, u32 sub, u64 createRevision, u64 version, u64 leaseId, u32 valueBytes, 2 × u32 hash, u64
 * historyLength, milestones.
 */
export function encodeLive(head: Head): Uint8Array {
  const bytes = pooledBytes(headBytes(head) + checkBytes);
  writeHead(bytes, head, 0);
  return sealRecord(bytes);
}

/** What `writeHead` writes. */
export function headBytes({ milestones }: Head): number {
  return liveBytes + milestoneBytes * milestones.length;
}

/** A record of `L/` without its check. Memory keeps tombstones in the same form: their version is 0. */
export function writeHead(target: Buffer, head: Head, at: number): void {
  writeNumber(target, head.modRevision, at);
  writeWord(target, head.sub, at + 8);
  writeNumber(target, head.createRevision, at + 12);
  writeNumber(target, head.version, at + 20);
  writeNumber(target, head.leaseId, at + 28);
  writeWord(target, head.valueBytes, at + 36);
  writeWord(target, head.hashHigh, at + 40);
  writeWord(target, head.hashLow, at + 44);
  writeNumber(target, head.historyLength, at + 48);
  writeMilestones(target, head.milestones, at + liveBytes);
}

/** What `writeHead` wrote, and has not left this process since. */
export function readHead(source: Buffer, at: number): Head {
  const version = numberAt(source, at + 20);
  const historyLength = numberAt(source, at + 48);
  return {
    deleted: version === 0,
    modRevision: numberAt(source, at),
    sub: wordAt(source, at + 8),
    createRevision: numberAt(source, at + 12),
    version,
    leaseId: numberAt(source, at + 28),
    valueBytes: wordAt(source, at + 36),
    hashHigh: signedWordAt(source, at + 40),
    hashLow: signedWordAt(source, at + 44),
    historyLength,
    milestones: readMilestones(source, milestoneCount(historyLength), at + liveBytes, livePrefix),
  };
}

/** Throws CORRUPT. `storeKey` is for the message. */
export function decodeLive(record: Uint8Array, storeKey: ByteString): Head {
  const bytes = asBuffer(record);
  const { historyLength, milestones } = readHistory(bytes, liveBytes, storeKey);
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
    milestones,
  };
}

/** u64 modRevision, u32 sub, u64 historyLength, milestones. */
export function encodeTombstone(head: Head): Uint8Array {
  const bytes = Buffer.allocUnsafe(tombstoneBytes + milestoneBytes * head.milestones.length + checkBytes);
  writeNumber(bytes, head.modRevision, 0);
  bytes.writeUInt32BE(head.sub, 8);
  writeNumber(bytes, head.historyLength, 12);
  writeMilestones(bytes, head.milestones, tombstoneBytes);
  return sealRecord(bytes);
}

/** Throws CORRUPT. `storeKey` is for the message. */
export function decodeTombstone(record: Uint8Array, storeKey: ByteString): Head {
  const bytes = asBuffer(record);
  const { historyLength, milestones } = readHistory(bytes, tombstoneBytes, storeKey);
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
    milestones,
  };
}

/** Each as u64 revision, u32 sub, u32 valueBytes. */
export function writeMilestones(target: Buffer, milestones: readonly Milestone[], offset: number): void {
  let at = offset;
  for (const { revision, sub, valueBytes } of milestones) {
    writeNumber(target, revision, at);
    writeWord(target, sub, at + 8);
    writeWord(target, valueBytes, at + 12);
    at += milestoneBytes;
  }
}

/** Throws CORRUPT for a revision of 2^53 or more. */
export function readMilestones(
  source: Buffer,
  count: number,
  offset: number,
  storeKey: ByteString,
): readonly Milestone[] {
  if (count === 0) return noMilestones;
  const milestones: Milestone[] = [];
  for (let at = offset; milestones.length < count; at += milestoneBytes) {
    const revision = readNumber(source, at, storeKey);
    milestones.push({ revision, sub: wordAt(source, at + 8), valueBytes: wordAt(source, at + 12) });
  }
  return milestones;
}

/** The end of a head, which has `fixedBytes` before its milestones. Throws CORRUPT. */
function readHistory(
  bytes: Buffer,
  fixedBytes: number,
  storeKey: ByteString,
): Pick<Head, 'historyLength' | 'milestones'> {
  const leastBytes = fixedBytes + checkBytes;
  if (bytes.length < leastBytes) {
    throw corrupt(storeKey, `has ${bytes.length} bytes, not ${leastBytes} or more`);
  }
  if (!isSealed(bytes)) throw rotten(storeKey);
  const historyLength = readNumber(bytes, fixedBytes - 8, storeKey);
  const count = milestoneCount(historyLength);
  const recordBytes = leastBytes + milestoneBytes * count;
  if (bytes.length !== recordBytes) {
    throw corrupt(storeKey, `has ${bytes.length} bytes, not ${recordBytes}`);
  }
  return { historyLength, milestones: readMilestones(bytes, count, fixedBytes, storeKey) };
}

/** u64 begun, u64 done. */
export function encodeRemoval({ begun, done }: RemovalRecord): Uint8Array {
  const bytes = Buffer.allocUnsafe(removalBytes);
  writeNumber(bytes, begun, 0);
  writeNumber(bytes, done, 8);
  return sealRecord(bytes);
}

/** Nothing was removed where there is no record. Throws CORRUPT. */
export function decodeRemoval(record: Uint8Array | undefined): RemovalRecord {
  if (record === undefined) return nothingRemoved;
  const bytes = asBuffer(record);
  if (bytes.length !== removalBytes) {
    throw corrupt(removalKey, `has ${bytes.length} bytes, not ${removalBytes}`);
  }
  if (!isSealed(bytes)) throw rotten(removalKey);
  return { begun: readNumber(bytes, 0, removalKey), done: readNumber(bytes, 8, removalKey) };
}

export const nothingRemoved: RemovalRecord = { begun: 0, done: 0 };

/**
 * u32 format, u64 revision, u32 sub, 2 × u32 content hash, 3 × u64: removal begun, done, compactedRevision.
 */
export function encodeStaging(record: StagingRecord): Uint8Array {
  const bytes = Buffer.allocUnsafe(stagingBytes);
  bytes.writeUInt32BE(storeFormatVersion, 0);
  writeNumber(bytes, record.revision, 4);
  bytes.writeUInt32BE(record.sub, 12);
  bytes.writeUInt32BE(record.contentHigh, 16);
  bytes.writeUInt32BE(record.contentLow, 20);
  writeNumber(bytes, record.removal.begun, 24);
  writeNumber(bytes, record.removal.done, 32);
  writeNumber(bytes, record.compactedRevision, 40);
  return sealRecord(bytes);
}

/** Throws CORRUPT, also when another version of kvorum wrote it: a snapshot can be received anew. */
export function decodeStaging(record: Uint8Array): StagingRecord {
  const bytes = asBuffer(record);
  if (bytes.length !== stagingBytes || bytes.readUInt32BE(0) !== storeFormatVersion || !isSealed(bytes)) {
    throw corrupt(stagingKey, `is not of store format ${storeFormatVersion}`);
  }
  return {
    revision: readNumber(bytes, 4, stagingKey),
    sub: bytes.readUInt32BE(12),
    contentHigh: bytes.readUInt32BE(16),
    contentLow: bytes.readUInt32BE(20),
    removal: { begun: readNumber(bytes, 24, stagingKey), done: readNumber(bytes, 32, stagingKey) },
    compactedRevision: readNumber(bytes, 40, stagingKey),
  };
}

/**
 * u32 format, u64 appliedIndex, u64 term, 2 × u32 state hash, 2 × u32 content hash, u64 revision, u64
 * clusterTimeMs, u64 wallTimeMs, u32 formatLevel, 2 × u32 hash of the tables; then, where there is anything
 * to say of it, u64 compactedRevision, u64 supersededBytes.
 */
export function encodeApplied(record: AppliedRecord): Uint8Array {
  // Older members of a cluster that was not raised yet must be able to read it.
  const isPlain = record.compactedRevision === 0 && record.supersededBytes === 0;
  const bytes = Buffer.allocUnsafe(isPlain ? plainAppliedBytes : appliedBytes);
  bytes.writeUInt32BE(isPlain ? plainFormatVersion : storeFormatVersion, 0);
  writeNumber(bytes, record.appliedIndex, 4);
  writeNumber(bytes, record.term, 12);
  bytes.writeUInt32BE(record.stateHigh, 20);
  bytes.writeUInt32BE(record.stateLow, 24);
  bytes.writeUInt32BE(record.contentHigh, 28);
  bytes.writeUInt32BE(record.contentLow, 32);
  writeNumber(bytes, record.revision, 36);
  writeNumber(bytes, record.clusterTimeMs, 44);
  writeNumber(bytes, record.wallTimeMs, 52);
  bytes.writeUInt32BE(record.formatLevel, 60);
  bytes.writeUInt32BE(record.tablesHigh, 64);
  bytes.writeUInt32BE(record.tablesLow, 68);
  if (!isPlain) {
    writeNumber(bytes, record.compactedRevision, 72);
    writeNumber(bytes, record.supersededBytes, 80);
  }
  return sealRecord(bytes);
}

/** Throws CORRUPT, also when a newer version of kvorum wrote it. */
export function decodeApplied(record: Uint8Array): AppliedRecord {
  const bytes = asBuffer(record);
  if (bytes.length < 4) throw corrupt(appliedKey, `has only ${bytes.length} bytes`);
  const version = bytes.readUInt32BE(0);
  // A newer version seals its record as this one does; without the seal the number itself is damaged.
  if (version > storeFormatVersion && isSealed(bytes)) {
    const formats = `store format ${version}; this version of kvorum reads ${storeFormatVersion}`;
    throw new KvorumError('CORRUPT', `the store is of ${formats}: use a newer kvorum`, {
      details: { record: appliedKey, newerFormat: true },
    });
  }
  if (!isSealed(bytes)) throw rotten(appliedKey);
  const isPlain = version === plainFormatVersion;
  const bytesExpected = isPlain ? plainAppliedBytes : appliedBytes;
  if ((!isPlain && version !== storeFormatVersion) || bytes.length !== bytesExpected) {
    throw corrupt(appliedKey, `has format ${version} and ${bytes.length} bytes, not ${bytesExpected}`);
  }
  return {
    appliedIndex: readNumber(bytes, 4, appliedKey),
    term: readNumber(bytes, 12, appliedKey),
    stateHigh: bytes.readUInt32BE(20),
    stateLow: bytes.readUInt32BE(24),
    contentHigh: bytes.readUInt32BE(28),
    contentLow: bytes.readUInt32BE(32),
    revision: readNumber(bytes, 36, appliedKey),
    clusterTimeMs: readNumber(bytes, 44, appliedKey),
    wallTimeMs: readNumber(bytes, 52, appliedKey),
    formatLevel: bytes.readUInt32BE(60),
    tablesHigh: bytes.readUInt32BE(64),
    tablesLow: bytes.readUInt32BE(68),
    compactedRevision: isPlain ? 0 : readNumber(bytes, 72, appliedKey),
    supersededBytes: isPlain ? 0 : readNumber(bytes, 80, appliedKey),
  };
}

/** Throws CORRUPT for a number of 2^53 or more. */
export function readNumber(source: Buffer, offset: number, storeKey: ByteString): number {
  const high = source.readUInt32BE(offset);
  if (high > 0x1f_ffff) throw corrupt(storeKey, `has a number of 2^53 or more at byte ${offset}`);
  return joinWords(high, source.readUInt32BE(offset + 4));
}

/** The error for a record whose check does not fit: it has the right form, and other bytes. */
export function rotten(storeKey: ByteString): KvorumError {
  return corrupt(storeKey, 'is not as it was written');
}

/**
 * The `CORRUPT` error for a record, which `details.record` names: the server knows by it that it is the store
 * that is damaged (storage/folder/damage.ts), and adds what to do.
 */
export function corrupt(storeKey: ByteString, what: string): KvorumError {
  const name = JSON.stringify(storeKey.slice(0, 100));
  return new KvorumError('CORRUPT', `the record ${name} of the store ${what}`, {
    details: { record: storeKey },
  });
}
