// The TTL leases of the keys that a plan promises to restore, as a short text for the command that applies the plan.
// It is a Bloom filter, so its size is bounded. A false match only keeps a key that would otherwise be deleted.

import { createHash } from 'node:crypto';
import type { LeaseId } from '../kv/commands.js';

/** Up to about 100 leases, fewer than one other lease in 5,000 matches. */
const bytesPerLease = 4;
const filterBytesMin = 8;
const filterBytesMax = 384;
const bitsPerLease = 4;
/** A mistyped filter would miss leases, so the text has a checksum. */
const checksumBytes = 4;

export class PromisedLeases {
  readonly #filter: Buffer;

  private constructor(filter: Buffer) {
    this.#filter = filter;
  }

  static of(leaseIds: ReadonlySet<LeaseId>): PromisedLeases {
    const filter = Buffer.alloc(Math.max(filterBytesMin, Math.min(filterBytesMax, bytesPerLease * leaseIds.size)));
    for (const leaseId of leaseIds)
      for (const bit of bitsOf(leaseId, filter)) filter[bit >> 3] = (filter[bit >> 3] ?? 0) | (1 << (bit & 7));
    return new PromisedLeases(filter);
  }

  /** Returns `undefined` unless `text` is a result of `toString`. */
  static parse(text: string): PromisedLeases | undefined {
    const filter = Buffer.from(text, 'base64').subarray(checksumBytes);
    const leases = new PromisedLeases(filter);
    return filter.length >= filterBytesMin && leases.toString() === text ? leases : undefined;
  }

  has(leaseId: LeaseId): boolean {
    return bitsOf(leaseId, this.#filter).every((bit) => ((this.#filter[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0);
  }

  toString(): string {
    return Buffer.concat([digestOf(this.#filter).subarray(0, checksumBytes), this.#filter]).toString('base64');
  }
}

function bitsOf(leaseId: LeaseId, filter: Buffer): number[] {
  const digest = digestOf(String(leaseId));
  return Array.from({ length: bitsPerLease }, (_, at) => digest.readUInt32BE(4 * at) % (8 * filter.length));
}

function digestOf(data: string | Buffer): Buffer {
  return createHash('sha256').update(data).digest();
}
