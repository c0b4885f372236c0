// Recovers the WAL at startup. Recovery is synchronous and changes nothing until the whole log is verified.
// It throws only KvorumError, never allocates by an unchecked length, and never drops a synced batch.
//
// The recovery rule (../README.md) relies on at most one batch being unsynced at a time. Let S be the first
// incomplete or invalid batch. If the commit frame of any later batch exists, S had been synced and the log
// is CORRUPT. Otherwise S is a torn write, which is zeroed and synced.
//
// After a killed process or a failed sync, the data read may exist only in the page cache, so the last batch
// is rewritten and synced before the node relies on it.

import { asBuffer } from '../../base/bytes.js';
import type { Disk, DiskFile, EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { HardState, LogEntry, LogIndex } from '../../raft/types.js';
import { readErrno } from '../disk/errno.js';
import { zeroFill } from '../disk/zeros.js';
import type { StorageEvent } from '../events.js';
import { SegmentBatchReader, type Batch } from './batches.js';
import {
  commitFrameBytes,
  decodeBatchWallMs,
  decodeCommit,
  decodeFrame,
  decodeSegmentHeader,
  decodeEntryKind,
  frameKinds,
  decodeHardState,
  hasNewerFormat,
  looksLikeCommit,
  segmentHeaderBytes,
  segmentChecksumSeed,
  decodeSegmentStart,
  type Frame,
} from './format.js';
import { WalIndex } from './entry-index.js';
import type { SealedSegment } from './sealed.js';
import { listSegments, removeUnfinished, segmentPath, type Segment, type SegmentOptions } from './segments.js';
import { removeSpares } from './spares.js';

/** A torn last write that recovery truncated. */
export interface TornTail {
  readonly file: string;
  readonly fromOffset: number;
  /** The length through the last non-zero byte. */
  readonly bytes: number;
}

export interface RecoverOptions extends SegmentOptions {
  readonly report: EventReporter<StorageEvent>;
  /** The store's applied index, which the log must reach. */
  readonly appliedIndexFloor: LogIndex;
}

export interface ScannedLog {
  readonly walIndex: WalIndex;
  readonly hardState: HardState;
  /** The configuration entries, except entry 1. */
  readonly configurations: readonly LogEntry[];
  /** The sequence number and checksum chain of the last batch. */
  readonly sequence: number;
  readonly chainChecksum: number;
  /** The last batch held nothing but its commit frame. */
  readonly isLastBatchEmpty: boolean;
  /** A time of the node's wall clock by which all entries had arrived, if their last batch has one. */
  readonly lastEntryWallMs: number | undefined;
  readonly sealedSegments: SealedSegment[];
  /** The segment and offset for the next batch. In an empty segment, `offset` is the end of the header. */
  readonly activeSegment: Segment;
  readonly offset: number;
  /** Preallocated, unused segments after the active one. */
  readonly preallocatedSegments: Segment[];
  readonly tornTail: TornTail | undefined;
}

/** A range of a segment to be zeroed. */
interface RangeToZero {
  readonly segment: Segment;
  readonly from: number;
  readonly to: number;
}

/** Recovers the log. Throws `CORRUPT` or `IDENTITY` naming file and offset, `DISK` when it cannot be read. */
export function recoverLog(options: RecoverOptions): ScannedLog {
  const recovery = new Recovery(options);
  try {
    return recovery.run();
  } catch (error) {
    recovery.closeFiles();
    if (KvorumError.is(error)) throw error;
    const errno = readErrno(error) ?? (error instanceof Error ? error.message : String(error));
    throw new KvorumError('DISK', `the log in ${options.directory} cannot be read: ${errno}`, {
      details: { path: options.directory, errno },
      cause: error,
    });
  }
}

/** The `CORRUPT` error for a WAL file and offset. */
export function corruptLogError(file: string, offset: number, problem: string, newerFormat = false): KvorumError {
  const state = newerFormat ? 'cannot be read' : 'is damaged';
  const message = `the log ${state} in ${file} at offset ${offset}: ${problem}`;
  return new KvorumError('CORRUPT', message, { details: { file, offset, newerFormat } });
}

class Recovery {
  private readonly options: RecoverOptions;
  private readonly disk: Disk;
  /** Open files; all but the active and the ready ones are closed at the end. */
  private readonly files = new Set<DiskFile>();
  private readonly sealedSegments: SealedSegment[] = [];
  private readonly rangesToZero: RangeToZero[] = [];
  private readonly preallocatedSegments: Segment[] = [];
  private activeSegment: Segment | undefined;
  private offset = segmentHeaderBytes;
  /** Undefined until the first batch of the oldest segment has been read. */
  private walIndex: WalIndex | undefined;
  private hardState: HardState = { currentTerm: 0, votedFor: undefined, commitIndex: 0 };
  private commitIndex: LogIndex = 0;
  private configurations: LogEntry[] = [];
  private lastEntryWallMs: number | undefined;
  private lastBatch: { readonly segment: Segment; readonly batch: Batch } | undefined;

  constructor(options: RecoverOptions) {
    this.options = options;
    this.disk = options.disk;
  }

  run(): ScannedLog {
    const { directory } = this.options;
    const numbers = listSegments(this.disk, directory);
    const first = numbers[0];
    if (first === undefined) throw corruptLogError(directory, 0, 'there is no log segment');
    numbers.forEach((segmentNumber, i) => {
      const expected = first + i;
      if (segmentNumber !== expected) throw corruptLogError(segmentPath(directory, expected), 0, 'the file is missing');
    });
    for (const segmentNumber of numbers) this.readSegment(segmentNumber);
    if (this.activeSegment === undefined) {
      throw corruptLogError(segmentPath(directory, first + numbers.length), 0, 'the file is missing');
    }
    return this.checkAndRepair(this.activeSegment);
  }

  closeFiles(): void {
    for (const file of this.files) file.closeSync();
    this.files.clear();
  }

  /**
   * A log may have more segments than the descriptor limit allows, and only the last batch's file is needed.
   */
  private closeAllBut(kept: DiskFile): void {
    for (const file of this.files) {
      if (file === kept) continue;
      file.closeSync();
      this.files.delete(file);
    }
  }

  /** Opens a segment and replays its batches or, past the end of the log, checks that it has none. */
  private readSegment(segmentNumber: number): void {
    const segment = this.openSegment(segmentNumber);
    if (this.activeSegment !== undefined) {
      this.readTail(segment, segmentHeaderBytes);
      this.preallocatedSegments.push(segment);
      return;
    }
    const batches = new SegmentBatchReader(
      segment.file,
      segment.checksumSeed,
      segmentHeaderBytes,
      this.lastBatch?.batch,
    );
    for (let batch = batches.next(); batch !== undefined; batch = batches.next()) {
      this.replayBatch(segment, batch);
      if (!batch.commit.isSealed) continue;
      const lastIndex = batch.commit.lastIndex;
      const { path, checksumSeed } = segment;
      const bytes = segment.file.sizeSync();
      this.sealedSegments.push({ number: segmentNumber, path, bytes, fileBytes: bytes, checksumSeed, lastIndex });
      this.closeAllBut(segment.file);
      return;
    }
    if (this.lastBatch === undefined) {
      throw corruptLogError(segment.path, batches.offset, 'the first batch of the oldest segment is not valid');
    }
    this.activeSegment = segment;
    this.offset = batches.offset;
    this.readTail(segment, batches.offset);
  }

  private openSegment(segmentNumber: number): Segment {
    const { directory, clusterId, nodeId } = this.options;
    const path = segmentPath(directory, segmentNumber);
    const file = this.disk.openSync(path, { create: false });
    this.files.add(file);
    const headerBytes = file.readSync(0, segmentHeaderBytes);
    const header = decodeSegmentHeader(headerBytes);
    if (typeof header === 'string') throw corruptLogError(path, 0, header, hasNewerFormat(headerBytes));
    if (header.segmentNumber !== segmentNumber) {
      throw corruptLogError(path, 16, `its header says that it is segment ${header.segmentNumber}`);
    }
    if (header.clusterId !== clusterId || header.nodeId !== nodeId) {
      const message = `${path} is the log of node ${header.nodeId} of cluster ${header.clusterId}, not of node ${nodeId} of cluster ${clusterId}: check the data directory`;
      throw new KvorumError('IDENTITY', message, { details: { file: path, offset: 36 } });
    }
    const size = file.sizeSync();
    if (size < header.capacityBytes) {
      throw corruptLogError(path, size, `the file ends here, but should have ${header.capacityBytes} bytes`);
    }
    return {
      number: segmentNumber,
      path,
      file,
      checksumSeed: segmentChecksumSeed(header),
      capacityBytes: header.capacityBytes,
    };
  }

  /** Checks that only zeros or one torn write follow the last valid batch. */
  private readTail(segment: Segment, from: number): void {
    const lastSequence = this.lastBatch?.batch.commit.sequence ?? 0;
    const { laterCommit, end } = readTail(segment, from, lastSequence + 1);
    if (laterCommit !== undefined) {
      const problem = `this batch is invalid, and it cannot be an interrupted last write, because a later batch follows at offset ${laterCommit} of ${segment.path}`;
      throw corruptLogError(this.activeSegment?.path ?? segment.path, this.offset, problem);
    }
    if (end > from) this.rangesToZero.push({ segment, from, to: end });
  }

  private replayBatch(segment: Segment, batch: Batch): void {
    let offset = batch.offset;
    for (const frame of batch.frames) {
      const problem = this.replayFrame(segment, frame, offset);
      if (problem !== undefined) throw corruptLogError(segment.path, offset, problem);
      offset += frame.bytes;
    }
    const { lastIndex, lastTerm, commitIndex } = batch.commit;
    const index = this.walIndex;
    if (index === undefined || lastIndex !== index.lastIndex || (index.lastTerm !== 0 && lastTerm !== index.lastTerm)) {
      const found = `${index?.lastIndex} of term ${index?.lastTerm}`;
      throw corruptLogError(segment.path, offset, `a batch declares last index ${lastIndex}, but ends with ${found}`);
    }
    if (commitIndex > lastIndex || commitIndex < this.commitIndex) {
      const problem = `the commit index goes from ${this.commitIndex} to ${commitIndex} in a log that ends at ${lastIndex}`;
      throw corruptLogError(segment.path, offset, problem);
    }
    this.commitIndex = commitIndex;
    this.lastBatch = { segment, batch };
    const entry = batch.frames.find(({ kind }) => kind === frameKinds.entry);
    if (entry !== undefined) this.lastEntryWallMs = decodeBatchWallMs(entry, batch.commit);
  }

  private replayFrame(segment: Segment, frame: Frame, offset: number): string | undefined {
    if (frame.kind === frameKinds.segmentStart) return this.replaySegmentStart(frame);
    const index = this.walIndex;
    if (index === undefined) return 'the oldest segment does not begin with its start frame';
    switch (frame.kind) {
      case frameKinds.entry: {
        const kind = decodeEntryKind(frame);
        if (kind === undefined) return 'unknown kind of entry';
        if (kind === 'configuration' && frame.index > 1) this.recordConfiguration(frame);
        const problem = index.checkEntry(frame.index, frame.term);
        index.appendEntry(frame.index, frame.term, frame.body.length, segment.number, offset);
        return problem;
      }
      case frameKinds.hardState: {
        const read = decodeHardState(frame);
        if (read.currentTerm < this.hardState.currentTerm) return `the term decreases to ${read.currentTerm}`;
        this.hardState = read;
        return undefined;
      }
      case frameKinds.truncateSuffix: {
        const problem = index.checkTruncateSuffix(frame.index, this.commitIndex);
        index.truncateSuffix(frame.index);
        this.configurations = this.configurations.filter((entry) => entry.index < frame.index);
        return problem;
      }
      case frameKinds.truncatePrefix: {
        const problem = index.checkBase(frame.index, frame.term);
        index.recordBase(frame.index, frame.term);
        return problem;
      }
      default:
        return `unexpected frame of kind ${frame.kind}`;
    }
  }

  private recordConfiguration({ index, term, body }: Frame): void {
    this.configurations.push({ index, term, kind: 'configuration', payload: new Uint8Array(body) });
  }

  private replaySegmentStart(frame: Frame): string | undefined {
    const start = decodeSegmentStart(frame);
    if (start === undefined) return 'malformed start frame';
    const index = this.walIndex;
    if (index === undefined) {
      this.walIndex = new WalIndex(start.lastIndex, start.lastTerm, start.baseIndex, start.baseTerm);
      return undefined;
    }
    index.startSegment();
    if (start.lastIndex === index.lastIndex) return undefined;
    return `the previous segment should end with entry ${start.lastIndex}, but ends with ${index.lastIndex}`;
  }

  /** Runs the final checks, and only then repairs the log. */
  private checkAndRepair(activeSegment: Segment): ScannedLog {
    const walIndex = this.walIndex;
    const last = this.lastBatch;
    if (walIndex === undefined || last === undefined) throw corruptLogError(activeSegment.path, 0, 'there is no batch');
    const { appliedIndexFloor } = this.options;
    const problem = walIndex.dropBelowBase();
    if (problem !== undefined) throw corruptLogError(activeSegment.path, this.offset, problem);
    if (walIndex.lastIndex < appliedIndexFloor) {
      throw corruptLogError(
        activeSegment.path,
        this.offset,
        `the log ends here with entry ${walIndex.lastIndex}, but the store has applied ${appliedIndexFloor}`,
      );
    }
    if (walIndex.baseIndex > appliedIndexFloor) {
      const gap = `the log begins after entry ${walIndex.baseIndex}, but the store has applied only ${appliedIndexFloor}`;
      const { message, details } = corruptLogError(activeSegment.path, this.offset, gap);
      throw new KvorumError('CORRUPT', message, { details: { ...details, gap } });
    }
    this.repair();
    rewriteAndSyncBatch(last.segment, last.batch);
    removeUnfinished(this.disk, this.options.directory);
    removeSpares(this.disk, this.options.directory);
    this.disk.syncDirectorySync(this.options.directory);
    this.disk.syncDirectorySync('.');
    const kept = new Set([activeSegment.file, ...this.preallocatedSegments.map((segment) => segment.file)]);
    for (const file of this.files) if (!kept.has(file)) file.closeSync();
    const torn = this.rangesToZero.find((range) => range.segment === activeSegment);
    return {
      walIndex,
      hardState: { ...this.hardState, commitIndex: this.commitIndex },
      configurations: this.configurations.filter((entry) => entry.index > walIndex.baseIndex),
      sequence: last.batch.commit.sequence,
      chainChecksum: last.batch.commit.chainChecksum,
      isLastBatchEmpty: last.batch.frames.length === 0,
      lastEntryWallMs: this.lastEntryWallMs,
      sealedSegments: this.sealedSegments,
      activeSegment,
      offset: this.offset,
      preallocatedSegments: this.preallocatedSegments,
      tornTail: torn && { file: activeSegment.path, fromOffset: torn.from, bytes: torn.to - torn.from },
    };
  }

  private repair(): void {
    for (const { segment, from, to } of this.rangesToZero) {
      zeroFill(segment.file, from, to);
      segment.file.syncSync();
      this.options.report({
        kind: 'tornTailCut',
        file: segment.path,
        fromOffset: from,
        bytes: to - from,
        lastIndex: this.walIndex?.lastIndex,
      });
    }
  }
}

/** Makes sure that the last batch is on the disk and not only in the page cache. */
function rewriteAndSyncBatch(segment: Segment, batch: Batch): void {
  const length = batch.endOffset - batch.offset;
  segment.file.writeSync(batch.offset, segment.file.readSync(batch.offset, length));
  segment.file.syncSync();
}

const tailChunkBytes = 1024 * 1024;
const zeroChunk = Buffer.alloc(tailChunkBytes + commitFrameBytes);

/**
 * Scans a segment from `from` to its end. Returns the end of its last non-zero byte (`from` if there is none)
 * and the offset of any valid commit frame of a batch after `sequence`.
 */
function readTail(segment: Segment, from: number, sequence: number): { laterCommit: number | undefined; end: number } {
  const size = segment.file.sizeSync();
  let end = from;
  for (let start = from; start < size; start += tailChunkBytes) {
    // Chunks overlap by one commit frame, so that each such frame is whole in one of them.
    const chunk = asBuffer(segment.file.readSync(start, tailChunkBytes + commitFrameBytes));
    if (chunk.equals(zeroChunk.subarray(0, chunk.length))) continue;
    for (let at = 0; at + commitFrameBytes <= chunk.length; at += 8) {
      if (!looksLikeCommit(chunk, at)) continue;
      const frame = decodeFrame(chunk, at, segment.checksumSeed);
      const commit = frame && decodeCommit(frame);
      if (commit !== undefined && commit.sequence > sequence) return { laterCommit: start + at, end: size };
    }
    let used = chunk.length;
    while (chunk[used - 1] === 0) used--;
    end = start + used;
  }
  return { laterCommit: undefined, end };
}
