// Names and creates WAL segment files, and keeps a pool of preallocated ones. A segment gets its final name
// only after its zeros and header are synced, so a short file or bad header under such a name is corruption,
// never an interrupted creation.
//
// Two segments are kept ready, so the log can continue and a node can start on a full disk
// (tikv/raft-engine#344). Where possible, a spare (an old segment file, see spares.ts) is recycled by the
// same steps instead of creating a file. The log never waits while a ready segment exists.

import { assertDefined } from '../../base/assert.js';
import type {
  Clock,
  Disk,
  DiskFile,
  DoneCallback,
  Entropy,
  NodeId,
  EventReporter,
  TimerHandle,
  Timers,
} from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { readErrno } from '../disk/errno.js';
import { overwriteWithZeros, zeroFill } from '../disk/zeros.js';
import type { StorageEvent } from '../events.js';
import { encodeSegmentHeader, segmentHeaderBytes, segmentChecksumSeed, type SegmentHeader } from './format.js';
import { SpareSegments } from './spares.js';

/** An open segment file with a valid header. */
export interface Segment {
  readonly number: number;
  readonly path: string;
  readonly file: DiskFile;
  readonly checksumSeed: number;
  readonly capacityBytes: number;
}

/** The location of the segments and the contents of their headers. */
export interface SegmentOptions {
  readonly disk: Disk;
  /** The WAL directory, a direct child of the data directory and relative to it. */
  readonly directory: string;
  readonly entropy: Entropy;
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** Length of a segment. 8 KiB .. 1 GiB. The first ones of a log are shorter: see `segmentCapacityBytes`. */
  readonly segmentBytes: number;
}

/** Segments kept ready ahead of the one in use. */
const preallocatedSegmentCount = 2;
const retryMs = 1_000;
const firstSegmentBytes = 4 * 1024 * 1024;
/** The temporary name of a segment being created. It is removed when the log opens. */
const unfinishedSegmentName = 'unfinished.tmp';

/**
 * The length of a segment: doubles from 4 MiB to `segmentBytes`, so that small logs and first starts stay
 * cheap.
 */
function segmentCapacityBytes(segmentNumber: number, segmentBytes: number): number {
  return Math.min(segmentBytes, firstSegmentBytes * 2 ** Math.min(segmentNumber - 1, 20));
}

export function segmentPath(directory: string, segmentNumber: number): string {
  return `${directory}/${String(segmentNumber).padStart(10, '0')}.wal`;
}

export function unfinishedPath(directory: string): string {
  return `${directory}/${unfinishedSegmentName}`;
}

/** The segment numbers in a directory, ascending. Other files are ignored. */
export function listSegments(disk: Disk, directory: string): number[] {
  return disk
    .listSync(directory)
    .map((name) => /^(\d{10})\.wal$/.exec(name)?.[1])
    .filter((digits) => digits !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
}

export function newSegmentHeader(options: SegmentOptions, segmentNumber: number): SegmentHeader {
  return {
    segmentNumber,
    nonce: options.entropy.bytes(8),
    capacityBytes: segmentCapacityBytes(segmentNumber, options.segmentBytes),
    clusterId: options.clusterId,
    nodeId: options.nodeId,
  };
}

/** The `DISK` error that stops a node: what failed, in which file, at which offset, and the errno. */
export function diskError(action: string, path: string, offset: number, cause: unknown): KvorumError {
  const errno = readErrno(cause) ?? (cause instanceof Error ? cause.message : String(cause));
  return new KvorumError('DISK', `${action} ${path} at offset ${offset} failed: ${errno}`, {
    details: { path, offset, errno },
    cause,
  });
}

export interface PoolOptions extends SegmentOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<StorageEvent>;
  /** The maximum number of old segments kept for recycling. */
  readonly spareSegmentsMax: number;
  /** Called when a segment becomes ready or the disk turns out to be full. */
  readonly onSegmentReadyOrDiskFull: () => void;
  /**
   * Called when creating a segment fails for a reason other than a full disk, or removing a spare fails. The
   * pool has then stopped.
   */
  readonly onFailure: (error: Error) => void;
}

/** Preallocates segments in the background, one at a time. */
export class SegmentPool {
  private readonly options: PoolOptions;
  /** Ascending by number, without gaps. */
  private readonly preallocatedSegments: Segment[];
  /** The number of the next segment to create: one above the last ready or active one. */
  private nextSegmentNumber: number;
  /** A segment is being created. */
  private isCreating = false;
  private isStopped = false;
  private retryTimer: TimerHandle | undefined;
  private onClosed: (() => void) | undefined;
  /** The last attempt to create a segment found the disk full. */
  private isDiskFull = false;
  private readonly spares: SpareSegments;
  /** Disk space is low, so spares should not occupy it. */
  private isSpaceLow = false;

  constructor(options: PoolOptions, ready: readonly Segment[], nextSegmentNumber: number) {
    this.options = options;
    this.preallocatedSegments = [...ready];
    this.nextSegmentNumber = nextSegmentNumber;
    const onFailure = (path: string, error: Error): void => {
      this.isStopped = true;
      options.onFailure(diskError('removal of', path, 0, error));
    };
    this.spares = new SpareSegments({ ...options, onFailure });
  }

  /** Whether a full disk prevents preallocating segments. */
  get isShortOfSpace(): boolean {
    return this.isDiskFull;
  }

  get hasPreallocated(): boolean {
    return this.preallocatedSegments.length > 0;
  }

  get spareBytes(): number {
    return this.spares.fileCount * this.options.segmentBytes;
  }

  /** Whether a removed segment of this size should be kept as a spare. */
  needsSpare(fileBytes: number): boolean {
    return fileBytes === this.options.segmentBytes && this.spares.count < this.neededSpareCount;
  }

  /** Adds a spare whose rename is already durable. */
  addSpare(path: string): void {
    this.spares.add(path);
    // Recycling a spare needs no free space, so retry at once.
    if (this.retryTimer !== undefined) this.options.timers.clear(this.retryTimer);
    this.retryTimer = undefined;
    this.refill();
  }

  /** While disk space is low, keeps only the spares that can be used immediately. */
  setSpaceLow(isLow: boolean): void {
    this.isSpaceLow = isLow;
    this.spares.keepOnly(this.neededSpareCount);
  }

  /** The next segment, if one is ready. Otherwise `onSegmentReadyOrDiskFull` is called when it is. */
  take(): Segment | undefined {
    const segment = this.preallocatedSegments.shift();
    this.refill();
    return segment;
  }

  /** Creates segments until enough are ready. */
  refill(): void {
    if (this.isStopped || this.isCreating || this.retryTimer !== undefined) return;
    if (this.preallocatedSegments.length >= preallocatedSegmentCount) return;
    this.isCreating = true;
    this.createSegment((error, segment) => {
      this.isCreating = false;
      if (segment !== undefined) this.onCreated(segment);
      else if (error !== undefined) this.onCreateError(error);
      if (this.isStopped) this.closePreallocated();
    });
  }

  /**
   * Stops preallocating and removes the spares. Calls `done` once all file operations have ended and all
   * files are closed.
   */
  close(done: () => void): void {
    this.isStopped = true;
    if (this.retryTimer !== undefined) this.options.timers.clear(this.retryTimer);
    this.onClosed = done;
    if (!this.isCreating) this.options.timers.defer(() => this.closePreallocated());
  }

  /**
   * How many spares to keep. A spare that can become a ready segment at once is always kept, since on a full
   * disk no new file can be created.
   */
  private get neededSpareCount(): number {
    return Math.max(
      this.isSpaceLow ? 0 : this.options.spareSegmentsMax,
      preallocatedSegmentCount - this.preallocatedSegments.length,
    );
  }

  private closePreallocated(): void {
    for (const segment of this.preallocatedSegments) segment.file.closeSync();
    this.preallocatedSegments.length = 0;
    const done = this.onClosed;
    this.onClosed = undefined;
    if (done !== undefined) this.spares.close(done);
  }

  private onCreated(segment: Segment): void {
    this.preallocatedSegments.push(segment);
    this.nextSegmentNumber++;
    if (this.isDiskFull) this.options.report({ kind: 'logRoomAgain', path: segment.path });
    this.isDiskFull = false;
    if (this.isStopped) return;
    this.options.onSegmentReadyOrDiskFull();
    this.refill();
  }

  private onCreateError(error: Error): void {
    if (this.isStopped) return;
    const errno = readErrno(error);
    if (errno !== 'ENOSPC' && errno !== 'EDQUOT') {
      this.isStopped = true;
      this.options.onFailure(error);
      return;
    }
    // Retry at once if a spare is available. Either a new spare has arrived, or this file system needs free
    // space to overwrite a file and has just regained the space of the spare that failed.
    if (this.spares.count > 0) {
      this.refill();
      return;
    }
    if (!this.isDiskFull) {
      this.options.report({ kind: 'logRoomLow', errno, readySegments: this.preallocatedSegments.length });
    }
    this.isDiskFull = true;
    this.retryTimer = this.options.timers.set(retryMs, () => {
      this.retryTimer = undefined;
      this.refill();
    });
    this.options.onSegmentReadyOrDiskFull();
  }

  /** Creates a segment: writes zeros and the header, syncs, renames, and syncs the directory. */
  private createSegment(done: (error: Error | undefined, segment: Segment | undefined) => void): void {
    const { disk, directory } = this.options;
    const header = newSegmentHeader(this.options, this.nextSegmentNumber);
    const spare = this.spares.take();
    const temporary = spare ?? unfinishedPath(directory);
    const path = segmentPath(directory, header.segmentNumber);
    let created: DiskFile | undefined;
    const create: Step = (next) => {
      removeUnfinished(disk, directory);
      disk.createZeroed(temporary, header.capacityBytes, (error, file) => {
        created = file;
        next(error);
      });
    };
    // A recycled file must be zeroed: recovery detects a torn write by non-zero bytes after the last batch,
    // so a new nonce in the header is not enough.
    const reuse: Step = (next) => {
      created = disk.openSync(temporary, { create: false });
      overwriteWithZeros(created, next);
    };
    const steps: Step[] = [
      spare === undefined ? create : reuse,
      (next) => assertDefined(created, 'new segment').write(0, [encodeSegmentHeader(header)], next),
      (next) => assertDefined(created, 'new segment').sync(next),
      (next) => {
        disk.renameSync(temporary, path);
        disk.syncDirectory(directory, next);
      },
    ];
    runSteps(steps, (error) => {
      if (error === undefined) {
        const { segmentNumber, capacityBytes } = header;
        const file = assertDefined(created, 'new segment');
        done(undefined, {
          number: segmentNumber,
          path,
          file,
          checksumSeed: segmentChecksumSeed(header),
          capacityBytes,
        });
        return;
      }
      try {
        created?.closeSync();
        if (disk.existsSync(temporary)) disk.removeSync(temporary);
      } catch {
        // Report the first error. The next attempt or start removes any leftover file.
      }
      done(diskError('preparation of', path, 0, error), undefined);
    });
  }
}

type Step = (next: DoneCallback) => void;

/** Runs steps one after the other until one fails, by its callback or by throwing. */
function runSteps(steps: readonly Step[], done: DoneCallback): void {
  let position = 0;
  const next: DoneCallback = (error) => {
    const step = steps[position++];
    if (error !== undefined || step === undefined) {
      done(error);
      return;
    }
    let thrown: unknown;
    try {
      step(next);
    } catch (problem) {
      thrown = problem;
    }
    if (thrown !== undefined) done(thrown instanceof Error ? thrown : new Error(String(thrown)));
  };
  next(undefined);
}

/**
 * Synchronously creates the first segment with its first batch. The file is renamed only once it is complete
 * and synced, so a crash leaves either no log or a complete one. Throws `DISK`.
 */
export function createFirstSegment(options: SegmentOptions, header: SegmentHeader, batch: readonly Uint8Array[]): void {
  const { disk, directory } = options;
  const temporary = unfinishedPath(directory);
  const path = segmentPath(directory, header.segmentNumber);
  try {
    disk.makeDirectorySync(directory);
    disk.syncDirectorySync('.');
    removeUnfinished(disk, directory);
    const file = disk.openSync(temporary, { create: true });
    try {
      zeroFill(file, 0, header.capacityBytes);
      file.writeSync(0, encodeSegmentHeader(header));
      let offset = segmentHeaderBytes;
      for (const part of batch) {
        file.writeSync(offset, part);
        offset += part.length;
      }
      file.syncSync();
    } finally {
      file.closeSync();
    }
    disk.renameSync(temporary, path);
    disk.syncDirectorySync(directory);
  } catch (error) {
    throw KvorumError.is(error) ? error : diskError('creation of', path, 0, error);
  }
}

/** Removes the temporary file of an interrupted segment creation. */
export function removeUnfinished(disk: Disk, directory: string): void {
  const temporary = unfinishedPath(directory);
  if (disk.existsSync(temporary)) disk.removeSync(temporary);
}
