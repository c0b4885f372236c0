// Tracks the sealed (full and closed) WAL segments, oldest first, and deletes or recycles those below the
// log's base, the index through which the log was compacted. Each removal is synced before the next starts,
// so a crash never leaves a gap.

import type { Disk, DoneCallback } from '../../base/env.js';
import type { LogIndex } from '../../raft/types.js';
import { diskError, type SegmentPool } from './segments.js';
import { sparePath } from './spares.js';

/** A segment that is no longer written to. */
export interface SealedSegment {
  readonly number: number;
  readonly path: string;
  readonly bytes: number;
  /** The file size, including the zeros after the last batch. */
  readonly fileBytes: number;
  readonly checksumSeed: number;
  /** The last index of the log when the segment was sealed. */
  readonly lastIndex: LogIndex;
}

type SparePool = Pick<SegmentPool, 'needsSpare' | 'addSpare'>;

export class SealedSegments {
  private readonly disk: Disk;
  private readonly directory: string;
  /** Ascending numbers without gaps. */
  private readonly segments: SealedSegment[];
  private totalBytes: number;
  /** The durable base index. Segments with no entry above it are removed. Never decreases. */
  private baseIndex: LogIndex = 0;
  /** A removal is under way. */
  private isRemoving = false;
  private isStopped = false;
  private onStopped: (() => void) | undefined;
  private readonly pool: SparePool;
  private readonly onFailure: (error: Error) => void;

  constructor(
    disk: Disk,
    directory: string,
    segments: readonly SealedSegment[],
    pool: SparePool,
    onFailure: (error: Error) => void,
  ) {
    this.disk = disk;
    this.directory = directory;
    this.segments = [...segments];
    this.totalBytes = segments.reduce((sum, segment) => sum + segment.bytes, 0);
    this.pool = pool;
    this.onFailure = onFailure;
  }

  get bytes(): number {
    return this.totalBytes;
  }

  push(segment: SealedSegment): void {
    this.segments.push(segment);
    this.totalBytes += segment.bytes;
  }

  find(segmentNumber: number): SealedSegment | undefined {
    return this.segments[segmentNumber - (this.segments[0]?.number ?? 0)];
  }

  /**
   * Removes, in the background, the segments with no entry above `baseIndex`, which must be durable. The
   * newest sealed segment always stays: its successor may still be empty, so it may hold the only hard state.
   */
  dropUpTo(baseIndex: LogIndex): void {
    this.baseIndex = Math.max(this.baseIndex, baseIndex);
    const oldest = this.segments[0];
    if (this.isRemoving || this.isStopped || this.segments.length < 2) return;
    if (oldest === undefined || oldest.lastIndex > this.baseIndex) return;
    this.isRemoving = true;
    this.segments.shift();
    this.totalBytes -= oldest.bytes;
    const spare = this.pool.needsSpare(oldest.fileBytes) ? sparePath(oldest.path) : undefined;
    const removed: DoneCallback = (error) => {
      this.isRemoving = false;
      if (error !== undefined) {
        this.isStopped = true;
        this.onFailure(diskError('removal of', oldest.path, 0, error));
      } else if (spare !== undefined) {
        this.pool.addSpare(spare);
      }
      this.onStopped?.();
      this.dropUpTo(this.baseIndex);
    };
    try {
      if (spare === undefined) this.disk.removeSync(oldest.path, { mayFreeLater: true });
      else this.disk.renameSync(oldest.path, spare);
      this.disk.syncDirectory(this.directory, removed);
    } catch (error) {
      removed(error as Error);
    }
  }

  /**
   * The base index that frees the oldest segments totalling at most `bytesMax`, or `undefined` if even the
   * oldest is larger.
   */
  baseIndexToFree(bytesMax: number): LogIndex | undefined {
    let through: LogIndex | undefined;
    let bytes = 0;
    for (const segment of this.segments.slice(0, -1)) {
      bytes += segment.bytes;
      if (bytes > bytesMax) break;
      // A later segment may end at a lower index if the log was truncated in it.
      through = Math.max(through ?? 0, segment.lastIndex);
    }
    return through;
  }

  /** Stops removing segments. Calls `done`, possibly synchronously, once no removal is in progress. */
  stop(done: () => void): void {
    this.isStopped = true;
    if (this.isRemoving) this.onStopped = done;
    else done();
  }
}
