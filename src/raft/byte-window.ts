// A sliding window of unacknowledged log batches and their sizes. It measures three things: bytes in flight
// to a follower, uncommitted bytes on a leader, and bytes handed to the state machine. It stores no entries,
// and its callers enforce the limits.

import { assert } from '../base/assert.js';
import type { LogIndex } from './types.js';

/**
 * How many released batches may stay at the front of the arrays before the arrays are compacted. This slack
 * makes a release amortized O(1).
 */
const releasedSlotsBeforeCompaction = 64;

export class OutstandingBatches {
  /** Ascending. The batches from `headIndex` on are outstanding. */
  private lastIndexes: LogIndex[] = [];
  private batchBytes: number[] = [];
  private headIndex = 0;
  private pendingBytes = 0;

  /** Total bytes of the outstanding batches. */
  get bytes(): number {
    return this.pendingBytes;
  }

  /** Number of outstanding batches. */
  get count(): number {
    return this.batchBytes.length - this.headIndex;
  }

  /** Adds a batch that ends at `lastIndex`, which must not be below the previous batch's. */
  push(lastIndex: LogIndex, bytes: number): void {
    const previous = this.lastIndexes.at(-1);
    assert(
      this.count === 0 || previous === undefined || previous <= lastIndex,
      'batches were added to the window out of order',
    );
    this.lastIndexes.push(lastIndex);
    this.batchBytes.push(bytes);
    this.pendingBytes += bytes;
  }

  /** Releases all batches that end at or below `index`. */
  releaseThrough(index: LogIndex): void {
    while (this.headIndex < this.batchBytes.length && (this.lastIndexes[this.headIndex] as number) <= index) {
      this.pendingBytes -= this.batchBytes[this.headIndex] as number;
      this.headIndex++;
    }
    if (this.headIndex === this.batchBytes.length) this.clear();
    else if (this.headIndex > releasedSlotsBeforeCompaction && this.headIndex * 2 > this.batchBytes.length) {
      this.lastIndexes = this.lastIndexes.slice(this.headIndex);
      this.batchBytes = this.batchBytes.slice(this.headIndex);
      this.headIndex = 0;
    }
  }

  clear(): void {
    this.lastIndexes.length = 0;
    this.batchBytes.length = 0;
    this.headIndex = 0;
    this.pendingBytes = 0;
  }
}
