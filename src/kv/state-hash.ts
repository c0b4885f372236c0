// The hashes used to compare replicas. The state hash is a chain over the entries: replicas that applied the
// same entries with the same effects have the same hash at the same index. The content hash is a sum over the
// live records, so it is independent of history. Neither may depend on physical keys, batch boundaries or a
// node's own progress.

import type { ByteString } from '../base/bytes.js';
import { Hash64 } from '../base/hash.js';
import type { Revision } from './commands.js';

/** How many of the newest state hashes a node keeps to compare with others. */
export const retainedStateHashCount = 1_024;

/** 16 hexadecimal digits of two 32-bit words, signed or not. */
export function formatHashHex(high: number, low: number): string {
  return (high >>> 0).toString(16).padStart(8, '0') + (low >>> 0).toString(16).padStart(8, '0');
}

/** The hash of one current record, in signed words; covers all that a client can read of it. */
export function hashRecord(
  key: ByteString,
  value: Uint8Array,
  createRevision: Revision,
  modRevision: Revision,
  version: number,
  leaseId: number,
): [high: number, low: number] {
  return new Hash64()
    .addNumber(modRevision)
    .addNumber(createRevision)
    .addNumber(version)
    .addNumber(leaseId)
    .addText(key)
    .addBytes(value)
    .toSignedWords();
}

/** The hash of a key's deletion, in signed words. */
export function hashDeletion(key: ByteString, revision: Revision): [high: number, low: number] {
  return new Hash64(0x2545f491, 0x4f6cdd1d).addNumber(revision).addText(key).toSignedWords();
}

/** The sum of record hashes modulo 2^64. The words that are added or subtracted may be signed. */
export class ContentHash {
  /** Unsigned 32 bits each. */
  high = 0;
  low = 0;

  set(high: number, low: number): void {
    this.high = high;
    this.low = low;
  }

  add(high: number, low: number): void {
    const sum = this.low + (low >>> 0);
    this.low = sum >>> 0;
    this.high = (this.high + high + (sum > 0xffff_ffff ? 1 : 0)) >>> 0;
  }

  subtract(high: number, low: number): void {
    const difference = this.low - (low >>> 0);
    this.low = difference >>> 0;
    this.high = (this.high - high - (difference < 0 ? 1 : 0)) >>> 0;
  }
}

/** A fixed-size ring of the latest state hashes, by log index. */
export class StateHashHistory {
  /**
   * Invariant: slot `i % retainedStateHashCount` holds index i for the newest indexes without a gap; -1 is empty.
   */
  private readonly indexes = new Float64Array(retainedStateHashCount).fill(-1);
  private readonly hashWords = new Uint32Array(2 * retainedStateHashCount);
  private newestIndex = -1;

  /**
   * Records the hash after entry `index`. Except in the first call, `index` must be one more than the
   * previous index.
   */
  push(index: number, high: number, low: number): void {
    const slot = index % retainedStateHashCount;
    this.indexes[slot] = index;
    this.hashWords[2 * slot] = high;
    this.hashWords[2 * slot + 1] = low;
    this.newestIndex = index;
  }

  /** The hash after entry `index`, or `undefined` if it is not in the ring. */
  at(index: number): string | undefined {
    if (index < 0) return undefined;
    const slot = index % retainedStateHashCount;
    if (this.indexes[slot] !== index) return undefined;
    return formatHashHex(this.hashWords[2 * slot] ?? 0, this.hashWords[2 * slot + 1] ?? 0);
  }

  /** Returns up to `count` of the newest pairs of index and hash, oldest first. */
  newestHashes(count: number): (readonly [index: number, hash: string])[] {
    const pairs: (readonly [index: number, hash: string])[] = [];
    for (let index = Math.max(0, this.newestIndex - count + 1); index <= this.newestIndex; index++) {
      const hash = this.at(index);
      if (hash !== undefined) pairs.push([index, hash]);
    }
    return pairs;
  }
}
