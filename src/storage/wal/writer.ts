// Writes WAL batches to successive segments, with one write and one fdatasync at a time. The recovery rule
// requires that no batch starts before the previous one is synced, and no batch is reported durable before
// its sync returns. This file decides which writes fit in a batch; wal.ts decides when to write.

import { assert } from '../../base/assert.js';
import { DurationHistogram } from '../../base/histogram.js';
import type { Clock, DiskFile, DoneCallback } from '../../base/env.js';
import type { HardState, LogEntry, LogIndex, Term } from '../../raft/types.js';
import { BatchEncoder } from './encoder.js';
import { commitFrameBytes, frameBytes, segmentHeaderBytes, startFrameBytes, encodeBatchTime } from './format.js';
import type { WalIndex } from './entry-index.js';
import type { ReadableSegment } from './reader.js';
import type { ScannedLog } from './recovery.js';
import { SealedSegments } from './sealed.js';
import { diskError, SegmentPool, type PoolOptions, type Segment } from './segments.js';

/** One atomic WAL write. It is applied in this order: hard state, truncation, entries. */
export interface WalWrite {
  readonly hardState?: HardState | undefined;
  /** Remove all entries from this index on, before `entries` are appended. */
  readonly truncateSuffix?: LogIndex | undefined;
  readonly entries: readonly LogEntry[];
}

/** A queued WAL write. */
export interface QueuedWrite {
  readonly write: WalWrite;
  /** If set, the log's new base: it starts after this entry. */
  readonly base: { readonly index: LogIndex; readonly term: Term } | undefined;
  /** The latest commit index known when the write was queued. */
  readonly commitIndex: LogIndex;
  /** The size of its frames (`walWriteBytes`). */
  readonly bytes: number;
  readonly done: () => void;
  /** Called when an internal WAL write ahead of this one becomes durable. */
  readonly onDelayed: (() => void) | undefined;
}

export interface WriterOptions extends PoolOptions {
  readonly clock: Clock;
  /** Called when a segment's seal is durable. As after `onSegmentReadyOrDiskFull`, the caller should call `startBatch` again. */
  readonly onSealed: () => void;
}

/** Counters for metrics, since the log was opened. */
export interface WalStats {
  readonly syncs: number;
  readonly bytesWritten: number;
  readonly entriesWritten: number;
  /** The duration of each write together with its sync. */
  readonly syncTimes: DurationHistogram;
}

/** The size limit of a batch. A single larger write gets its own batch. */
const batchBytesMax = 4 * 1024 * 1024;

export class WalWriter {
  readonly stats = { syncs: 0, bytesWritten: 0, entriesWritten: 0, syncTimes: new DurationHistogram() };
  readonly walIndex: WalIndex;
  readonly sealedSegments: SealedSegments;
  readonly pool: SegmentPool;
  recordsTime = false;
  private readonly options: WriterOptions;
  private readonly encoder = new BatchEncoder();
  /** Undefined between the end of one segment and the first batch of the next. */
  private activeSegment: Segment | undefined;
  /** The offset of the next batch in the active segment. */
  private offset: number;
  /** The sequence number and checksum chain of the last batch. */
  private sequence: number;
  private chainChecksum: number;
  /** The hard state as of the last batch. */
  private hardState: HardState;
  /** The commit index in the last batch; never above the last index. */
  private commitIndex: LogIndex;
  /** A write or sync is under way. */
  private isWriting = false;
  /** The last batch is not empty. Until another follows, corruption in it would look like a torn write. */
  private lastBatchHasWrites: boolean;
  /** Set after a failure. Nothing more is written. */
  private isStopped = false;

  constructor(options: WriterOptions, scanned: ScannedLog) {
    this.options = options;
    this.walIndex = scanned.walIndex;
    this.activeSegment = scanned.activeSegment;
    this.offset = scanned.offset;
    this.sequence = scanned.sequence;
    this.chainChecksum = scanned.chainChecksum;
    this.hardState = scanned.hardState;
    this.commitIndex = scanned.hardState.commitIndex;
    this.lastBatchHasWrites = !scanned.isLastBatchEmpty;
    const fail = (error: Error): void => this.fail(error);
    const nextNumber = (scanned.preallocatedSegments.at(-1) ?? scanned.activeSegment).number + 1;
    this.pool = new SegmentPool({ ...options, onFailure: fail }, scanned.preallocatedSegments, nextNumber);
    this.sealedSegments = new SealedSegments(options.disk, options.directory, scanned.sealedSegments, this.pool, fail);
    this.pool.refill();
  }

  get isBusy(): boolean {
    return this.isWriting;
  }

  /** Whether the last batch could still be mistaken for a torn write. */
  get needsTrailingEmptyBatch(): boolean {
    return this.lastBatchHasWrites;
  }

  get writtenCommitIndex(): LogIndex {
    return this.commitIndex;
  }

  get isShortOfSpace(): boolean {
    return this.pool.isShortOfSpace;
  }

  /** The size of the log on disk, excluding preallocated space. */
  get logBytes(): number {
    return this.sealedSegments.bytes + (this.activeSegment === undefined ? 0 : this.offset);
  }

  findSegment(segmentNumber: number): ReadableSegment | undefined {
    return this.activeSegment?.number === segmentNumber ? this.activeSegment : this.sealedSegments.find(segmentNumber);
  }

  /**
   * Starts a batch with as many writes from the front of `waiting` as fit, or an empty batch if there are
   * none, and passes them to `synced` once durable. It may seal the segment instead, or return false to wait
   * for the next segment; `onSealed` or `onSegmentReadyOrDiskFull` then signals when to call again. Must not be called while
   * busy.
   */
  startBatch(waiting: QueuedWrite[], commitIndex: LogIndex, synced: (batch: readonly QueuedWrite[]) => void): boolean {
    assert(!this.isWriting, 'a batch is being written already');
    if (this.isStopped) return false;
    this.activeSegment ??= this.takeSegment();
    const active = this.activeSegment;
    if (active === undefined) return false;
    const isFresh = this.offset === segmentHeaderBytes;
    const startBytes = isFresh ? startFrameBytes + hardStateBytes(this.hardState) : 0;
    // Reserve space for this batch's commit frame and for the one that seals the segment.
    const freeBytes = active.capacityBytes - this.offset - startBytes - 2 * commitFrameBytes;
    const count = countWritesThatFit(waiting, freeBytes, isFresh);
    if (count === undefined) {
      // Seal only when the next segment is ready. A seal promises that the next segment exists, which lets
      // recovery detect a lost segment.
      if (!this.pool.hasPreallocated) return false;
      this.seal(active);
      return true;
    }
    const batch = waiting.splice(0, count);
    this.writeBatch(active, isFresh, batch, commitIndex, synced);
    return true;
  }

  /** Stops background work and closes the files. Must not be called while busy. */
  close(done: () => void): void {
    this.sealedSegments.stop(() => {
      this.pool.close(() => {
        this.activeSegment?.file.closeSync();
        this.activeSegment = undefined;
        done();
      });
    });
  }

  private takeSegment(): Segment | undefined {
    const segment = this.pool.take();
    if (segment !== undefined) this.offset = segmentHeaderBytes;
    return segment;
  }

  private writeBatch(
    active: Segment,
    isFresh: boolean,
    batch: readonly QueuedWrite[],
    knownCommitIndex: LogIndex,
    synced: (batch: readonly QueuedWrite[]) => void,
  ): void {
    const { encoder, walIndex } = this;
    const time = this.recordsTime ? encodeBatchTime(this.options.clock.wallMs()) : 0;
    encoder.begin(active.checksumSeed, this.sequence + 1, this.chainChecksum, time);
    if (isFresh) {
      encoder.addSegmentStart(walIndex.lastIndex, walIndex.lastTerm, walIndex.baseIndex, walIndex.baseTerm);
      encoder.addHardState(this.hardState, this.commitIndex);
      walIndex.startSegment();
    }
    let entries = 0;
    for (const waiting of batch) {
      this.encodeWrite(waiting, active.number);
      entries += waiting.write.entries.length;
    }
    const commitIndex = batch.at(-1)?.commitIndex ?? knownCommitIndex;
    this.lastBatchHasWrites = batch.length > 0;
    this.write(active, commitIndex, false, () => {
      this.stats.entriesWritten += entries;
      synced(batch);
    });
  }

  private encodeWrite({ write, base }: QueuedWrite, segmentNumber: number): void {
    const { encoder, walIndex } = this;
    if (write.hardState !== undefined) {
      const { currentTerm } = write.hardState;
      assert(currentTerm >= this.hardState.currentTerm, () => `the term decreases to ${currentTerm}`);
      encoder.addHardState(write.hardState, this.commitIndex);
      this.hardState = write.hardState;
    }
    if (write.truncateSuffix !== undefined) {
      const problem = walIndex.checkTruncateSuffix(write.truncateSuffix, this.commitIndex);
      assert(problem === undefined, problem ?? '');
      walIndex.truncateSuffix(write.truncateSuffix);
      encoder.addTruncateSuffix(write.truncateSuffix);
    }
    encodeEntries(encoder, write.entries, walIndex, segmentNumber, this.offset);
    if (base !== undefined && base.index > walIndex.baseIndex) {
      walIndex.recordBase(base.index, base.term);
      const problem = walIndex.dropBelowBase();
      assert(problem === undefined, problem ?? '');
      encoder.addTruncatePrefix(base.index, base.term);
    }
  }

  /** Seals the segment with an empty batch. The next batch goes into the next segment. */
  private seal(active: Segment): void {
    this.encoder.begin(active.checksumSeed, this.sequence + 1, this.chainChecksum);
    this.lastBatchHasWrites = false;
    this.write(active, this.commitIndex, true, () => {
      const { number, path, checksumSeed } = active;
      const fileBytes = Math.max(active.capacityBytes, this.offset);
      this.sealedSegments.push({
        number,
        path,
        bytes: this.offset,
        fileBytes,
        checksumSeed,
        lastIndex: this.walIndex.lastIndex,
      });
      this.activeSegment = undefined;
      active.file.closeSync();
      this.options.onSealed();
    });
  }

  /** Ends the batch in the encoder, writes and syncs it. */
  private write(active: Segment, knownCommitIndex: LogIndex, isSealed: boolean, synced: () => void): void {
    const { lastIndex, lastTerm } = this.walIndex;
    // A leader's commit index may be ahead of its own disk, but recovery relies on commitIndex <= lastIndex.
    const commitIndex = Math.max(this.commitIndex, Math.min(knownCommitIndex, lastIndex));
    const { parts, bytes, chainChecksum } = this.encoder.finish({ lastIndex, lastTerm, commitIndex, isSealed });
    const offset = this.offset;
    const startMs = this.options.clock.nowMs();
    this.isWriting = true;
    this.sequence++;
    this.chainChecksum = chainChecksum;
    this.commitIndex = commitIndex;
    writeWithoutDelay(active.file, offset, parts, (writeError) => {
      if (writeError !== undefined) {
        this.failWrite('write to', active.path, offset, writeError);
        return;
      }
      active.file.sync((syncError) => {
        if (syncError !== undefined) {
          this.failWrite('sync of', active.path, offset, syncError);
          return;
        }
        this.isWriting = false;
        this.offset = offset + bytes;
        this.stats.syncs++;
        this.stats.bytesWritten += bytes;
        this.stats.syncTimes.add(this.options.clock.nowMs() - startMs);
        if (this.isStopped) this.options.onSegmentReadyOrDiskFull();
        else synced();
      });
    });
  }

  /**
   * A failed write or sync is never retried: the kernel may have marked the pages clean, so a second sync
   * could falsely succeed.
   */
  private failWrite(action: string, path: string, offset: number, error: Error): void {
    this.isWriting = false;
    this.fail(diskError(action, path, offset, error));
    this.options.onSegmentReadyOrDiskFull();
  }

  private fail(error: Error): void {
    if (this.isStopped) return;
    this.isStopped = true;
    this.options.onFailure(error);
  }
}

/**
 * Like `file.write`, but calls `done` before it returns if the write is small. The sync then starts at once, and
 * runs beside the rest of the tick, in which a follower applies the previous entry.
 */
function writeWithoutDelay(file: DiskFile, offset: number, parts: readonly Uint8Array[], done: DoneCallback): void {
  let isWritten: boolean;
  try {
    isWritten = file.writeIfSmall?.(offset, parts) === true;
  } catch (error) {
    return done(error as Error);
  }
  if (isWritten) done(undefined);
  else file.write(offset, parts, done);
}

/** The encoded size of a WAL write. */
export function walWriteBytes(write: WalWrite, hasBase: boolean): number {
  let bytes = hasBase ? frameBytes(0) : 0;
  if (write.truncateSuffix !== undefined) bytes += frameBytes(0);
  if (write.hardState !== undefined) bytes += hardStateBytes(write.hardState);
  for (const entry of write.entries) bytes += frameBytes(entry.payload.length);
  return bytes;
}

/** Adds entries to the batch in the encoder, which begins at `batchOffset`, and to the index. */
export function encodeEntries(
  encoder: BatchEncoder,
  entries: readonly LogEntry[],
  index: WalIndex,
  segmentNumber: number,
  batchOffset: number,
): void {
  for (const entry of entries) {
    const problem = index.checkEntry(entry.index, entry.term);
    assert(problem === undefined, problem ?? '');
    index.appendEntry(entry.index, entry.term, entry.payload.length, segmentNumber, batchOffset + encoder.bytes);
    encoder.addEntry(entry);
  }
}

function hardStateBytes(hardState: HardState): number {
  return frameBytes(Buffer.byteLength(hardState.votedFor ?? ''));
}

/**
 * How many writes fit in the next batch, or `undefined` if the segment must be sealed first. An empty segment
 * accepts a write of any size.
 */
function countWritesThatFit(waiting: readonly QueuedWrite[], freeBytes: number, isFresh: boolean): number | undefined {
  let bytes = 0;
  let count = 0;
  for (const write of waiting) {
    const fits = bytes + write.bytes <= Math.min(freeBytes, batchBytesMax);
    const goesAlone = count === 0 && (isFresh || write.bytes <= freeBytes);
    if (!fits && !goesAlone) break;
    bytes += write.bytes;
    count++;
  }
  return count === 0 && (waiting.length > 0 || freeBytes < 0) ? undefined : count;
}
