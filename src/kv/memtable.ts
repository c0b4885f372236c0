// A memtable: a few seconds of versions in revision order, which are flushed to the store as one batch. Small
// versions are stored as encoded records in blocks that later memtables reuse. As objects they would live
// just long enough to reach V8's old generation, leaving 700 bytes of garbage there per put. Because blocks
// are reused, only the flush batch may receive views into them.

import { lowerBound, allocatePooled, uint32At, putUint32, type ByteString } from '../base/bytes.js';
import type { KeySpan, Revision } from './commands.js';
import { checksumBytes, writeChecksum } from './records/checksum.js';
import {
  encodeLive,
  encodeTombstone,
  latestMetaBytes,
  liveKey,
  readLatestMeta,
  tombstoneKey,
  versionKey,
  writeLatestMeta,
  type LatestKeyMeta,
  type HistoryPosition,
  type Version,
} from './records/schema.js';
import { encodeSuperseded, supersededKey, SupersededWriter, type SupersededRecord } from './records/superseded.js';
import {
  encodeVersion,
  readVersion,
  readPredecessorLink,
  versionRecordBytes,
  writeVersion,
} from './records/version-record.js';
import type { StoreOperation } from './store.js';

/** Up to this many new keys are kept unsorted and searched linearly. More are merged into the sorted keys. */
const unsortedKeysMax = 256;
/** The bytes that a version adds to a flush, in addition to its key (twice) and value. */
const versionOverheadBytes = 160;

const blockBytes = 65_536;
/** A version with a larger value stays an object, because copying it for each reader would cost more. */
const packedValueBytesMax = 1_024;
/** The size of the pool of reusable blocks: 16 MiB. */
const spareBlocksMax = 256;

// Layout of a version in a block: u32 start of its history (`V/`) record, u32 end of that record, its head
// (`L/`) record, which holds the key's metadata and gets its checksum at flush time, and then the `V/`
// record. records/schema.ts describes these records.
const recordEndFieldOffset = 4;
const latestMetaOffset = 8;

/**
 * A version object, or the address of a packed version: block number times `blockBytes`, plus the offset in
 * the block.
 */
type StoredVersion = Version | number;

export class Memtable {
  /** The estimated size of this memtable in the flush batch. */
  sizeBytes = 0;
  private readonly spareBlocks: Buffer[];
  private readonly blocks: Buffer[] = [];
  /** Bytes used in the last block. */
  private lastBlockUsedBytes = blockBytes;
  // Three parallel arrays, sorted by revision and then by `sub`, the position of a write within its revision.
  private readonly revisions: Revision[] = [];
  private readonly subRevisions: number[] = [];
  private readonly versions: StoredVersion[] = [];
  /** The newest version or tombstone of each key. */
  private readonly latestVersionByKey = new Map<ByteString, StoredVersion>();
  /** Keys that have or had a tombstone, so the store may hold a tombstone (`T/`) record for them. */
  private readonly everDeletedKeys = new Set<ByteString>();
  /** Invariant: `sortedKeys` and `unsortedKeys` together are the keys of `latestVersionByKey`, each once. */
  private sortedKeys: ByteString[] = [];
  private unsortedKeys: ByteString[] = [];

  /** `spareBlocks` is shared by all memtables of a state machine. */
  constructor(spareBlocks: Buffer[]) {
    this.spareBlocks = spareBlocks;
  }

  get firstRevision(): Revision | undefined {
    return this.revisions[0];
  }

  /** Must be called only on the active memtable. */
  add(version: Version): void {
    const { key, valueBytes } = version;
    const stored = valueBytes > packedValueBytesMax ? version : this.packVersion(version);
    this.revisions.push(version.modRevision);
    this.subRevisions.push(version.sub);
    this.versions.push(stored);
    const { size } = this.latestVersionByKey;
    this.latestVersionByKey.set(key, stored);
    if (this.latestVersionByKey.size > size) this.unsortedKeys.push(key);
    if (version.deleted) this.everDeletedKeys.add(key);
    this.sizeBytes += versionOverheadBytes + 2 * key.length + valueBytes;
  }

  /**
   * Records that the key just added had a tombstone. An earlier flush may have written the tombstone's `T/`
   * record, which this memtable's flush must then delete.
   */
  clearTombstone(key: ByteString): void {
    this.everDeletedKeys.add(key);
  }

  /** The key's latest state in this memtable. */
  latestMeta(key: ByteString): LatestKeyMeta | undefined {
    const stored = this.latestVersionByKey.get(key);
    return stored === undefined ? undefined : this.unpackLatestMeta(stored);
  }

  /** Like `latestMeta`, with the value and the link to the previous version. */
  newestVersion(key: ByteString): Version | undefined {
    const stored = this.latestVersionByKey.get(key);
    return stored === undefined ? undefined : this.unpackVersion(stored);
  }

  versionAt(revision: Revision, sub: number): Version | undefined {
    const at = this.firstIndexFrom(revision, sub);
    if (this.revisions[at] !== revision || this.subRevisions[at] !== sub) return undefined;
    return this.unpackVersion(this.versions[at] as StoredVersion);
  }

  /**
   * Appends up to `limit` versions to `versions`, in order, from after `position` through revision `through`.
   */
  collectVersions(position: HistoryPosition, through: Revision, limit: number, versions: Version[]): void {
    const first = this.firstIndexFrom(position.revision, position.sub + 1);
    const end = Math.min(first + limit, this.firstIndexFrom(through + 1, 0));
    for (let at = first; at < end; at++) versions.push(this.unpackVersion(this.versions[at] as StoredVersion));
  }

  /** Yields the newest first. */
  *versionsAfter(revision: Revision): Generator<Version> {
    const first = this.firstIndexFrom(revision + 1, 0);
    for (let at = this.versions.length - 1; at >= first; at--)
      yield this.unpackVersion(this.versions[at] as StoredVersion);
  }

  /**
   * Appends the first keys of the span (the last, if `reverse`) to `keys`: at least `limit`, if that many
   * exist.
   */
  collectKeys(span: KeySpan, limit: number, reverse: boolean, keys: ByteString[]): void {
    if (this.unsortedKeys.length > unsortedKeysMax) this.mergeUnsorted();
    const { start, end } = span;
    let from = lowerBound(this.sortedKeys, start);
    let to = end === undefined ? this.sortedKeys.length : lowerBound(this.sortedKeys, end);
    if (reverse) from = Math.max(from, to - limit);
    else to = Math.min(to, from + limit);
    for (let i = from; i < to; i++) keys.push(this.sortedKeys[i] as ByteString);
    for (const key of this.unsortedKeys) {
      if (key >= start && (end === undefined || key < end)) keys.push(key);
    }
  }

  /**
   * Yields the `V/`, `L/` and `T/` operations that bring the store to this memtable's state, followed by
   * `last`. They are generated lazily because a large flush is written in slices. The memtable must be
   * frozen. The bytes stay valid until `release`.
   */
  *flushOperations(last: readonly StoreOperation[]): Generator<StoreOperation> {
    const superseded = new SupersededWriter();
    for (let at = 0; at < this.versions.length; at++) {
      const revision = this.revisions[at] as Revision;
      const sub = this.subRevisions[at] as number;
      const value = this.toVersionRecord(this.versions[at] as StoredVersion);
      yield { type: 'put', key: versionKey(revision, sub), value };
      const full = superseded.add(readPredecessorLink(value, revision, sub));
      if (full !== undefined) yield putSupersededRecord(full);
    }
    const rest = superseded.end();
    if (rest !== undefined) yield putSupersededRecord(rest);
    for (const { 0: key, 1: stored } of this.latestVersionByKey) {
      const wasDeleted = this.everDeletedKeys.has(key);
      if (wasDeleted && this.unpackLatestMeta(stored).deleted) {
        yield { type: 'delete', key: liveKey(key) };
        yield { type: 'put', key: tombstoneKey(key), value: encodeTombstone(this.unpackLatestMeta(stored)) };
      } else {
        yield { type: 'put', key: liveKey(key), value: this.toLiveRecord(stored) };
        if (wasDeleted) yield { type: 'delete', key: tombstoneKey(key) };
      }
    }
    yield* last;
  }

  /** Returns the blocks to the pool. The memtable must not be read afterwards. */
  release(): void {
    for (const block of this.blocks.splice(0)) {
      if (this.spareBlocks.length < spareBlocksMax) this.spareBlocks.push(block);
    }
  }

  private packVersion(version: Version): number {
    const versionAt = latestMetaOffset + latestMetaBytes(version) + checksumBytes;
    const length = versionAt + versionRecordBytes(version);
    if (this.lastBlockUsedBytes + length > blockBytes) {
      this.blocks.push(this.spareBlocks.pop() ?? allocatePooled(blockBytes));
      this.lastBlockUsedBytes = 0;
    }
    const number = this.blocks.length - 1;
    const block = this.blocks[number] as Buffer;
    const at = this.lastBlockUsedBytes;
    this.lastBlockUsedBytes += length;
    putUint32(block, at + versionAt, at);
    putUint32(block, at + length, at + recordEndFieldOffset);
    writeLatestMeta(block, version, at + latestMetaOffset);
    writeVersion(block, version, at + versionAt);
    return number * blockBytes + at;
  }

  private blockAt(address: number): Buffer {
    return this.blocks[Math.floor(address / blockBytes)] as Buffer;
  }

  private unpackLatestMeta(stored: StoredVersion): LatestKeyMeta {
    return typeof stored === 'number'
      ? readLatestMeta(this.blockAt(stored), (stored % blockBytes) + latestMetaOffset)
      : stored;
  }

  private unpackVersion(stored: StoredVersion): Version {
    if (typeof stored !== 'number') return stored;
    const block = this.blockAt(stored);
    return readVersion(block, uint32At(block, stored % blockBytes), this.unpackLatestMeta(stored));
  }

  private toVersionRecord(stored: StoredVersion): Uint8Array {
    if (typeof stored !== 'number') return encodeVersion(stored);
    const block = this.blockAt(stored);
    const at = stored % blockBytes;
    return block.subarray(uint32At(block, at), uint32At(block, at + recordEndFieldOffset));
  }

  private toLiveRecord(stored: StoredVersion): Uint8Array {
    if (typeof stored !== 'number') return encodeLive(stored);
    const block = this.blockAt(stored);
    const at = stored % blockBytes;
    return writeChecksum(block.subarray(at + latestMetaOffset, uint32At(block, at)));
  }

  /** The index of the first version at or after (`revision`, `sub`). */
  private firstIndexFrom(revision: Revision, sub: number): number {
    let low = 0;
    let high = this.revisions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.revisions[middle] as Revision;
      if (found < revision || (found === revision && (this.subRevisions[middle] as number) < sub)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private mergeUnsorted(): void {
    // Both runs are sorted, which V8's merge sort detects, so this is close to linear.
    this.sortedKeys = this.sortedKeys.concat(this.unsortedKeys.sort(compareKeys)).sort(compareKeys);
    this.unsortedKeys = [];
  }
}

/** Writes a record of superseded versions, which garbage collection reads instead of scanning history. */
function putSupersededRecord(superseded: SupersededRecord): StoreOperation {
  return { type: 'put', key: supersededKey(superseded.lastRevision), value: encodeSuperseded(superseded) };
}

/** Byte order, which for ByteStrings is the order of `<`. */
export function compareKeys(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
