// The key cache: the head (latest metadata) and value of recently used keys. The cache is stored in two flat
// arrays. As objects, each key took 220 bytes (several times as much until V8 freed the garbage), and every
// V8 garbage collection had to visit all keys.
//
// The cache holds only the latest state of a key and never affects results: a state machine with an empty
// cache, as after a restart, computes the same results.
//
// Records are stored consecutively in a ring. The oldest are evicted unless they were used since the last
// pass (the clock algorithm). A hash index maps each key to exactly one bucket of eight slots. A full bucket
// evicts a key, so keys chosen to collide only cause more store reads.

import { hasByteString, pooledCopy, uint32At, writeByteString, putUint32, type ByteString } from '../base/bytes.js';
import { headBytes, readHead, writeHead, type Head } from './records/schema.js';

// Record layout: u32 record length, u32 slot, u32 key length, u8 used in this pass, u8 has value; then the
// key, head and value, and possibly unused space left from an earlier state.
const slotOffset = 4;
const keyLengthOffset = 8;
const isUsedOffset = 12;
const hasValueOffset = 13;
const keyOffset = 14;

/** A slot is two words: the key's hash, and the offset of its record plus 1 (0 if the slot is free). */
const slotWords = 2;
/** Eight slots, which is one CPU cache line. */
const bucketWords = 16;
/** One bucket per this many cache bytes. With the smallest records, two thirds of the slots are in use. */
const bytesPerBucket = 512;
const none = -1;

/**
 * Values up to this size are cached without a further admission check. It is also the most unused space that
 * a record keeps when the key's state shrinks.
 */
const smallValueBytes = 4_096;
/** A value larger than this fraction of the cache is always read from the store. */
const valueShareMax = 1 / 32;
/**
 * The initial size of the cache. Most stores are small, so the cache grows only when it is full or too small
 * for a value.
 */
const initialBytesMax = 131_072;
/**
 * A full cache admits every seventh new key. Otherwise a cyclic scan over more keys than fit would always
 * evict a key that is needed sooner, and never get a hit.
 */
const admissionInterval = 7;
/**
 * Bounds the work of one eviction when all records are in use: recently used records get a second chance only
 * up to the new record's length plus this many bytes.
 */
const secondChanceBytesMax = 8_192;

export class KeyCache {
  private readonly bytesMax: number;
  private ring: Ring;

  /** `bytesMax` covers records and index together. 0 disables the cache. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.ring = new Ring(Math.min(bytesMax, initialBytesMax));
  }

  /** The size of the index plus the part of the ring that has been written. */
  get usedBytes(): number {
    return this.ring.usedBytes;
  }

  get(key: ByteString): Head | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === none) return undefined;
    ring.records[at + isUsedOffset] = 1;
    return readHead(ring.records, at + keyOffset + key.length);
  }

  /** Returns a copy of the key's value if it is cached. `head` must be the key's latest state. */
  getValue(key: ByteString, head: Head): Uint8Array | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === none || ring.records[at + hasValueOffset] === 0) return undefined;
    const valueAt = at + keyOffset + key.length + headBytes(head);
    return pooledCopy(ring.records.subarray(valueAt, valueAt + head.valueBytes));
  }

  /** Records the latest state of a key. Must be called for every write. */
  set(key: ByteString, head: Head): void {
    if (this.ring.isFull) this.grow();
    if (this.ring.find(key) !== none || this.ring.admits()) this.write(key, head, undefined);
  }

  /** Caches the value of the key's latest state. The caller has verified its checksum. */
  setValue(key: ByteString, head: Head, value: Uint8Array): void {
    const at = this.ring.find(key);
    if (at === none || this.ring.records[at + hasValueOffset] === 1) return;
    if (value.length > smallValueBytes) {
      if (value.length > this.bytesMax * valueShareMax) return;
      if (value.length > this.ring.bytes * valueShareMax) this.grow();
      if (!this.ring.admits()) return;
    }
    this.write(key, head, value);
  }

  private grow(): void {
    if (this.ring.bytes < this.bytesMax) this.ring = new Ring(this.bytesMax);
  }

  private write(key: ByteString, head: Head, value: Uint8Array | undefined): void {
    const { ring } = this;
    const valueAt = keyOffset + key.length + headBytes(head);
    const at = ring.reserve(key, valueAt + (value?.length ?? 0));
    if (at === none) return;
    writeHead(ring.records, head, at + keyOffset + key.length);
    ring.records[at + hasValueOffset] = value === undefined ? 0 : 1;
    if (value !== undefined) ring.records.set(value, at + valueAt);
  }
}

/** The ring of records and its index. A record is live as long as its slot points to it. */
class Ring {
  readonly bytes: number;
  readonly records: Buffer;
  /** Once the ring is full, each new record evicts others. */
  isFull = false;
  private readonly slots: Int32Array;
  private readonly buckets: number;
  // Records of the current pass lie before `next`; those of the previous pass lie between `oldest` and `end`.
  private next = 0;
  private oldest = 0;
  private end = 0;
  private admissionCount = 0;
  // The last lookup is remembered, because a write reads its key and then updates it.
  private lastKey: ByteString | undefined;
  private lastHash = 0;
  private lastSlot = none;

  constructor(bytes: number) {
    this.bytes = bytes;
    this.buckets = Math.max(1, Math.floor(bytes / bytesPerBucket));
    this.slots = new Int32Array(this.buckets * bucketWords);
    this.records = Buffer.allocUnsafeSlow(Math.max(0, bytes - this.slots.byteLength));
  }

  get usedBytes(): number {
    return this.slots.byteLength + Math.max(this.next, this.end);
  }

  /** Whether to admit a key that is not cached. */
  admits(): boolean {
    if (!this.isFull) return true;
    this.admissionCount = (this.admissionCount + 1) % admissionInterval;
    return this.admissionCount === 0;
  }

  /** The offset of the key's record, or `none`. */
  find(key: ByteString): number {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastHash = hashKey(key);
      this.lastSlot = this.findSlot(key, this.lastHash);
    }
    return this.lastSlot === none ? none : this.recordOffset(this.lastSlot);
  }

  /**
   * Returns the offset of a record for the key with at least this length. If it cannot fit, evicts the key
   * and returns `none`.
   */
  reserve(key: ByteString, length: number): number {
    const { records, slots } = this;
    const before = this.find(key);
    if (before !== none) {
      // Reuse the record only if little of it stays unused. This releases the space of a large value, which
      // may never be read again.
      const spareBytes = uint32At(records, before) - length;
      if (spareBytes >= 0 && spareBytes <= smallValueBytes) return before;
      slots[this.lastSlot + 1] = 0;
      this.lastSlot = none;
    }
    if (length > records.length) return none;
    const at = this.allocate(length);
    const slot = this.slotFor(this.lastHash);
    slots[slot] = this.lastHash;
    slots[slot + 1] = at + 1;
    this.lastSlot = slot;
    putUint32(records, length, at);
    putUint32(records, slot, at + slotOffset);
    putUint32(records, key.length, at + keyLengthOffset);
    records[at + isUsedOffset] = 0;
    writeByteString(records, at + keyOffset, key);
    return at;
  }

  private recordOffset(slot: number): number {
    return (this.slots[slot + 1] as number) - 1;
  }

  private findSlot(key: ByteString, hash: number): number {
    const { records, slots } = this;
    const first = (hash % this.buckets) * bucketWords;
    for (let slot = first; slot < first + bucketWords; slot += slotWords) {
      if (slots[slot] !== hash) continue;
      const at = this.recordOffset(slot);
      if (at === none || uint32At(records, at + keyLengthOffset) !== key.length) continue;
      if (hasByteString(records, key, at + keyOffset)) return slot;
    }
    return none;
  }

  /** Picks a slot in the hash's bucket: a free one, else preferably one whose key was not used recently. */
  private slotFor(hash: number): number {
    const first = (hash % this.buckets) * bucketWords;
    const end = first + bucketWords;
    for (let slot = first; slot < end; slot += slotWords) if (this.recordOffset(slot) === none) return slot;
    for (let slot = first; slot < end; slot += slotWords) {
      if (this.records[this.recordOffset(slot) + isUsedOffset] === 0) return slot;
    }
    return first;
  }

  /** Allocates space for a record, which must fit in the ring. */
  private allocate(length: number): number {
    let sparedBytes = 0;
    for (;;) {
      const hasOlder = this.oldest < this.end;
      if (this.next + length <= (hasOlder ? this.oldest : this.records.length)) break;
      if (!hasOlder) this.startPass();
      else sparedBytes += this.evictOldest(sparedBytes < secondChanceBytesMax + length);
    }
    this.next += length;
    return this.next - length;
  }

  private startPass(): void {
    this.isFull = true;
    this.end = this.next;
    this.next = 0;
    this.oldest = 0;
  }

  /**
   * Evicts the oldest record and returns 0, or gives it a second chance as the newest and returns its length.
   */
  private evictOldest(maySpare: boolean): number {
    const { records, slots, oldest: at } = this;
    const slot = uint32At(records, at + slotOffset);
    this.oldest += uint32At(records, at);
    if (this.recordOffset(slot) !== at) return 0;
    if (!maySpare || records[at + isUsedOffset] === 0) {
      slots[slot + 1] = 0;
      return 0;
    }
    records[at + isUsedOffset] = 0;
    records.copyWithin(this.next, at, this.oldest);
    slots[slot + 1] = this.next + 1;
    this.next += this.oldest - at;
    return this.oldest - at;
  }
}

/** 31 bits: FNV-1a, with its upper bits mixed into the lower ones. */
function hashKey(key: ByteString): number {
  let hash = 0x811c_9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return (hash ^ (hash >>> 15)) & 0x7fff_ffff;
}
