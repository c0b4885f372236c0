// Reads and verifies the batches of one WAL segment in order. It never returns an unverified batch, and never
// allocates by a length that exceeds the file.

import { asBuffer } from '../../base/bytes.js';
import type { DiskFile } from '../../base/env.js';
import {
  declaredFrameBytes,
  decodeCommit,
  decodeFrame,
  frameHeaderBytes,
  frameKinds,
  nextChainChecksum,
  decodeSegmentStart,
  type DecodedCommit,
  type Frame,
} from './format.js';

/** A batch whose checksums, sequence number and checksum chain have been verified. */
export interface Batch {
  readonly offset: number;
  /** Where the next batch begins. */
  readonly endOffset: number;
  /** Without the commit frame. */
  readonly frames: readonly Frame[];
  readonly commit: DecodedCommit;
}

const windowBytes = 1024 * 1024;

export class SegmentBatchReader {
  private readonly file: DiskFile;
  private readonly checksumSeed: number;
  private readonly fileBytes: number;
  private readonly firstOffset: number;
  private window: Buffer = Buffer.alloc(0);
  /** Offset of the window in the file. */
  private windowStart = 0;
  /**
   * The sequence number and checksum chain (format.ts) of the previous batch. `undefined` at the start of the
   * oldest segment, whose start frame supplies them.
   */
  private previousBatch: { readonly sequence: number; readonly chainChecksum: number } | undefined;
  /** The offset of the batch that `next` reads. */
  offset: number;

  /**
   * `firstOffset` is the offset of the segment's first batch. `previous` is the last batch of the previous
   * segment, if any.
   */
  constructor(file: DiskFile, checksumSeed: number, firstOffset: number, previous: Batch | undefined) {
    this.file = file;
    this.checksumSeed = checksumSeed;
    this.fileBytes = file.sizeSync();
    this.firstOffset = firstOffset;
    this.offset = firstOffset;
    this.previousBatch = previous?.commit;
  }

  /** The batch at `offset`. Returns `undefined` without advancing if it is incomplete or invalid. */
  next(): Batch | undefined {
    const frames: Frame[] = [];
    let at = this.offset;
    for (;;) {
      const frame = this.frameAt(at);
      if (frame === undefined || !this.belongsToBatch(frame, at)) return undefined;
      at += frame.bytes;
      if (frame.kind !== frameKinds.commit) {
        frames.push(frame);
        continue;
      }
      const commit = this.checkCommit(frame, frames, at - frame.bytes);
      if (commit === undefined) return undefined;
      const batch = { offset: this.offset, endOffset: at, frames, commit };
      this.previousBatch = commit;
      this.offset = at;
      return batch;
    }
  }

  /**
   * Whether the frame has this batch's sequence number, and is a start frame exactly if it is first in the
   * segment.
   */
  private belongsToBatch(frame: Frame, at: number): boolean {
    const isStart = frame.kind === frameKinds.segmentStart;
    if (isStart !== (at === this.firstOffset)) return false;
    if (isStart) {
      const start = decodeSegmentStart(frame);
      if (start === undefined) return false;
      this.previousBatch ??= { sequence: start.sequence - 1, chainChecksum: start.chainChecksum };
      if (
        start.sequence !== this.previousBatch.sequence + 1 ||
        start.chainChecksum !== this.previousBatch.chainChecksum
      )
        return false;
    }
    return this.previousBatch !== undefined && frame.sequenceLow === (this.previousBatch.sequence + 1) % 0x1_0000_0000;
  }

  private checkCommit(frame: Frame, frames: readonly Frame[], at: number): DecodedCommit | undefined {
    const commit = decodeCommit(frame);
    if (commit === undefined || this.previousBatch === undefined) return undefined;
    if (commit.sequence !== this.previousBatch.sequence + 1 || commit.batchBytes !== at - this.offset) return undefined;
    const crcs = Buffer.alloc(frames.length * 4);
    frames.forEach((member, i) => crcs.writeUInt32LE(member.crc, i * 4));
    return nextChainChecksum(this.previousBatch.chainChecksum, crcs) === commit.chainChecksum ? commit : undefined;
  }

  private frameAt(offset: number): Frame | undefined {
    if (!this.loadWindow(offset, frameHeaderBytes)) return undefined;
    const bytes = declaredFrameBytes(this.window, offset - this.windowStart);
    if (!this.loadWindow(offset, bytes)) return undefined;
    return decodeFrame(this.window, offset - this.windowStart, this.checksumSeed);
  }

  /** Loads `length` bytes at `offset` into the window. Returns false if the file is too short. */
  private loadWindow(offset: number, length: number): boolean {
    if (offset + length > this.fileBytes) return false;
    if (offset >= this.windowStart && offset + length <= this.windowStart + this.window.length) return true;
    const wanted = Math.min(Math.max(length, windowBytes), this.fileBytes - offset);
    this.window = asBuffer(this.file.readSync(offset, wanted));
    this.windowStart = offset;
    return this.window.length >= length;
  }
}
