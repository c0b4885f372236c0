// A queue of bytes in one buffer. A list of chunks would take far more memory than it counts if they are tiny.

import { allocatePooled } from '../base/bytes.js';

const emptyBytes = Buffer.alloc(0);

export class ByteQueue {
  /** The queued bytes are those from `start` to `end`. Bytes that were once queued are never overwritten. */
  buffer: Buffer = emptyBytes;
  start = 0;
  end = 0;

  get length(): number {
    return this.end - this.start;
  }

  get retainedBytes(): number {
    return this.buffer.length;
  }

  /** An empty queue keeps the chunk itself, so the caller must not modify it afterwards. */
  push(chunk: Buffer): void {
    const { length } = this;
    if (length === 0) {
      this.buffer = chunk;
      this.start = 0;
      this.end = chunk.length;
      return;
    }
    if (this.end + chunk.length > this.buffer.length) {
      const larger = allocatePooled(length + Math.max(length, chunk.length));
      this.buffer.copy(larger, 0, this.start, this.end);
      this.buffer = larger;
      this.start = 0;
      this.end = length;
    }
    this.buffer.set(chunk, this.end);
    this.end += chunk.length;
  }

  /** Removes and returns up to `bytesMax` bytes. */
  take(bytesMax = Infinity): Buffer {
    if (this.length === 0) return emptyBytes;
    const taken = this.buffer.subarray(this.start, Math.min(this.end, this.start + bytesMax));
    this.skip(taken.length);
    return taken;
  }

  skip(bytes: number): void {
    this.start += bytes;
    if (this.start >= this.end) this.clear();
  }

  clear(): void {
    this.buffer = emptyBytes;
    this.start = this.end = 0;
  }
}
