// Estimates which keys are still in LevelDB's memtable, for a database that is written in key order. LevelDB starts a
// new memtable before a write if the current one exceeds the write buffer. So once that many bytes have followed a
// key, no later write shares its memtable.

import type { ByteString } from '../../base/bytes.js';

export class MemtableBoundary {
  /** The total since the database was opened. */
  writtenBytes = 0;
  private readonly writeBufferBytes: number;
  /** The keys through this one have left the memtable. */
  private boundaryKey: ByteString;
  private nextBoundaryKey: ByteString;
  private bytesAfterNextBoundary = Infinity;

  /** LevelDB flushes its memtable when it opens, so the keys through `highestKey` start in tables. */
  constructor(writeBufferBytes: number, highestKey: ByteString) {
    this.boundaryKey = highestKey;
    this.nextBoundaryKey = highestKey;
    this.writeBufferBytes = writeBufferBytes;
  }

  /** Records one write of `bytes` that ended with `lastKey`. */
  onWritten(lastKey: ByteString, bytes: number): void {
    this.writtenBytes += bytes;
    this.bytesAfterNextBoundary += bytes;
    if (this.bytesAfterNextBoundary <= this.writeBufferBytes) return;
    this.boundaryKey = this.nextBoundaryKey;
    this.nextBoundaryKey = lastKey;
    this.bytesAfterNextBoundary = 0;
  }

  /** Whether the next write may go into the same memtable as the record of `key`. */
  mayHold(key: ByteString): boolean {
    return key > this.boundaryKey;
  }
}
