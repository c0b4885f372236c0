// Returns the disk space of deleted records to the file system by triggering LevelDB compactions. On its own,
// LevelDB frees that space only when it compacts the tables for other reasons, which may never happen for old
// history. Where it can, the reclaimer has LevelDB merge tables beside the batches (overlap-merger.ts). Otherwise it
// requests compactions, for which batches wait (compaction-gate.ts). Reads wait for neither.

import { toByteString, type ByteString } from '../../base/bytes.js';
import { mebibyte } from '../../base/settings.js';
import type { CompactionGate } from './compaction-gate.js';
import type { Database } from './database.js';
import type { GatedDatabase } from './gated-database.js';
import { mergeOverlaps } from './overlap-merger.js';

export interface SpaceReclaimerOptions {
  readonly mainDatabase: Database;
  readonly historyDatabase: Database;
  readonly historyReader: Pick<GatedDatabase, 'getMany'>;
  readonly gate: CompactionGate;
}

/** Deleted history that is still on disk. `firstKey` and `lastKey` are the inclusive bounds of its key range. */
interface GarbageRange {
  readonly recordCount: number;
  readonly bytes: number;
  readonly firstKey: ByteString;
  readonly lastKey: ByteString;
}

/**
 * Once this many records are deleted, they are compacted regardless of their size, because their tombstones
 * slow down reads.
 */
const garbageRecordsMax = 200_000;
/**
 * With fewer than `garbageRecordsMax` deleted records, a compaction starts only if they hold at least this
 * many bytes and also meet `garbageFractionMin`.
 */
const garbageBytesMin = 8 * mebibyte;
/**
 * The minimum share of the deleted records' key range, by size, that the deleted bytes must make up. This
 * minimum bounds the live data that is rewritten per freed byte.
 */
const garbageFractionMin = 0.2;

/**
 * The sizes of a batch's first deleted records are measured exactly, until either of these two limits is
 * reached.
 */
const recordsBeforeSamplingMax = 256;
const bytesBeforeSamplingMax = mebibyte;
/**
 * Beyond those limits, one record in this many is measured. The number is prime, so that the samples cover
 * every position of a short repeating pattern of sizes.
 */
const recordsPerSample = 31;
/**
 * Fewer records are measured while the disk is slow, because the batch waits for each read, and after a batch with
 * `largeBatchDeletions`, which others like it usually follow. These reads search the newest tables in vain, and a
 * hundred of them make LevelDB compact such a table early (overlap-merger.ts).
 */
const sparseRecordsBeforeSamplingMax = 16;
const sparseRecordsPerSample = 257;
const largeBatchDeletions = 4_096;

/**
 * The size limit of one compaction slice. A compaction deletes its input only after writing its output, and
 * batches and closing wait for a running compaction. Slices limit both the extra disk space and that wait.
 * LevelDB extends a slice to whole tables and to the tables that overlap those, so it may compact several times
 * as much.
 */
const compactionSliceBytesMax = 16 * mebibyte;
/**
 * The free space required for a sweep, which compacts a whole database. A sweep may free nothing, so it
 * starts only if several slices fit on the disk.
 */
const fullCompactionFreeBytesMin = 4 * compactionSliceBytesMax;
/** The search for a slice boundary uses this many leading bytes of each key, which covers the longest user key. */
const boundaryKeyPrefixBytes = 4_096 + 32;
/** How often that search checks whether LevelDB has meanwhile shrunk the range, which would leave nothing to find. */
const probesPerSizeCheck = 64;
/**
 * The pause after a merge, as a multiple of its duration. A merge is faster than slices, so with an equal pause it would
 * rewrite the live history more often and take more CPU time.
 */
const pauseToMergeRatio = 1.5;
/**
 * A merge also rewrites the tables at the edges of the garbage, however little there is. So the pause is repeated
 * until the new garbage amounts to this share of the history or to `gatheredBytesMax`, at most `repeatedPausesMax` times.
 */
const gatheredShare = 1 / 8;
const gatheredBytesMax = 64 * mebibyte;
const repeatedPausesMax = 3;
const afterAllKeys = '\xff';

export class SpaceReclaimer {
  private readonly mainDatabase: Database;
  private readonly historyDatabase: Database;
  private readonly historyReader: Pick<GatedDatabase, 'getMany'>;
  private readonly gate: CompactionGate;
  private garbage: GarbageRange | undefined;
  /** Deletions of the batch that is being written. */
  private pendingGarbage: GarbageRange | undefined;
  private lastSampledRecordBytes = 0;
  private wasLastBatchLarge = false;
  private writtenHistoryBytes = 0;
  private activeReclaim: Promise<void> | undefined;
  private needsGarbageCheck = false;
  private isUrgent = false;
  /**
   * The databases to sweep (compact in full) when disk space is low. Both start in the set, because the
   * deletions of an earlier process are unknown.
   */
  private readonly databasesToCompactFully: Set<Database>;
  private mayCompactFully = false;
  /** A pass reclaims the space of `garbage` while the disk is not low. */
  private isPassRunning = false;
  private endPause: (() => void) | undefined;

  constructor({ mainDatabase, historyDatabase, historyReader, gate }: SpaceReclaimerOptions) {
    this.mainDatabase = mainDatabase;
    this.historyDatabase = historyDatabase;
    this.historyReader = historyReader;
    this.gate = gate;
    this.databasesToCompactFully = new Set([this.historyDatabase, this.mainDatabase]);
  }

  /**
   * Whether deletions of history should wait. A table with both old tombstones and new records overlaps every
   * slice, so each slice would rewrite the history that was added since the pass began.
   */
  get delaysDeletions(): boolean {
    return this.isPassRunning && !this.isUrgent;
  }

  /** Whether a compaction is running, or deleted history waits for one. */
  get isReclaiming(): boolean {
    return this.activeReclaim !== undefined || this.garbage !== undefined;
  }

  /** Records new history, with which a merge must keep up. */
  recordHistoryWrite(bytes: number): void {
    this.writtenHistoryBytes += bytes;
  }

  /** Whether the next call of `recordDeletion` needs the size of its record. */
  needsRecordSizeSample(isDiskSlow: boolean): boolean {
    const { recordCount = 0, bytes = 0 } = this.pendingGarbage ?? {};
    if (isDiskSlow || this.wasLastBatchLarge)
      return recordCount < sparseRecordsBeforeSamplingMax || recordCount % sparseRecordsPerSample === 0;
    return (
      (recordCount < recordsBeforeSamplingMax && bytes < bytesBeforeSamplingMax) || recordCount % recordsPerSample === 0
    );
  }

  /** Records that a history record will be deleted. Without `valueBytes`, the last sample stands in for its size. */
  recordDeletion(key: ByteString, valueBytes: number | undefined): void {
    if (valueBytes !== undefined) this.lastSampledRecordBytes = key.length + valueBytes;
    this.pendingGarbage = mergeGarbage(this.pendingGarbage, {
      recordCount: 1,
      bytes: this.lastSampledRecordBytes,
      firstKey: key,
      lastKey: key,
    });
  }

  /**
   * Call this when the recorded deletions are durable. Starts a background compaction if enough garbage has
   * accumulated.
   */
  onDeletionsWritten(): void {
    if (this.pendingGarbage === undefined) return;
    this.garbage = mergeGarbage(this.garbage, this.pendingGarbage);
    this.wasLastBatchLarge = this.pendingGarbage.recordCount >= largeBatchDeletions;
    this.pendingGarbage = undefined;
    // The main database now has garbage too, because the records that referred to this history were also
    // deleted.
    this.databasesToCompactFully.add(this.mainDatabase);
    this.start();
  }

  /** Call this when disk space is low. Compacts all deleted records, however small the gain. */
  reclaimNow(freeBytes: number): void {
    this.isUrgent = true;
    this.mayCompactFully = freeBytes >= fullCompactionFreeBytesMin;
    this.endPause?.();
    this.start();
  }

  /** Resolves when no compaction started here is running. */
  async waitForIdle(): Promise<void> {
    while (this.activeReclaim !== undefined) await this.activeReclaim;
  }

  private start(): void {
    this.needsGarbageCheck = true;
    this.activeReclaim ??= this.reclaim()
      // The error can be ignored: either the database was closed, or its next write reports the same failure.
      .catch(() => undefined)
      .then(() => {
        this.activeReclaim = undefined;
        if (this.needsGarbageCheck) this.start();
      });
  }

  private async reclaim(): Promise<void> {
    const { isUrgent, garbage } = this;
    this.needsGarbageCheck = false;
    this.isUrgent = false;
    if (garbage !== undefined && (isUrgent || (await this.isWorthCompacting(garbage)))) {
      // More records may have been deleted while `isWorthCompacting` ran.
      const { firstKey, lastKey } = this.garbage ?? garbage;
      this.garbage = undefined;
      // On a low disk, deletions are what frees space, and so they continue.
      if (isUrgent) await this.compactInSlices(this.historyDatabase, firstKey, lastKey);
      else await this.runPass(firstKey, lastKey);
    }
    if (!isUrgent || !this.mayCompactFully) return;
    for (const database of [...this.databasesToCompactFully]) {
      this.databasesToCompactFully.delete(database);
      await this.compactInSlices(database, '', afterAllKeys);
    }
  }

  /**
   * Merges the overlapping tables of history, or else compacts the given range. Deletions wait meanwhile, and then get
   * at least the same time to catch up.
   */
  private async runPass(first: ByteString, last: ByteString): Promise<void> {
    const startedMs = performance.now();
    let isMerged: boolean;
    this.isPassRunning = true;
    try {
      isMerged = await this.mergeHistory();
      if (!isMerged) await this.compactInSlices(this.historyDatabase, first, last);
    } finally {
      this.isPassRunning = false;
    }
    const pauseMs = (isMerged ? pauseToMergeRatio : 1) * (performance.now() - startedMs);
    await this.pause(pauseMs);
    for (let count = 0; isMerged && count < repeatedPausesMax && (await this.hasLittleGarbage()); count++)
      await this.pause(pauseMs);
  }

  private async pause(durationMs: number): Promise<void> {
    if (this.isUrgent) return;
    await new Promise<void>((resolve) => {
      this.endPause = resolve;
      setTimeout(resolve, durationMs).unref();
    });
  }

  /** False if nothing has been deleted since the last pass began. */
  private async hasLittleGarbage(): Promise<boolean> {
    if (this.garbage === undefined) return false;
    const { bytes } = this.garbage;
    const historyBytes = await this.historyDatabase.approximateSize(keyToBuffer(''), keyToBuffer(afterAllKeys));
    return bytes < Math.min(gatheredBytesMax, gatheredShare * historyBytes);
  }

  /** Returns false if the merge is incomplete, because the disk is low, LevelDB is too busy or a read has failed. */
  private async mergeHistory(): Promise<boolean> {
    const database = this.historyDatabase;
    await this.flushMemtable(database);
    return await mergeOverlaps({
      database,
      getMany: (keys) => this.historyReader.getMany(keys),
      compactKey: (key) => this.compact(database, key, key),
      flush: () => this.flushMemtable(database),
      isCancelled: () => this.isUrgent,
      writtenBytes: () => this.writtenHistoryBytes,
    }).catch(() => false);
  }

  private async compactInSlices(database: Database, first: ByteString, last: ByteString): Promise<void> {
    // The flush must be a separate call, because LevelDB chooses the levels to compact before it flushes.
    await this.flushMemtable(database);
    for (let start = first; ;) {
      const end = await findSliceEnd(database, start, last);
      await this.compact(database, start, end);
      if (end === last) return;
      start = end;
    }
  }

  /** Every requested compaction starts with a flush, so this one has an empty range. */
  private flushMemtable(database: Database): Promise<void> {
    return this.compact(database, afterAllKeys, afterAllKeys);
  }

  private compact(database: Database, start: ByteString, end: ByteString): Promise<void> {
    return this.gate.runCompaction(() => database.compactRange(keyToBuffer(start), keyToBuffer(end)));
  }

  private async isWorthCompacting({ recordCount, bytes, firstKey, lastKey }: GarbageRange): Promise<boolean> {
    if (recordCount >= garbageRecordsMax) return true;
    if (bytes < garbageBytesMin) return false;
    return (
      bytes >=
      garbageFractionMin * (await this.historyDatabase.approximateSize(keyToBuffer(firstKey), keyToBuffer(lastKey)))
    );
  }
}

function mergeGarbage(a: GarbageRange | undefined, b: GarbageRange): GarbageRange {
  if (a === undefined) return b;
  return {
    recordCount: a.recordCount + b.recordCount,
    bytes: a.bytes + b.bytes,
    firstKey: a.firstKey < b.firstKey ? a.firstKey : b.firstKey,
    lastKey: a.lastKey > b.lastKey ? a.lastKey : b.lastKey,
  };
}

/**
 * Finds the end key of a slice of about `compactionSliceBytesMax` by binary search. The key is after `start` and at
 * most `last`.
 */
async function findSliceEnd(database: Database, start: ByteString, last: ByteString): Promise<ByteString> {
  const sizeThrough = (end: ByteString): Promise<number> =>
    database.approximateSize(keyToBuffer(start), keyToBuffer(end));
  let low = keyToNumber(start);
  let high = keyToNumber(last);
  let end = last;
  for (let probes = 0; high - low > 1n; probes++) {
    if (probes % probesPerSizeCheck === 0 && (await sizeThrough(end)) <= compactionSliceBytesMax) break;
    const middle = splitPointBetween(low, high);
    const bytes = await sizeThrough(numberToKey(middle));
    if (bytes < compactionSliceBytesMax / 2) {
      low = middle;
      continue;
    }
    high = middle;
    end = numberToKey(middle);
    if (bytes <= compactionSliceBytesMax) break;
  }
  return end;
}

/** The number strictly between `low` and `high` with the most trailing zero bits, which makes the shortest key. */
function splitPointBetween(low: bigint, high: bigint): bigint {
  const highest = high - 1n;
  const zeroBits = BigInt((low ^ highest).toString(2).length - 1);
  return (highest >> zeroBits) << zeroBits;
}

function keyToNumber(key: ByteString): bigint {
  return BigInt(
    `0x${keyToBuffer(key.slice(0, boundaryKeyPrefixBytes).padEnd(boundaryKeyPrefixBytes, '\0')).toString('hex')}`,
  );
}

/** Omits trailing zeros, because LevelDB writes the bounds of each compaction to its LOG file. */
function numberToKey(number: bigint): ByteString {
  const bytes = Buffer.from(number.toString(16).padStart(2 * boundaryKeyPrefixBytes, '0'), 'hex');
  return toByteString(bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0) + 1));
}

function keyToBuffer(key: ByteString): Buffer {
  return Buffer.from(key, 'latin1');
}
