// The write-ahead log (WAL). It makes hard state and entries durable in order, with group commit as in
// LogCabin and etcd: writes that arrive during a sync share the next fdatasync. `done` is called only after
// the sync, and never after a failure.
//
// See format.ts for the encoding, writer.ts and segments.ts for batches and files, recovery.ts for startup,
// and reader.ts for reads.

import { assert } from '../../base/assert.js';
import type { Clock, Disk, DoneCallback, EventReporter, TimerHandle, NodeTimers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import type { LogEntry, LogIndex, RecoveredState, Term } from '../../raft/types.js';
import type { StorageEvent } from '../events.js';
import { BatchEncoder } from './encoder.js';
import { segmentHeaderBytes, segmentChecksumSeed } from './format.js';
import { WalIndex } from './entry-index.js';
import { EntryReader, readEntriesSync, type EntriesRequest, type ReadableSegment } from './reader.js';
import { recoverLog, type ScannedLog, type TornTail } from './recovery.js';
import { createFirstSegment, diskError, listSegments, newSegmentHeader, type SegmentOptions } from './segments.js';
import { encodeEntries, walWriteBytes, WalWriter, type QueuedWrite, type WalStats, type WalWrite } from './writer.js';

export type { WalStats, WalWrite as WalUnit };

export interface WalOptions extends SegmentOptions {
  readonly clock: Clock;
  readonly timers: NodeTimers;
  readonly report: EventReporter<StorageEvent>;
  /** The log size at which `isOverQuota` becomes true. */
  readonly quotaBytes: number;
  /** The maximum number of old segments kept for recycling. */
  readonly spareSegmentsMax: number;
  /** The size limit of the entries that `openWal` returns, counting payload plus 64 bytes per entry. */
  readonly recentEntriesBytesMax: number;
  /** The store's applied index. A log that does not reach it is corrupt. */
  readonly appliedIndexFloor: LogIndex;
  /**
   * The log failed and will never call `done` again: the node must stop. Called at most once, with `DISK`.
   */
  readonly onFailure: (error: Error) => void;
}

export interface OpenedWal {
  readonly wal: Wal;
  readonly recoveredState: RecoveredState;
  /** Present if recovery truncated a torn write. */
  readonly repairedTail?: TornTail;
}

const noBase: LogBase = { index: 0, term: 0 };

/**
 * After this long without an append, an empty batch is written, so that corruption in the previous batch
 * cannot be mistaken for a torn write.
 */
const emptyBatchAfterIdleMs = 100;

/** Whether the directory contains a log. */
export function walExists(disk: Disk, directory: string): boolean {
  return listSegments(disk, directory).length > 0;
}

/** The entry that a log begins after. */
export interface LogBase {
  readonly index: LogIndex;
  readonly term: Term;
}

/**
 * Synchronously and durably creates a log whose first batch is `write`. No log may exist yet, and a crash
 * leaves either none or a complete one. The log starts after the committed entry `base`, or at index 1 by
 * default. Throws `DISK`.
 */
export function createWal(options: SegmentOptions, write: WalWrite, base: LogBase = noBase): void {
  assert(!walExists(options.disk, options.directory), () => `there is a log in ${options.directory} already`);
  assert(write.truncateSuffix === undefined, 'the first write to a new log cannot truncate entries');
  checkSizes(options);
  const header = newSegmentHeader(options, 1);
  const index = new WalIndex(base.index, base.term, base.index, base.term);
  const encoder = new BatchEncoder();
  const hardState = write.hardState ?? { currentTerm: 0, votedFor: undefined, commitIndex: 0 };
  encoder.begin(segmentChecksumSeed(header), 1, 0);
  encoder.addSegmentStart(base.index, base.term, base.index, base.term);
  encoder.addHardState(hardState, 0);
  encodeEntries(encoder, write.entries, index, 1, segmentHeaderBytes);
  const { lastIndex, lastTerm } = index;
  const commitIndex = Math.max(base.index, Math.min(hardState.commitIndex, lastIndex));
  createFirstSegment(options, header, encoder.finish({ lastIndex, lastTerm, commitIndex, isSealed: false }).parts);
}

/**
 * Synchronously opens a log and repairs a torn last write. Throws `CORRUPT` or `IDENTITY` with file and
 * offset, or `DISK` if a file cannot be read or repaired.
 */
export function openWal(options: WalOptions): OpenedWal {
  checkSizes(options);
  const scanned = recoverLog(options);
  const { walIndex, hardState, tornTail } = scanned;
  const segments = new Map<number, ReadableSegment>();
  for (const segment of [...scanned.sealedSegments, scanned.activeSegment]) segments.set(segment.number, segment);
  const request = {
    firstIndex: walIndex.firstIndexOfTailWithin(options.recentEntriesBytesMax),
    lastIndex: walIndex.lastIndex,
    bytesMax: Number.POSITIVE_INFINITY,
  };
  const recentEntries = readEntriesSync(options.disk, walIndex, (number) => segments.get(number), request);
  const { baseIndex, baseTerm, lastIndex } = walIndex;
  const { configurations } = scanned;
  const log = {
    baseIndex,
    baseTerm,
    lastIndex,
    termRuns: [...walIndex.termRuns],
    recentEntries,
    ...(configurations.length > 0 ? { configurations } : {}),
  };
  const opened = { wal: new Wal(options, scanned), recoveredState: { hardState, log } };
  return tornTail === undefined ? opened : { ...opened, repairedTail: tornTail };
}

/** An open log. Use `openWal` to create one. */
export class Wal {
  /** A time of this node's wall clock by which the recovered entries had arrived, if it was recorded. */
  readonly recoveredEntriesWallMs: number | undefined;
  private readonly options: WalOptions;
  private readonly walIndex: WalIndex;
  private readonly writer: WalWriter;
  /**
   * The writes that were appended but are not being written yet. The Raft core's limits on uncommitted and
   * in-flight bytes bound this queue.
   */
  private readonly queuedWrites: QueuedWrite[] = [];
  /** The newest commit index known; may be above what is written. */
  private knownCommitIndex: LogIndex;
  /** Last entry appended, written or not. */
  private appendedIndex: LogIndex;
  /** Entries up to here are durable and part of the log as appended: they may be read. */
  private readableIndex: LogIndex;
  private readonly flushCall = new ScheduledCall(() => this.flush());
  private idleTimer: TimerHandle | undefined;
  private lastAppendMs: number;
  /** An empty batch is due after the last one. */
  private needsEmptyBatch = false;
  private readonly readers = new Set<EntryReader>();
  private failure: KvorumError | undefined;
  private isClosing = false;
  /** Present while `close` waits. */
  private onClosed: DoneCallback | undefined;

  constructor(options: WalOptions, scanned: ScannedLog) {
    this.options = options;
    this.recoveredEntriesWallMs = scanned.lastEntryWallMs;
    this.walIndex = scanned.walIndex;
    this.knownCommitIndex = scanned.hardState.commitIndex;
    this.appendedIndex = scanned.walIndex.lastIndex;
    this.readableIndex = scanned.walIndex.lastIndex;
    this.lastAppendMs = options.clock.nowMs();
    const onSegmentReadyOrDiskFull = (): void => this.flush();
    const onSealed = (): void => {
      this.notifyDelayed();
      this.flush();
    };
    const onFailure = (error: Error): void => this.fail(error);
    this.writer = new WalWriter({ ...options, onSegmentReadyOrDiskFull, onSealed, onFailure }, scanned);
    this.writer.sealedSegments.dropUpTo(scanned.walIndex.baseIndex);
    this.armIdleTimer(emptyBatchAfterIdleMs);
  }

  /** From now on, each batch records the node's wall-clock time. */
  startRecordingTime(): void {
    this.writer.recordsTime = true;
  }

  /** The size of the log on disk, excluding preallocated space. */
  get logBytes(): number {
    return this.writer.logBytes;
  }

  /** About the size of the entries after `afterIndex` and through `throughIndex`, as far as they are written. */
  entryBytesBetween(afterIndex: LogIndex, throughIndex: LogIndex): number {
    return Math.max(0, Math.round(this.walIndex.bytesThrough(throughIndex) - this.walIndex.bytesThrough(afterIndex)));
  }

  /**
   * Whether writes that grow the log must be rejected, because it is at its quota or the disk has no space
   * for new segments.
   */
  get isOverQuota(): boolean {
    return this.logBytes >= this.options.quotaBytes || this.writer.isShortOfSpace;
  }

  /** The size of the old segments kept for recycling. `setSpaceLow` can release them. */
  get spareBytes(): number {
    return this.writer.pool.spareBytes;
  }

  get stats(): WalStats {
    return this.writer.stats;
  }

  /**
   * Makes a write durable, then calls `done`, in call order. The entries must continue the log; a gap throws
   * AssertionError. After a failure or `close`, this does nothing and never calls `done`. `onDelayed` is called
   * when an internal WAL write that delayed this one completes.
   */
  append(write: WalWrite, done: () => void, onDelayed?: () => void): void {
    if (write.hardState !== undefined) this.recordCommitIndex(write.hardState.commitIndex);
    this.enqueue(write, undefined, done, onDelayed);
  }

  /**
   * Sets the commit index that the next batch records, capped at the log's end. `commitIndex` must not exceed
   * the end that the log has after the `append` that follows in the same tick. A lower value than before is
   * ignored.
   */
  recordCommitIndex(commitIndex: LogIndex): void {
    this.knownCommitIndex = Math.max(this.knownCommitIndex, commitIndex);
  }

  /**
   * Reads durable entries, omitting any that are no longer in the log. `done` gets `CORRUPT` or `DISK` if
   * they cannot be read back intact.
   */
  readEntries(request: EntriesRequest, done: (error: Error | undefined, entries: readonly LogEntry[]) => void): void {
    const findSegment = (number: number): ReadableSegment | undefined => this.writer.findSegment(number);
    const limited = { ...request, lastIndex: Math.min(request.lastIndex, this.readableIndex) };
    const reader = new EntryReader(this.options.disk, this.walIndex, findSegment, limited, (error, entries) => {
      this.readers.delete(reader);
      done(error, entries);
    });
    this.readers.add(reader);
    this.options.timers.defer(() => reader.advance());
  }

  /**
   * Discards the entries through `index`, which must be committed and durable. The new base is made durable
   * first; then segments entirely below it are removed, oldest first.
   */
  truncatePrefix(index: LogIndex): void {
    if (index <= this.walIndex.baseIndex) return;
    const term = this.walIndex.termAt(index);
    const isDurable = index <= this.readableIndex && term !== undefined;
    assert(isDurable && index <= this.knownCommitIndex, () => `entry ${index} is not durable and committed`);
    this.enqueue({ entries: [] }, { index, term }, () => this.writer.sealedSegments.dropUpTo(index));
  }

  /**
   * Returns the largest index for which `truncatePrefix` would free whole segments and leave at least
   * `bytesToKeep` of the log on disk, or `undefined` if there is none. The caller must still check that the
   * log may be truncated that far.
   */
  truncatableIndex(bytesToKeep: number): LogIndex | undefined {
    const index = this.writer.sealedSegments.baseIndexToFree(this.logBytes - bytesToKeep);
    return index !== undefined && index > this.walIndex.baseIndex ? index : undefined;
  }

  /**
   * Called periodically. The log keeps no spare segments while disk space is low, and one spare while the log
   * is idle.
   */
  setSpaceLow(isLow: boolean): void {
    if (!this.isClosing) this.writer.pool.setSpaceLow(isLow);
  }

  /** Writes the pending appends, then closes all files. `done` gets any past or new failure. */
  close(done: DoneCallback): void {
    assert(!this.isClosing, 'the log is being closed already');
    this.isClosing = true;
    this.onClosed = done;
    if (this.idleTimer !== undefined) this.options.timers.clear(this.idleTimer);
    this.deferFlush();
  }

  private enqueue(write: WalWrite, base: QueuedWrite['base'], done: () => void, onDelayed?: () => void): void {
    if (this.failure !== undefined || this.isClosing) return;
    const { truncateSuffix, entries } = write;
    if (truncateSuffix !== undefined) {
      assert(
        truncateSuffix <= this.appendedIndex + 1,
        () => `cannot truncate from entry ${truncateSuffix}: it was never appended`,
      );
      assert(
        truncateSuffix > this.writer.writtenCommitIndex,
        () => `cannot truncate from entry ${truncateSuffix}: it is committed`,
      );
      this.appendedIndex = truncateSuffix - 1;
      this.readableIndex = Math.min(this.readableIndex, truncateSuffix - 1);
      for (const reader of this.readers) reader.excludeEntriesAfter(truncateSuffix - 1);
    }
    for (const entry of entries) {
      this.appendedIndex++;
      assert(
        entry.index === this.appendedIndex,
        () => `entry ${entry.index} cannot be appended: the next index is ${this.appendedIndex}`,
      );
    }
    const bytes = walWriteBytes(write, base !== undefined);
    this.queuedWrites.push({ write, base, commitIndex: this.knownCommitIndex, bytes, done, onDelayed });
    this.lastAppendMs = this.options.clock.nowMs();
    if (!this.writer.isBusy) this.deferFlush();
  }

  /** Defers the write, so that all appends of this event-loop tick share one batch. */
  private deferFlush(): void {
    this.flushCall.atTickEnd(this.options.timers);
  }

  /** Starts the next batch if there is something to write and none is in progress. */
  private flush(): void {
    if (this.writer.isBusy) return;
    const isEmptyBatchDue = (this.needsEmptyBatch || this.isClosing) && this.writer.needsTrailingEmptyBatch;
    if (this.failure !== undefined || (this.queuedWrites.length === 0 && !isEmptyBatchDue)) {
      this.finishClose();
      return;
    }
    const started = this.writer.startBatch(this.queuedWrites, this.knownCommitIndex, (batch) => this.onSynced(batch));
    if (started || !this.isClosing || !this.writer.isShortOfSpace) return;
    this.failure = new KvorumError('NO_SPACE', 'the log was closed while it waited for disk space');
    this.finishClose();
  }

  /** A batch is durable. */
  private onSynced(batch: readonly QueuedWrite[]): void {
    let readable = this.walIndex.lastIndex;
    for (const { write } of this.queuedWrites)
      readable = Math.min(readable, (write.truncateSuffix ?? readable + 1) - 1);
    this.readableIndex = readable;
    this.needsEmptyBatch = false;
    if (this.idleTimer === undefined) this.armIdleTimer(emptyBatchAfterIdleMs);
    if (batch.every(({ base }) => base !== undefined)) this.notifyDelayed();
    for (const { done } of batch) done();
    this.flush();
  }

  private notifyDelayed(): void {
    this.queuedWrites.find(({ base }) => base === undefined)?.onDelayed?.();
  }

  private armIdleTimer(delayMs: number): void {
    if (this.isClosing || !this.writer.needsTrailingEmptyBatch) return;
    this.idleTimer = this.options.timers.set(delayMs, () => {
      this.idleTimer = undefined;
      const leftMs = this.lastAppendMs + emptyBatchAfterIdleMs - this.options.clock.nowMs();
      if (this.writer.isBusy || this.queuedWrites.length > 0) {
        this.armIdleTimer(emptyBatchAfterIdleMs);
      } else if (leftMs > 0) {
        this.armIdleTimer(leftMs);
      } else {
        this.needsEmptyBatch = true;
        this.flush();
      }
    });
  }

  /** Fails the log. Appends that are not yet durable are never acknowledged. */
  private fail(error: Error): void {
    if (this.failure !== undefined) return;
    this.failure = KvorumError.is(error) ? error : diskError('use of', this.options.directory, 0, error);
    this.queuedWrites.length = 0;
    if (this.idleTimer !== undefined) this.options.timers.clear(this.idleTimer);
    this.options.onFailure(this.failure);
  }

  private finishClose(): void {
    const done = this.onClosed;
    if (done === undefined) return;
    this.onClosed = undefined;
    this.writer.close(() => done(this.failure));
  }
}

function checkSizes({ segmentBytes }: SegmentOptions): void {
  if (Number.isInteger(segmentBytes) && segmentBytes >= 8_192 && segmentBytes <= 1_073_741_824) return;
  throw new KvorumError('CONFIG', `the log's segmentBytes must be 8192 to 1073741824, not ${segmentBytes}`);
}
