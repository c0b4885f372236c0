// One group in the making, or on its way to the store: the versions of some seconds, in the order of history.
// Small ones are kept as the bytes of their records, in blocks that later layers use again. As objects they
// lived just long enough to be moved to V8's old generation, 700 bytes of garbage there for each put. Must
// never give out a view into a block, but to the batch that is written of it.

import { lowerBound, pooledBytes, wordAt, writeWord, type ByteString } from '../base/bytes.js';
import type { KeySpan, Revision } from './commands.js';
import { checkBytes, sealRecord } from './records/record-check.js';
import {
  encodeLive,
  encodeTombstone,
  headBytes,
  liveKey,
  readHead,
  tombstoneKey,
  versionKey,
  writeHead,
  type Head,
  type HistoryPlace,
  type Version,
} from './records/schema.js';
import {
  encodeSuperseded,
  supersededKey,
  SupersededWriter,
  type SupersededRecord,
} from './records/superseded.js';
import {
  encodeVersion,
  readVersion,
  supersedingOf,
  versionRecordBytes,
  writeVersion,
} from './records/version-record.js';
import type { StoreOperation } from './store.js';

/**
 * Unsorted new keys of a layer are searched one by one up to this many; beyond, they are merged into the
 * sorted ones.
 */
const freshKeysMax = 256;
/** What a version takes on the way to the store beside its key (twice) and value, bytes. */
const versionOverheadBytes = 160;

const blockBytes = 65_536;
/** A version with a larger value stays as it is: to copy that for each reader costs more than an object. */
const packedValueBytesMax = 1_024;
/** Blocks that wait for the next layers: 16 MiB. */
const spareBlocksMax = 256;

// A version in a block: u32 where its record of `V/` begins, u32 where that ends, its record of `L/`, which
// gets its check when it is written, then that of `V/`.
const endAt = 4;
const headAt = 8;

/** A version, or where it is: the number of its block times `blockBytes`, and its place in that. */
type Kept = Version | number;

export class Layer {
  /** Estimated bytes of this layer's part of the batch. */
  bytes = 0;
  private readonly spareBlocks: Buffer[];
  private readonly blocks: Buffer[] = [];
  /** Of the last block. */
  private usedBytes = blockBytes;
  // Three columns of one table, ascending by revision and sub.
  private readonly revisions: Revision[] = [];
  private readonly subs: number[] = [];
  private readonly versions: Kept[] = [];
  /** The newest version or tombstone of each key. */
  private readonly heads = new Map<ByteString, Kept>();
  /** Keys whose newest state is a tombstone, or that had one, whose `T/` may be in the store. */
  private readonly onceDeleted = new Set<ByteString>();
  /** Invariant: `sorted` and `fresh` together are the keys of `heads`, each once. */
  private sorted: ByteString[] = [];
  private fresh: ByteString[] = [];

  /** `spareBlocks`: shared by all layers of a state machine. */
  constructor(spareBlocks: Buffer[]) {
    this.spareBlocks = spareBlocks;
  }

  get firstRevision(): Revision | undefined {
    return this.revisions[0];
  }

  /** Only to the newest layer. */
  add(version: Version): void {
    const { key, valueBytes } = version;
    const kept = valueBytes > packedValueBytesMax ? version : this.pack(version);
    this.revisions.push(version.modRevision);
    this.subs.push(version.sub);
    this.versions.push(kept);
    const { size } = this.heads;
    this.heads.set(key, kept);
    if (this.heads.size > size) this.fresh.push(key);
    if (version.deleted) this.onceDeleted.add(key);
    this.bytes += versionOverheadBytes + 2 * key.length + valueBytes;
  }

  /** The key that was added had a tombstone, whose `T/` an earlier group may have written. */
  clearTombstone(key: ByteString): void {
    this.onceDeleted.add(key);
  }

  /** The newest state that it has of a key. */
  head(key: ByteString): Head | undefined {
    const kept = this.heads.get(key);
    return kept === undefined ? undefined : this.headOf(kept);
  }

  /** The same with its value and its predecessor. */
  newest(key: ByteString): Version | undefined {
    const kept = this.heads.get(key);
    return kept === undefined ? undefined : this.versionOf(kept);
  }

  versionAt(revision: Revision, sub: number): Version | undefined {
    const at = this.position(revision, sub);
    if (this.revisions[at] !== revision || this.subs[at] !== sub) return undefined;
    return this.versionOf(this.versions[at] as Kept);
  }

  /** In their order, those behind a place and through a revision; adds at most `limit` to `versions`. */
  collectVersions(place: HistoryPlace, through: Revision, limit: number, versions: Version[]): void {
    const first = this.position(place.revision, place.sub + 1);
    const end = Math.min(first + limit, this.position(through + 1, 0));
    for (let at = first; at < end; at++) versions.push(this.versionOf(this.versions[at] as Kept));
  }

  /** The newest first. */
  *versionsAfter(revision: Revision): Generator<Version> {
    const first = this.position(revision + 1, 0);
    for (let at = this.versions.length - 1; at >= first; at--)
      yield this.versionOf(this.versions[at] as Kept);
  }

  /**
   * Appends the layer's first (reverse: last) keys of start .. end to `keys`, at least `limit` if there are
   * so many.
   */
  collectKeys(span: KeySpan, limit: number, reverse: boolean, keys: ByteString[]): void {
    if (this.fresh.length > freshKeysMax) this.mergeFresh();
    const { start, end } = span;
    let from = lowerBound(this.sorted, start);
    let to = end === undefined ? this.sorted.length : lowerBound(this.sorted, end);
    if (reverse) from = Math.max(from, to - limit);
    else to = Math.min(to, from + limit);
    for (let i = from; i < to; i++) keys.push(this.sorted[i] as ByteString);
    for (const key of this.fresh) {
      if (key >= start && (end === undefined || key < end)) keys.push(key);
    }
  }

  /**
   * All records of `V/`, `L/` and `T/` that bring the store to this layer's state, then `last`, made one by
   * one: a group may be large, and is written in slices. Only of a layer to which nothing is added any more.
   * Their bytes hold until `release`.
   */
  *operations(last: readonly StoreOperation[]): Generator<StoreOperation> {
    const superseded = new SupersededWriter();
    for (let at = 0; at < this.versions.length; at++) {
      const revision = this.revisions[at] as Revision;
      const sub = this.subs[at] as number;
      const value = this.versionRecordOf(this.versions[at] as Kept);
      yield { type: 'put', key: versionKey(revision, sub), value };
      const full = superseded.add(supersedingOf(value, revision, sub));
      if (full !== undefined) yield noteOf(full);
    }
    const rest = superseded.end();
    if (rest !== undefined) yield noteOf(rest);
    for (const { 0: key, 1: kept } of this.heads) {
      const wasDeleted = this.onceDeleted.has(key);
      if (wasDeleted && this.headOf(kept).deleted) {
        yield { type: 'delete', key: liveKey(key) };
        yield { type: 'put', key: tombstoneKey(key), value: encodeTombstone(this.headOf(kept)) };
      } else {
        yield { type: 'put', key: liveKey(key), value: this.liveRecordOf(kept) };
        if (wasDeleted) yield { type: 'delete', key: tombstoneKey(key) };
      }
    }
    yield* last;
  }

  /** Nothing is asked of it any more. */
  release(): void {
    for (const block of this.blocks.splice(0)) {
      if (this.spareBlocks.length < spareBlocksMax) this.spareBlocks.push(block);
    }
  }

  private pack(version: Version): number {
    const versionAt = headAt + headBytes(version) + checkBytes;
    const length = versionAt + versionRecordBytes(version);
    if (this.usedBytes + length > blockBytes) {
      this.blocks.push(this.spareBlocks.pop() ?? pooledBytes(blockBytes));
      this.usedBytes = 0;
    }
    const number = this.blocks.length - 1;
    const block = this.blocks[number] as Buffer;
    const at = this.usedBytes;
    this.usedBytes += length;
    writeWord(block, at + versionAt, at);
    writeWord(block, at + length, at + endAt);
    writeHead(block, version, at + headAt);
    writeVersion(block, version, at + versionAt);
    return number * blockBytes + at;
  }

  private blockOf(address: number): Buffer {
    return this.blocks[Math.floor(address / blockBytes)] as Buffer;
  }

  private headOf(kept: Kept): Head {
    return typeof kept === 'number' ? readHead(this.blockOf(kept), (kept % blockBytes) + headAt) : kept;
  }

  private versionOf(kept: Kept): Version {
    if (typeof kept !== 'number') return kept;
    const block = this.blockOf(kept);
    return readVersion(block, wordAt(block, kept % blockBytes), this.headOf(kept));
  }

  private versionRecordOf(kept: Kept): Uint8Array {
    if (typeof kept !== 'number') return encodeVersion(kept);
    const block = this.blockOf(kept);
    const at = kept % blockBytes;
    return block.subarray(wordAt(block, at), wordAt(block, at + endAt));
  }

  private liveRecordOf(kept: Kept): Uint8Array {
    if (typeof kept !== 'number') return encodeLive(kept);
    const block = this.blockOf(kept);
    const at = kept % blockBytes;
    return sealRecord(block.subarray(at + headAt, wordAt(block, at)));
  }

  /** Of the first version that is not before the place. */
  private position(revision: Revision, sub: number): number {
    let low = 0;
    let high = this.revisions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.revisions[middle] as Revision;
      if (found < revision || (found === revision && (this.subs[middle] as number) < sub)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private mergeFresh(): void {
    // Two runs, the first sorted: the engine's merge sort takes it as it is, so this is close to linear.
    this.sorted = this.sorted.concat(this.fresh.sort(compareKeys)).sort(compareKeys);
    this.fresh = [];
  }
}

/** For removals, which read it instead of history. */
function noteOf(superseded: SupersededRecord): StoreOperation {
  return { type: 'put', key: supersededKey(superseded.last), value: encodeSuperseded(superseded) };
}

/** Byte order, which for ByteStrings is the order of `<`. */
export function compareKeys(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
