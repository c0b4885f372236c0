// The part of one stream's response that has not been put into frames yet.

import type { Millis } from '../base/env.js';

/** A buffer that other streams may hold too. */
export interface SharedChunk {
  readonly bytes: Uint8Array;
  readonly queuedAtMs: Millis;
}

interface Chunk {
  readonly bytes: Uint8Array;
  /** Set only for a shared buffer. */
  readonly queuedAtMs: Millis | undefined;
  next: Chunk | undefined;
}

export class Outbox {
  /** The header block that begins the response. */
  headers: Uint8Array | undefined;
  /** The header block that ends the response. */
  trailers: Uint8Array | undefined;
  /** The unsent bytes of the body. */
  queuedBytes = 0;
  /** The window that the client has granted beyond its initial window, less the bytes sent. */
  windowOffset = 0;
  /** A chunk counts in full until all of it is sent. */
  private unsharedBytes = 0;
  private first: Chunk | undefined;
  private last: Chunk | undefined;
  /** How much of the first chunk is sent. */
  private offset = 0;

  /** Excludes the shared chunks. */
  get retainedBytes(): number {
    return this.unsharedBytes + (this.trailers?.length ?? 0);
  }

  listSharedChunks(list: SharedChunk[]): void {
    for (let chunk = this.first; chunk !== undefined; chunk = chunk.next) {
      if (chunk.queuedAtMs !== undefined) list.push(chunk as SharedChunk);
    }
  }

  push(bytes: Uint8Array, queuedAtMs: Millis | undefined): void {
    if (bytes.length === 0) return;
    const chunk: Chunk = { bytes, queuedAtMs, next: undefined };
    if (this.last === undefined) this.first = chunk;
    else this.last.next = chunk;
    this.last = chunk;
    this.queuedBytes += bytes.length;
    if (queuedAtMs === undefined) this.unsharedBytes += bytes.length;
  }

  /** Moves `length` bytes, at most `queuedBytes`, to `target`. Returns how many of them were shared. */
  moveTo(target: Buffer, start: number, length: number): number {
    let sharedBytes = 0;
    for (let at = start; at < start + length;) {
      const { bytes, queuedAtMs, next } = this.first as Chunk;
      const count = Math.min(bytes.length - this.offset, start + length - at);
      target.set(count === bytes.length ? bytes : bytes.subarray(this.offset, this.offset + count), at);
      at += count;
      this.offset += count;
      if (queuedAtMs !== undefined) sharedBytes += count;
      if (this.offset < bytes.length) break;
      if (queuedAtMs === undefined) this.unsharedBytes -= bytes.length;
      this.offset = 0;
      this.first = next;
    }
    if (this.first === undefined) this.last = undefined;
    this.queuedBytes -= length;
    return sharedBytes;
  }

  clear(): void {
    this.headers = this.trailers = this.first = this.last = undefined;
    this.queuedBytes = this.unsharedBytes = this.offset = 0;
  }
}
