// Flow control of a snapshot transfer: how much a sender may have unacknowledged. The receiver announces the
// window with its cursor, and both sides enforce it with the rule in this file.

import { totalRecordBytes, type StoreRecord } from '../../kv/store.js';

/** This many chunks may be unacknowledged whatever their size. */
const unackedChunksMin = 2;

/** The memory of a decoded record beside its key and value. It dominates when records are small. */
const recordOverheadBytes = 128;

/**
 * The window of a node with this entry cache. A member that needs a snapshot receives no entries, so the transfer
 * borrows the cache's part of the memory budget. The other half is for the chunks that are acknowledged and
 * being written.
 */
export function receiveWindowBytes(entryCacheBytesMax: number): number {
  return Math.floor(entryCacheBytesMax / 2);
}

/** The unacknowledged chunks of one transfer. */
export class ReceiveWindow {
  readonly windowBytes: number;
  /** The memory that each unacknowledged chunk takes at the receiver, oldest first. */
  private readonly chunkBytes: number[] = [];
  private usedBytes = 0;

  /** `windowBytes` is 0 for a receiver that announces no window. */
  constructor(windowBytes: number) {
    this.windowBytes = windowBytes;
  }

  fits(records: readonly StoreRecord[]): boolean {
    return this.chunkBytes.length < unackedChunksMin || this.usedBytes + memoryBytes(records) <= this.windowBytes;
  }

  add(records: readonly StoreRecord[]): void {
    const bytes = memoryBytes(records);
    this.chunkBytes.push(bytes);
    this.usedBytes += bytes;
  }

  /** Releases the oldest chunk. */
  onAcknowledged(): void {
    this.usedBytes -= this.chunkBytes.shift() ?? 0;
  }
}

/** An empty chunk counts as one record, so that the window also bounds the number of chunks. */
export function memoryBytes(records: readonly StoreRecord[]): number {
  return totalRecordBytes(records) + recordOverheadBytes * Math.max(1, records.length);
}
