// Encodes the `G/` records, which list the history positions that each flush superseded. Garbage collection
// reads them instead of scanning history. They are a local optimization, and a store works without them.

import { asBuffer, putUint64, putUint32, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from './checksum.js';
import {
  corruptRecordError,
  readNumber,
  checksumError,
  supersededPrefix,
  versionKey,
  type HistoryPosition,
} from './schema.js';

/** A version or deletion, and the position that it superseded: (0, 0) if none. */
export interface PredecessorLink extends HistoryPosition {
  readonly deleted: boolean;
  readonly previousRevision: Revision;
  readonly previousSub: number;
}

/** Covers the revisions `firstRevision` through `last`. */
export interface SupersededRecord {
  readonly firstRevision: Revision;
  readonly lastRevision: Revision;
  /** The deletions and the versions that superseded another, in history order. */
  readonly versions: readonly PredecessorLink[];
}

const headerBytes = 16;
/** u64 revision, u32 sub, u8 whether it is a deletion, u64 previousRevision, u32 previousSub. */
const versionBytes = 25;

/** `last` is the last revision that the record covers. */
export function supersededKey(last: Revision): ByteString {
  return supersededPrefix + versionKey(last, 0).slice(supersededPrefix.length);
}

export function encodeSuperseded({ firstRevision, lastRevision, versions }: SupersededRecord): Uint8Array {
  const bytes = Buffer.allocUnsafe(headerBytes + versionBytes * versions.length + checksumBytes);
  putUint64(bytes, firstRevision, 0);
  putUint64(bytes, lastRevision, 8);
  let at = headerBytes;
  for (const { revision, sub, deleted, previousRevision, previousSub } of versions) {
    putUint64(bytes, revision, at);
    putUint32(bytes, sub, at + 8);
    bytes[at + 12] = deleted ? 1 : 0;
    putUint64(bytes, previousRevision, at + 13);
    putUint32(bytes, previousSub, at + 21);
    at += versionBytes;
  }
  return writeChecksum(bytes);
}

/** Throws CORRUPT. */
export function decodeSuperseded(storeKey: ByteString, record: Uint8Array): SupersededRecord {
  const bytes = asBuffer(record);
  const end = bytes.length - checksumBytes;
  if (end < headerBytes || (end - headerBytes) % versionBytes !== 0) {
    throw corruptRecordError(storeKey, `has ${bytes.length} bytes, which is not a valid length`);
  }
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  const versions: PredecessorLink[] = [];
  for (let at = headerBytes; at < end; at += versionBytes) {
    versions.push({
      revision: readNumber(bytes, at, storeKey),
      sub: bytes.readUInt32BE(at + 8),
      deleted: bytes[at + 12] === 1,
      previousRevision: readNumber(bytes, at + 13, storeKey),
      previousSub: bytes.readUInt32BE(at + 21),
    });
  }
  return { firstRevision: readNumber(bytes, 0, storeKey), lastRevision: readNumber(bytes, 8, storeKey), versions };
}

/** Versions per record. A revision is never split, so a record may hold more. */
const versionsPerRecord = 4_096;

/** Groups versions, given in history order, into records. */
export class SupersededWriter {
  private firstRevision: Revision | undefined;
  private lastRevision: Revision = 0;
  private versions: PredecessorLink[] = [];

  /** Adds a version. If the current record was full, returns it; it ends before this version. */
  add(version: PredecessorLink): SupersededRecord | undefined {
    const { revision, deleted, previousRevision } = version;
    const isFull = this.versions.length >= versionsPerRecord && revision > this.lastRevision;
    const full = isFull ? this.end() : undefined;
    this.firstRevision ??= revision;
    this.lastRevision = revision;
    if (deleted || previousRevision !== 0) this.versions.push(version);
    return full;
  }

  /** Returns the last record, or `undefined` if nothing was added. */
  end(): SupersededRecord | undefined {
    const { firstRevision, lastRevision, versions } = this;
    if (firstRevision === undefined) return undefined;
    this.firstRevision = undefined;
    this.versions = [];
    return { firstRevision, lastRevision, versions };
  }
}
