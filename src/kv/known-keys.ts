// A cache of the newest state of keys that were read or written lately, with their values. It is two arrays
// of bytes and no objects: as objects a key took 220 bytes, several times that until they were collected, and
// every collection of garbage went over all of them. Must never hold anything but the newest state of a key,
// and must decide nothing: a state machine that knows no key, as after each start, comes to the same results.
//
// Records lie one behind the other in a ring, and the oldest make room unless they were asked for since the
// last round (the clock algorithm). An index leads to them, in which a key can be in one bucket only. A full
// bucket forgets a key, so keys that were chosen to collide cost reads of the store and nothing else.

import {
  hasByteString,
  pooledCopy,
  wordAt,
  writeByteString,
  writeWord,
  type ByteString,
} from '../base/bytes.js';
import { headBytes, readHead, writeHead, type Head } from './records/schema.js';

// A record: u32 its length, u32 its slot, u32 length of the key, u8 asked for in this round, u8 has its
// value; then key, head, value, and perhaps room that is left from an earlier state.
const slotAt = 4;
const keyLengthAt = 8;
const isUsedAt = 12;
const hasValueAt = 13;
const keyAt = 14;

/** A slot is two words: the hash of a key, and where its record is plus 1; 0 when it is free. */
const slotWords = 2;
/** Eight slots: one line of a processor's cache. */
const bucketWords = 16;
/**
 * Of all bytes there is one bucket for so many: with the smallest records two thirds of the slots are used.
 */
const bytesPerBucket = 512;
const none = -1;

/** What a key that has a place may take without asking, for its value or unused. More is for newcomers. */
const allowanceBytes = 4_096;
/** One that takes more than this part of the cache is read from the store each time. */
const valueShareMax = 1 / 32;
/** It takes no more until this much is full, or too little for a value: most stores are small. */
const firstBytesMax = 131_072;
/**
 * Where there is no room, every seventh newcomer gets a place. Of more keys than there is room for, asked
 * for in turn, each would otherwise push out another one that is asked for sooner than itself: all that
 * work, and never one that is still there.
 */
const newcomersPerPlace = 7;
/**
 * While room is made for a record, those in use get another round: as many bytes of them as it is long, and
 * so many more. When all are in use, it must not take long.
 */
const sparedBytesMax = 8_192;

export class KnownKeys {
  private readonly bytesMax: number;
  private ring: Ring;

  /** `bytesMax`: of records and index together; 0 keeps nothing. */
  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
    this.ring = new Ring(Math.min(bytesMax, firstBytesMax));
  }

  /** Of the index, and of the part of the ring that records have reached. */
  get usedBytes(): number {
    return this.ring.usedBytes;
  }

  get(key: ByteString): Head | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === none) return undefined;
    ring.records[at + isUsedAt] = 1;
    return readHead(ring.records, at + keyAt + key.length);
  }

  /** A copy of the value of `head`, which is the newest state of the key, if that is here. */
  valueOf(key: ByteString, head: Head): Uint8Array | undefined {
    const { ring } = this;
    const at = ring.find(key);
    if (at === none || ring.records[at + hasValueAt] === 0) return undefined;
    const valueAt = at + keyAt + key.length + headBytes(head);
    return pooledCopy(ring.records.subarray(valueAt, valueAt + head.valueBytes));
  }

  /** This is the newest state of the key, as it was read or is written. To be told of every write. */
  set(key: ByteString, head: Head): void {
    if (this.ring.isFull) this.grow();
    if (this.ring.find(key) !== none || this.ring.admits()) this.write(key, head, undefined);
  }

  /** The value of the newest state, as it was read and compared with its check. */
  keepValue(key: ByteString, head: Head, value: Uint8Array): void {
    const at = this.ring.find(key);
    if (at === none || this.ring.records[at + hasValueAt] === 1) return;
    if (value.length > allowanceBytes) {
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
    const valueAt = keyAt + key.length + headBytes(head);
    const at = ring.place(key, valueAt + (value?.length ?? 0));
    if (at === none) return;
    writeHead(ring.records, head, at + keyAt + key.length);
    ring.records[at + hasValueAt] = value === undefined ? 0 : 1;
    if (value !== undefined) ring.records.set(value, at + valueAt);
  }
}

/** Where the records of keys are. A record counts as long as its slot leads to it. */
class Ring {
  readonly bytes: number;
  readonly records: Buffer;
  /** Each further record takes the room of others. */
  isFull = false;
  private readonly slots: Int32Array;
  private readonly buckets: number;
  // Records of this round lie before `next`, those of the last one from `oldest` to `end`.
  private next = 0;
  private oldest = 0;
  private end = 0;
  private newcomers = 0;
  // What was looked up last: a write asks for its key, and then changes it.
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

  /** Whether a key that is not here may have a place. */
  admits(): boolean {
    if (!this.isFull) return true;
    this.newcomers = (this.newcomers + 1) % newcomersPerPlace;
    return this.newcomers === 0;
  }

  /** Where the record of the key is, or `none`. */
  find(key: ByteString): number {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastHash = hashOf(key);
      this.lastSlot = this.slotOf(key, this.lastHash);
    }
    return this.lastSlot === none ? none : this.recordOf(this.lastSlot);
  }

  /** A record for the key of at least this length. `none`: it is too long, and the key is forgotten. */
  place(key: ByteString, length: number): number {
    const { records, slots } = this;
    const before = this.find(key);
    if (before !== none) {
      // The room of a large value is not held by a key that is only written from now on.
      const spareBytes = wordAt(records, before) - length;
      if (spareBytes >= 0 && spareBytes <= allowanceBytes) return before;
      slots[this.lastSlot + 1] = 0;
      this.lastSlot = none;
    }
    if (length > records.length) return none;
    const at = this.take(length);
    const slot = this.slotFor(this.lastHash);
    slots[slot] = this.lastHash;
    slots[slot + 1] = at + 1;
    this.lastSlot = slot;
    writeWord(records, length, at);
    writeWord(records, slot, at + slotAt);
    writeWord(records, key.length, at + keyLengthAt);
    records[at + isUsedAt] = 0;
    writeByteString(records, at + keyAt, key);
    return at;
  }

  private recordOf(slot: number): number {
    return (this.slots[slot + 1] as number) - 1;
  }

  private slotOf(key: ByteString, hash: number): number {
    const { records, slots } = this;
    const first = (hash % this.buckets) * bucketWords;
    for (let slot = first; slot < first + bucketWords; slot += slotWords) {
      if (slots[slot] !== hash) continue;
      const at = this.recordOf(slot);
      if (at === none || wordAt(records, at + keyLengthAt) !== key.length) continue;
      if (hasByteString(records, key, at + keyAt)) return slot;
    }
    return none;
  }

  /** A free one of its bucket; else that of a key which is not in use, if there is one. */
  private slotFor(hash: number): number {
    const first = (hash % this.buckets) * bucketWords;
    const end = first + bucketWords;
    for (let slot = first; slot < end; slot += slotWords) if (this.recordOf(slot) === none) return slot;
    for (let slot = first; slot < end; slot += slotWords) {
      if (this.records[this.recordOf(slot) + isUsedAt] === 0) return slot;
    }
    return first;
  }

  /** Room for a record, which is no longer than the ring. */
  private take(length: number): number {
    let sparedBytes = 0;
    for (;;) {
      const hasOlder = this.oldest < this.end;
      if (this.next + length <= (hasOlder ? this.oldest : this.records.length)) break;
      if (!hasOlder) this.beginRound();
      else sparedBytes += this.passOldest(sparedBytes < sparedBytesMax + length);
    }
    this.next += length;
    return this.next - length;
  }

  private beginRound(): void {
    this.isFull = true;
    this.end = this.next;
    this.next = 0;
    this.oldest = 0;
  }

  /** The oldest record is forgotten, or becomes the newest. Returns its length then, else 0. */
  private passOldest(maySpare: boolean): number {
    const { records, slots, oldest: at } = this;
    const slot = wordAt(records, at + slotAt);
    this.oldest += wordAt(records, at);
    if (this.recordOf(slot) !== at) return 0;
    if (!maySpare || records[at + isUsedAt] === 0) {
      slots[slot + 1] = 0;
      return 0;
    }
    records[at + isUsedAt] = 0;
    records.copyWithin(this.next, at, this.oldest);
    slots[slot + 1] = this.next + 1;
    this.next += this.oldest - at;
    return this.oldest - at;
  }
}

/** 31 bits: FNV-1a, with its upper bits mixed into the lower ones. */
function hashOf(key: ByteString): number {
  let hash = 0x811c_9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return (hash ^ (hash >>> 15)) & 0x7fff_ffff;
}
