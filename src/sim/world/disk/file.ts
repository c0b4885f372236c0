// One file on the virtual disk, with its page cache contents and its durable contents. Only a sync makes
// writes durable.
//
// Writes are not atomic. On power loss each sector independently keeps any prefix of the writes to it, and on
// disks that tear sectors the last write may be partial. A size increase may survive without its data. The
// file also supports injected corruption.

import { assertNever } from '../../../base/assert.js';
import type { HashRng } from '../hash-rng.js';

/** The default sector size: the unit of atomic writes. */
export const sectorBytes = 512;

/** The write atomicity of the disk. */
export interface WriteAtomicity {
  /** The sector size, a multiple of 512. */
  readonly unitBytes: number;
  /** Whether the last sector may be partly written. */
  readonly tearsUnits: boolean;
}

export const defaultWriteAtomicity: WriteAtomicity = { unitBytes: sectorBytes, tearsUnits: false };

/** Data from this many most recent syncs is never corrupted. */
const protectedRecentSyncCount = 3;

/** Which unsynced writes survive a power loss. */
export type SurvivingWrites = 'none' | 'prefix' | 'subset' | 'all';

interface PendingWrite {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export class VirtualFile {
  readonly ordinal: number;
  /** The page cache contents. Only the first `size` bytes are valid. */
  private cachedData = Buffer.alloc(0);
  /** The durable contents. Only the first `durableSize` bytes are valid. */
  private durableData = Buffer.alloc(0);
  /** The current file size in bytes. */
  size = 0;
  private durableSize = 0;
  /** Writes in `cachedData` that no sync has made durable, oldest first. */
  private pendingWrites: PendingWrite[] = [];
  /** Writes that have left `pendingWrites` since the file was made. */
  private syncedOrLostWriteCount = 0;
  private readonly writeAtomicity: WriteAtomicity;
  /** The offset of the last write in each recent sync, newest first. Corruption stays below them. */
  private readonly recentSyncOffsets: number[] = [];

  constructor(ordinal: number, writeAtomicity: WriteAtomicity = defaultWriteAtomicity) {
    this.ordinal = ordinal;
    this.writeAtomicity = writeAtomicity;
  }

  read(offset: number, length: number): Uint8Array {
    const end = Math.min(offset + length, this.size);
    return offset >= end ? new Uint8Array(0) : new Uint8Array(this.cachedData.subarray(offset, end));
  }

  /** Writes into the page cache. The bytes are copied. */
  write(offset: number, bytes: Uint8Array): void {
    this.cachedData = growBuffer(this.cachedData, offset + bytes.length);
    this.cachedData.set(bytes, offset);
    this.size = Math.max(this.size, offset + bytes.length);
    this.pendingWrites.push({ offset, bytes: new Uint8Array(bytes) });
  }

  /** A mark for `syncUpTo`: all writes so far. */
  totalWriteCount(): number {
    return this.syncedOrLostWriteCount + this.pendingWrites.length;
  }

  /** Makes the writes before `mark` durable, including the file size that they produced. */
  syncUpTo(mark: number): void {
    const covered = this.pendingWrites.splice(0, Math.max(0, mark - this.syncedOrLostWriteCount));
    this.syncedOrLostWriteCount += covered.length;
    for (const { offset, bytes } of covered) this.makeDurable(offset, bytes);
    const last = covered.at(-1);
    if (last !== undefined) this.recentSyncOffsets.unshift(last.offset);
    this.recentSyncOffsets.length = Math.min(this.recentSyncOffsets.length, protectedRecentSyncCount);
  }

  /** A sync failed: the kernel marks the pages clean, so no later sync writes them. */
  dropPendingWrites(): void {
    this.syncedOrLostWriteCount += this.pendingWrites.length;
    this.pendingWrites = [];
  }

  /**
   * Simulates a power loss: `fate` and random choices decide which unsynced writes survive. A file that grew
   * normally extends only to its last surviving sector.
   */
  losePower(fate: SurvivingWrites, rng: HashRng): void {
    switch (fate) {
      case 'none':
        break;
      case 'all':
        this.syncUpTo(this.totalWriteCount());
        break;
      case 'prefix':
        this.persistRandomPrefix(rng);
        break;
      case 'subset':
        this.persistRandomSubset(rng);
        // The size is metadata, so it may survive without the data, which then reads as zeros.
        if (this.size > this.durableSize && rng.chance(0.3)) this.setDurableSize(this.size);
        break;
      default:
        assertNever(fate);
    }
    this.dropPendingWrites();
    this.cachedData = Buffer.from(this.durableBytes());
    this.size = this.durableSize;
  }

  /** Applies a random prefix of a write that was in flight when its process was killed. */
  writeRandomPrefix(offset: number, bytes: Uint8Array, rng: HashRng): void {
    const kept = rng.integer(0, bytes.length);
    if (kept > 0) this.write(offset, bytes.subarray(0, kept));
  }

  private persistRandomPrefix(rng: HashRng): void {
    const whole = rng.integer(0, this.pendingWrites.length);
    const torn = this.pendingWrites[whole];
    this.syncUpTo(this.syncedOrLostWriteCount + whole);
    if (torn === undefined) return;
    const length = rng.integer(0, torn.bytes.length);
    const { unitBytes, tearsUnits } = this.writeAtomicity;
    const kept = tearsUnits ? length : sectorFloor(torn.offset, length, unitBytes);
    if (kept > 0) this.makeDurable(torn.offset, torn.bytes.subarray(0, kept));
  }

  private persistRandomSubset(rng: HashRng): void {
    // Each sector keeps a prefix of its own writes: once it has lost one, it receives no later ones.
    const cutOff = new Set<number>();
    const survival = rng.fraction();
    const { unitBytes } = this.writeAtomicity;
    for (const { offset, bytes } of this.pendingWrites) {
      let position = 0;
      while (position < bytes.length) {
        const sector = Math.floor((offset + position) / unitBytes);
        const end = Math.min(bytes.length, (sector + 1) * unitBytes - offset);
        if (!cutOff.has(sector)) {
          if (rng.chance(survival)) this.makeDurable(offset + position, bytes.subarray(position, end));
          else cutOff.add(sector);
        }
        position = end;
      }
    }
  }

  /** The length of the prefix that was synced long ago. Only this part may be corrupted. */
  get corruptibleBytes(): number {
    return this.recentSyncOffsets.length < protectedRecentSyncCount
      ? 0
      : Math.min(this.durableSize, ...this.recentSyncOffsets);
  }

  /** Fault: flips one bit in both the page cache and the durable data. Call only while the file is closed. */
  flipBit(offset: number, bit: number): void {
    for (const bytes of [this.cachedData, this.durableData]) {
      const byte = bytes[offset];
      if (byte !== undefined) bytes[offset] = byte ^ (1 << bit);
    }
  }

  /** Fault: the sector meant for offset `from` was written at offset `to` instead. */
  misdirectWrite(from: number, to: number, length: number): void {
    for (const bytes of [this.cachedData, this.durableData]) {
      bytes.copyWithin(to, from, from + length);
      bytes.fill(0, from, from + length);
    }
  }

  /**
   * Returns a copy of the file's current contents, including the page cache. Everything in the copy is
   * durable.
   */
  copy(): VirtualFile {
    const copy = new VirtualFile(this.ordinal, this.writeAtomicity);
    copy.write(0, this.cachedData.subarray(0, this.size));
    copy.syncUpTo(copy.totalWriteCount());
    return copy;
  }

  private setDurableSize(length: number): void {
    this.durableData = growBuffer(this.durableData, length);
    this.durableSize = length;
  }

  private durableBytes(): Buffer {
    return this.durableData.subarray(0, this.durableSize);
  }

  private makeDurable(offset: number, bytes: Uint8Array): void {
    this.durableData = growBuffer(this.durableData, offset + bytes.length);
    this.durableData.set(bytes, offset);
    this.durableSize = Math.max(this.durableSize, offset + bytes.length);
  }
}

/** The largest length up to `length` at which a write at `offset` ends on a sector boundary; 0 if none. */
function sectorFloor(offset: number, length: number, unitBytes: number): number {
  return Math.max(0, Math.floor((offset + length) / unitBytes) * unitBytes - offset);
}

function growBuffer(buffer: Buffer<ArrayBuffer>, length: number): Buffer<ArrayBuffer> {
  if (length <= buffer.length) return buffer;
  const larger = Buffer.alloc(Math.max(length, buffer.length * 2));
  larger.set(buffer);
  return larger;
}
