// A sliding window of unacknowledged log batches and their sizes. It measures three things: bytes in flight
// to a follower, uncommitted bytes on a leader, and bytes handed to the state machine. It stores no entries,
// and its callers enforce the limits.

import { assert } from '../base/assert.js';
import type { LogIndex } from './types.js';

/**
 * How many released batches may stay at the front of the arrays before the arrays are compacted. This slack
 * makes a release amortized O(1).
 */
const compactAfterSlots = 64;

export class OutstandingBatches {
  /** Ascending. The batches from `head` on are outstanding. */
  private lastIndexes: LogIndex[] = [];
  private sizes: number[] = [];
  private head = 0;
  private pendingBytes = 0;

  /** Total bytes of the outstanding batches. */
  get bytes(): number {
    return this.pendingBytes;
  }

  /** Number of outstanding batches. */
  get count(): number {
    return this.sizes.length - this.head;
  }

  /** Adds a batch that ends at `lastIndex`, which must not be below the previous batch's. */
  push(lastIndex: LogIndex, bytes: number): void {
    const previous = this.lastIndexes.at(-1);
    assert(
      this.count === 0 || previous === undefined || previous <= lastIndex,
      'batches were added to the window out of order',
    );
    this.lastIndexes.push(lastIndex);
    this.sizes.push(bytes);
    this.pendingBytes += bytes;
  }

  /** Releases all batches that end at or below `index`. */
  releaseThrough(index: LogIndex): void {
    while (this.head < this.sizes.length && (this.lastIndexes[this.head] as number) <= index) {
      this.pendingBytes -= this.sizes[this.head] as number;
      this.head++;
    }
    if (this.head === this.sizes.length) this.clear();
    else if (this.head > compactAfterSlots && this.head * 2 > this.sizes.length) {
      this.lastIndexes = this.lastIndexes.slice(this.head);
      this.sizes = this.sizes.slice(this.head);
      this.head = 0;
    }
  }

  clear(): void {
    this.lastIndexes.length = 0;
    this.sizes.length = 0;
    this.head = 0;
    this.pendingBytes = 0;
  }
}
