// What the versions of a group have superseded, by place alone: so that compaction need not read history to
// find out what is superfluous in it. A help of this store only, which it can do without.

import { asBuffer, writeNumber, writeWord, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { checkBytes, isSealed, sealRecord } from './record-check.js';
import { corrupt, readNumber, rotten, supersededPrefix, versionKey, type HistoryPlace } from './schema.js';

/** A version or deletion, and what it superseded; 0, 0 when that was nothing. */
export interface Superseding extends HistoryPlace {
  readonly deleted: boolean;
  readonly previousRevision: Revision;
  readonly previousSub: number;
}

/** Of all revisions from `first` through that of the last one. */
export interface SupersededRecord {
  readonly first: Revision;
  readonly last: Revision;
  /** Those that have superseded something, or are deletions; in their order. */
  readonly versions: readonly Superseding[];
}

const headerBytes = 16;
/** u64 revision, u32 sub, u8 whether it is a deletion, u64 previousRevision, u32 previousSub. */
const versionBytes = 25;

/** `last`: the last revision that the record is about. */
export function supersededKey(last: Revision): ByteString {
  return supersededPrefix + versionKey(last, 0).slice(supersededPrefix.length);
}

export function encodeSuperseded({ first, last, versions }: SupersededRecord): Uint8Array {
  const bytes = Buffer.allocUnsafe(headerBytes + versionBytes * versions.length + checkBytes);
  writeNumber(bytes, first, 0);
  writeNumber(bytes, last, 8);
  let at = headerBytes;
  for (const { revision, sub, deleted, previousRevision, previousSub } of versions) {
    writeNumber(bytes, revision, at);
    writeWord(bytes, sub, at + 8);
    bytes[at + 12] = deleted ? 1 : 0;
    writeNumber(bytes, previousRevision, at + 13);
    writeWord(bytes, previousSub, at + 21);
    at += versionBytes;
  }
  return sealRecord(bytes);
}

/** Throws CORRUPT. */
export function decodeSuperseded(storeKey: ByteString, record: Uint8Array): SupersededRecord {
  const bytes = asBuffer(record);
  const end = bytes.length - checkBytes;
  if (end < headerBytes || (end - headerBytes) % versionBytes !== 0) {
    throw corrupt(storeKey, `has ${bytes.length} bytes, which no number of versions takes`);
  }
  if (!isSealed(bytes)) throw rotten(storeKey);
  const versions: Superseding[] = [];
  for (let at = headerBytes; at < end; at += versionBytes) {
    versions.push({
      revision: readNumber(bytes, at, storeKey),
      sub: bytes.readUInt32BE(at + 8),
      deleted: bytes[at + 12] === 1,
      previousRevision: readNumber(bytes, at + 13, storeKey),
      previousSub: bytes.readUInt32BE(at + 21),
    });
  }
  return { first: readNumber(bytes, 0, storeKey), last: readNumber(bytes, 8, storeKey), versions };
}

/** Versions in one record, or those of one larger revision. */
const recordVersions = 4_096;

/** Gathers versions in their order into records. */
export class SupersededWriter {
  private first: Revision | undefined;
  private last: Revision = 0;
  private versions: Superseding[] = [];

  /** A record that is full, and ends before this version. */
  add(version: Superseding): SupersededRecord | undefined {
    const { revision, deleted, previousRevision } = version;
    const isFull = this.versions.length >= recordVersions && revision > this.last;
    const full = isFull ? this.end() : undefined;
    this.first ??= revision;
    this.last = revision;
    if (deleted || previousRevision !== 0) this.versions.push(version);
    return full;
  }

  /** What is left; `undefined`: nothing was added. */
  end(): SupersededRecord | undefined {
    const { first, last, versions } = this;
    if (first === undefined) return undefined;
    this.first = undefined;
    this.versions = [];
    return { first, last, versions };
  }
}
