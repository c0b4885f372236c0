// The key cache: the values of recently read keys with their heads (latest metadata), and the recently used heads that
// the key index lacks. The cache is stored in two flat arrays. As objects, each key takes 220 bytes, and every V8
// garbage collection has to visit all keys.
//
// The cache holds only the latest state of a key and never affects results: a state machine with an empty
// cache, as after a restart, computes the same results.
//
// Records are stored consecutively in a ring. The oldest are evicted unless they were used since the last
// pass (the clock algorithm). A hash index maps each key to exactly one bucket of eight slots. A full bucket
// evicts a key, so keys chosen to collide only cause more store reads.

import {
  matchesByteStringAt,
  copyToPooled,
  uint32At,
  writeByteString,
  putUint32,
  type ByteString,
} from '../base/bytes.js';
import { latestMetaBytes, readLatestMeta, writeLatestMeta, type LatestKeyMeta } from './records/schema.js';

// Record layout: u32 record length, u32 slot, u32 key length, u8 used in this pass, u8 has value; then the
// key, head and value, and possibly unused space left from an earlier state.
const slotOffset = 4;
const keyLengthOffset = 8;
const recentlyUsedFlagOffset = 12;
const hasValueFlagOffset = 13;
const keyOffset = 14;

/** A slot is two words: the key's hash, and the offset of its record plus 1 (0 if the slot is free). */
const wordsPerSlot = 2;
/** Eight slots, which is one CPU cache line. */
const wordsPerBucket = 16;
/** One bucket per this many cache bytes. With the smallest records, two thirds of the slots are in use. */
const bytesPerBucket = 512;
const noSlot = -1;

/**
 * Values up to this size are cached without a further admission check. It is also the most unused space that
 * a record keeps when the key's state shrinks.
 */
const smallValueBytesMax = 4_096;
/** A value larger than this fraction of the cache is always read from the store. */
const valueFractionMax = 1 / 32;
/**
 * The initial size of the cache. Most stores are small, so the cache grows only when it is full or too small
 * for a value.
 */
const initialBytesMax = 131_072;
/**
 * A full cache admits every seventh new key. Otherwise a cyclic scan over more keys than fit would always
 * evict a key that is needed sooner, and never get a hit.
 */
const admitEveryNthKey = 7;
/**
 * Bounds the work of one eviction when all records are in use: recently used records get a second chance only
 * up to the new record's length plus this many bytes.
 */
const secondChanceBytesMax = 8_192;

export class KeyCache {
  private bytesMax: number;
  private readonly valueBytesMax: number;
  private ring: RingBuffer;

  /** `capacityBytes` covers records and index together. 0 disables the cache. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.valueBytesMax = bytesMax * valueFractionMax;
    this.ring = new RingBuffer(Math.min(bytesMax, initialBytesMax));
  }

  /** The size of the index plus the part of the ring that has been written. */
  get usedBytes(): number {
    return this.ring.usedBytes;
  }

  get(key: ByteString): LatestKeyMeta | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === noSlot) return undefined;
    ring.records[at + recentlyUsedFlagOffset] = 1;
    return readLatestMeta(ring.records, at + keyOffset + key.length);
  }

  has(key: ByteString): boolean {
    return this.ring.find(key) !== noSlot;
  }

  /** Gives up a part of the budget for good, and returns that memory. Only the records that lay in it are evicted. */
  cede(bytes: number): Buffer {
    this.bytesMax -= bytes;
    const { ring } = this;
    const isInRing = ring.capacityBytes > this.bytesMax && ring.records.length >= bytes;
    return isInRing ? ring.cutOff(bytes) : Buffer.allocUnsafeSlow(bytes);
  }

  /** Returns a copy of the key's value if it is cached. `head` must be the key's latest state. */
  getValue(key: ByteString, head: LatestKeyMeta): Uint8Array | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === noSlot || ring.records[at + hasValueFlagOffset] === 0) return undefined;
    const valueAt = at + keyOffset + key.length + latestMetaBytes(head);
    return copyToPooled(ring.records.subarray(valueAt, valueAt + head.valueBytes));
  }

  /** Records the latest state of a key. Must be called for every write of a key that the cache has. */
  set(key: ByteString, head: LatestKeyMeta): void {
    if (this.ring.isFull) this.grow();
    if (this.ring.find(key) !== noSlot || this.ring.shouldAdmitNewKey()) this.write(key, head, undefined);
  }

  /** Caches the value of the key's latest state. The caller has verified its checksum. */
  setValue(key: ByteString, head: LatestKeyMeta, value: Uint8Array): void {
    const at = this.ring.find(key);
    if (at === noSlot || this.ring.records[at + hasValueFlagOffset] === 1) return;
    if (value.length > smallValueBytesMax) {
      if (value.length > this.valueBytesMax) return;
      if (value.length > this.ring.capacityBytes * valueFractionMax) this.grow();
      if (!this.ring.shouldAdmitNewKey()) return;
    }
    this.write(key, head, value);
  }

  private grow(): void {
    const { ring: small } = this;
    if (small.capacityBytes >= this.bytesMax) return;
    this.ring = new RingBuffer(this.bytesMax);
    for (const [key, head] of small.heads()) this.write(key, head, undefined);
  }

  private write(key: ByteString, head: LatestKeyMeta, value: Uint8Array | undefined): void {
    const { ring } = this;
    const valueAt = keyOffset + key.length + latestMetaBytes(head);
    const at = ring.reserve(key, valueAt + (value?.length ?? 0));
    if (at === noSlot) return;
    writeLatestMeta(ring.records, head, at + keyOffset + key.length);
    ring.records[at + hasValueFlagOffset] = value === undefined ? 0 : 1;
    if (value !== undefined) ring.records.set(value, at + valueAt);
  }
}

/** The ring of records and its index. A record is live as long as its slot points to it. */
class RingBuffer {
  capacityBytes: number;
  records: Buffer;
  /** Once the ring is full, each new record evicts others. */
  isFull = false;
  private readonly slots: Int32Array;
  private readonly bucketCount: number;
  // Records of the current pass lie before `writeOffset`; those of the previous pass lie between `oldestOffset` and `end`.
  private writeOffset = 0;
  private oldestOffset = 0;
  private endOffset = 0;
  private admissionCount = 0;
  // The last lookup is remembered, because a write reads its key and then updates it.
  private lastKey: ByteString | undefined;
  private lastHash = 0;
  private lastSlot = noSlot;

  constructor(capacityBytes: number) {
    this.capacityBytes = capacityBytes;
    this.bucketCount = Math.max(1, Math.floor(capacityBytes / bytesPerBucket));
    this.slots = new Int32Array(this.bucketCount * wordsPerBucket);
    this.records = Buffer.allocUnsafeSlow(Math.max(0, capacityBytes - this.slots.byteLength));
  }

  get usedBytes(): number {
    return this.slots.byteLength + Math.min(this.records.length, Math.max(this.writeOffset, this.endOffset));
  }

  /** Removes the last bytes from the ring, and returns them. */
  cutOff(bytes: number): Buffer {
    const { records } = this;
    const length = records.length - bytes;
    this.endOffset = this.evictBeyond(length, this.oldestOffset, this.endOffset);
    this.writeOffset = this.evictBeyond(length, 0, this.writeOffset);
    this.lastKey = undefined;
    this.capacityBytes -= bytes;
    this.records = records.subarray(0, length);
    return records.subarray(length);
  }

  *heads(): Generator<[ByteString, LatestKeyMeta]> {
    const { records, slots } = this;
    for (let slot = 0; slot < slots.length; slot += wordsPerSlot) {
      const at = this.recordOffset(slot);
      if (at === noSlot) continue;
      const headAt = at + keyOffset + uint32At(records, at + keyLengthOffset);
      yield [records.toString('latin1', at + keyOffset, headAt), readLatestMeta(records, headAt)];
    }
  }

  /** Whether to admit a key that is not cached. */
  shouldAdmitNewKey(): boolean {
    if (!this.isFull) return true;
    this.admissionCount = (this.admissionCount + 1) % admitEveryNthKey;
    return this.admissionCount === 0;
  }

  /** The offset of the key's record, or `noSlot`. */
  find(key: ByteString): number {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastHash = hashKey(key);
      this.lastSlot = this.findSlot(key, this.lastHash);
    }
    return this.lastSlot === noSlot ? noSlot : this.recordOffset(this.lastSlot);
  }

  /**
   * Returns the offset of a record for the key with at least this length. If it cannot fit, evicts the key
   * and returns `noSlot`.
   */
  reserve(key: ByteString, length: number): number {
    const { records, slots } = this;
    const before = this.find(key);
    if (before !== noSlot) {
      // Reuse the record only if little of it stays unused. This releases the space of a large value, which
      // may never be read again.
      const spareBytes = uint32At(records, before) - length;
      if (spareBytes >= 0 && spareBytes <= smallValueBytesMax) return before;
      slots[this.lastSlot + 1] = 0;
      this.lastSlot = noSlot;
    }
    if (length > records.length) return noSlot;
    const at = this.allocate(length);
    const slot = this.chooseSlot(this.lastHash);
    slots[slot] = this.lastHash;
    slots[slot + 1] = at + 1;
    this.lastSlot = slot;
    putUint32(records, length, at);
    putUint32(records, slot, at + slotOffset);
    putUint32(records, key.length, at + keyLengthOffset);
    records[at + recentlyUsedFlagOffset] = 0;
    writeByteString(records, at + keyOffset, key);
    return at;
  }

  /** Evicts those records between `from` and `to` that end after `limit`, and returns where the others end. */
  private evictBeyond(limit: number, from: number, to: number): number {
    const { records, slots } = this;
    if (to <= limit) return to;
    let keptEnd = from;
    for (let at = from; at < to; at += uint32At(records, at)) {
      const slot = uint32At(records, at + slotOffset);
      const end = at + uint32At(records, at);
      if (end <= limit) keptEnd = end;
      else if (this.recordOffset(slot) === at) slots[slot + 1] = 0;
    }
    return keptEnd;
  }

  private recordOffset(slot: number): number {
    return (this.slots[slot + 1] as number) - 1;
  }

  private findSlot(key: ByteString, hash: number): number {
    const { records, slots } = this;
    const first = (hash % this.bucketCount) * wordsPerBucket;
    for (let slot = first; slot < first + wordsPerBucket; slot += wordsPerSlot) {
      if (slots[slot] !== hash) continue;
      const at = this.recordOffset(slot);
      if (at === noSlot || uint32At(records, at + keyLengthOffset) !== key.length) continue;
      if (matchesByteStringAt(records, key, at + keyOffset)) return slot;
    }
    return noSlot;
  }

  /** Picks a slot in the hash's bucket: a free one, else preferably one whose key was not used recently. */
  private chooseSlot(hash: number): number {
    const first = (hash % this.bucketCount) * wordsPerBucket;
    const end = first + wordsPerBucket;
    for (let slot = first; slot < end; slot += wordsPerSlot) if (this.recordOffset(slot) === noSlot) return slot;
    for (let slot = first; slot < end; slot += wordsPerSlot) {
      if (this.records[this.recordOffset(slot) + recentlyUsedFlagOffset] === 0) return slot;
    }
    return first;
  }

  /** Allocates space for a record, which must fit in the ring. */
  private allocate(length: number): number {
    let sparedBytes = 0;
    for (;;) {
      const hasOlder = this.oldestOffset < this.endOffset;
      if (this.writeOffset + length <= (hasOlder ? this.oldestOffset : this.records.length)) break;
      if (!hasOlder) this.wrapAround();
      else sparedBytes += this.evictOldest(sparedBytes < secondChanceBytesMax + length);
    }
    this.writeOffset += length;
    return this.writeOffset - length;
  }

  private wrapAround(): void {
    this.isFull = true;
    this.endOffset = this.writeOffset;
    this.writeOffset = 0;
    this.oldestOffset = 0;
  }

  /**
   * Evicts the oldest record and returns 0, or gives it a second chance as the newest and returns its length.
   */
  private evictOldest(maySpare: boolean): number {
    const { records, slots, oldestOffset: at } = this;
    const slot = uint32At(records, at + slotOffset);
    this.oldestOffset += uint32At(records, at);
    if (this.recordOffset(slot) !== at) return 0;
    if (!maySpare || records[at + recentlyUsedFlagOffset] === 0) {
      slots[slot + 1] = 0;
      return 0;
    }
    records[at + recentlyUsedFlagOffset] = 0;
    records.copyWithin(this.writeOffset, at, this.oldestOffset);
    slots[slot + 1] = this.writeOffset + 1;
    this.writeOffset += this.oldestOffset - at;
    return this.oldestOffset - at;
  }
}

/** 31 bits: FNV-1a, with its upper bits mixed into the lower ones. */
function hashKey(key: ByteString): number {
  let hash = 0x811c_9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return (hash ^ (hash >>> 15)) & 0x7fff_ffff;
}
