// The table of revision timestamps, with about one entry per second of write activity. It maps a date to a
// revision, and a retention age to a compaction point. The table is bounded: when it is full, older entries
// are thinned out to a resolution of 1/500 of their age.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import { corruptRecordError, revisionTimePrefix, readNumber, checksumError, withoutPrefix } from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';

export interface RevisionTime {
  /** The revision that was current until this time, when the next one was written. */
  readonly revision: Revision;
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  /** The estimated size of all versions and tombstones superseded by then. */
  readonly supersededBytes: number;
}

/** A write gets a timestamp of its own if the last one is at least this old. */
export const revisionTimeIntervalMs = 1_000;
export const revisionTimesMax = 8_192;
/**
 * Thinning keeps timestamps about 1/`downsamplingResolution` of their age apart. At this resolution, a hundred years of
 * timestamps fit in the table.
 */
export const downsamplingResolution = 500;
const storedValueBytes = 24 + checksumBytes;
const recordBytes = storedValueBytes + 10;

export class RevisionTimeTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  readonly nextDeadlineMs = undefined;
  /** The table has not been thinned after this cluster time. It is not replicated, and starts anew with each load. */
  unthinnedSinceMs = 0;
  /** Ascending in every field. */
  private times: RevisionTime[] = [];
  /** Added since the last flush, so not yet stored. */
  private readonly addedSinceFlush = new Set<RevisionTime>();
  /** Removed since the last flush, so still stored. */
  private removedSinceFlush: RevisionTime[] = [];

  get size(): number {
    return this.times.length;
  }

  get flushBytes(): number {
    return recordBytes * (this.addedSinceFlush.size + this.removedSinceFlush.length);
  }

  /** Called just before the revision after `revision` is written. */
  record(revision: Revision, clusterTimeMs: number, wallTimeMs: number, supersededBytes: number): void {
    const last = this.times.at(-1);
    const isSoon =
      last !== undefined &&
      clusterTimeMs < last.clusterTimeMs + revisionTimeIntervalMs &&
      wallTimeMs < last.wallTimeMs + revisionTimeIntervalMs;
    if (isSoon) return;
    const time = { revision, clusterTimeMs, wallTimeMs, supersededBytes };
    this.times.push(time);
    this.addedSinceFlush.add(time);
    if (this.times.length > revisionTimesMax) this.downsample();
  }

  /** Drops the timestamps of compacted history. */
  compact(revision: Revision): void {
    const first = this.times.findLastIndex((time) => time.revision <= revision);
    if (first > 0) this.retainWhere((_revisionTime, at) => at >= first);
  }

  /**
   * The revision that was current at a wall-clock time. It may include writes from the same second. `newest`
   * is the state's current revision. Returns `undefined` if the table does not cover that time.
   */
  revisionAt(wallTimeMs: number, newest: Revision): Revision | undefined {
    const after = this.times.findIndex((time) => time.wallTimeMs > wallTimeMs);
    if (after < 0) return this.times.length === 0 && newest > 0 ? undefined : newest;
    const revision = this.times[after]?.revision ?? 0;
    // Revisions before the first timestamp may have been written before or after the date.
    return after === 0 && revision > 0 ? undefined : Math.min(revision, newest);
  }

  /** About when a revision was written: at most a second earlier, or 1/500 of its age once the table is thinned. */
  writtenAtMs(revision: Revision): number | undefined {
    let [low, high] = [0, this.times.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.times[middle]?.revision ?? 0) < revision) low = middle + 1;
      else high = middle;
    }
    return this.times[low - 1]?.wallTimeMs;
  }

  /** The latest timestamp at or before both `clusterTimeMs` and `revision`. */
  latestAtOrBefore(clusterTimeMs: number, revision: Revision): RevisionTime | undefined {
    return this.times.findLast((time) => time.clusterTimeMs <= clusterTimeMs && time.revision <= revision);
  }

  /** The earliest timestamp by which `supersededBytes` had been superseded. */
  firstSuperseding(supersededBytes: number): RevisionTime | undefined {
    return this.times.find((time) => time.supersededBytes >= supersededBytes);
  }

  loadRecord(storeKey: ByteString, record: Uint8Array): void {
    const time = decodeRevisionTime(storeKey, record);
    this.times.push(time);
    this.hash.add(...hashTableRecord(storeKey, record));
  }

  expire(): void {
    // Timestamps do not expire. Only compaction and thinning remove them.
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    for (const time of this.removedSinceFlush) {
      const key = revisionTimeKey(time);
      this.hash.subtract(...hashTableRecord(key, encodeRevisionTime(time)));
      operations.push({ type: 'delete', key });
    }
    for (const time of this.addedSinceFlush) {
      const key = revisionTimeKey(time);
      const value = encodeRevisionTime(time);
      this.hash.add(...hashTableRecord(key, value));
      operations.push({ type: 'put', key, value });
    }
    this.removedSinceFlush = [];
    this.addedSinceFlush.clear();
  }

  /** `kv/backup/timeline.ts` relies on the distances that this leaves. */
  private downsample(): void {
    const nowMs = this.times.at(-1)?.clusterTimeMs ?? 0;
    this.unthinnedSinceMs = nowMs;
    const kept = new Set<RevisionTime>();
    let nextMs = Infinity;
    for (const time of this.times.toReversed()) {
      const { clusterTimeMs } = time;
      if (nextMs - clusterTimeMs < (nowMs - clusterTimeMs) / downsamplingResolution) continue;
      kept.add(time);
      nextMs = clusterTimeMs;
    }
    // If only the wall clock advanced, thinning by cluster time frees nothing, so keep every second entry
    // instead.
    const isEnough = kept.size < revisionTimesMax;
    // Always keep the first entry, which marks where coverage starts.
    this.retainWhere((time, at) => at === 0 || (isEnough ? kept.has(time) : at % 2 === 0));
  }

  private retainWhere(isKept: (time: RevisionTime, at: number) => boolean): void {
    const kept: RevisionTime[] = [];
    for (const [at, time] of this.times.entries()) {
      if (isKept(time, at)) kept.push(time);
      else if (!this.addedSinceFlush.delete(time)) this.removedSinceFlush.push(time);
    }
    this.times = kept;
  }
}

export function revisionTimeKey({ revision }: RevisionTime): ByteString {
  const bytes = Buffer.allocUnsafe(8);
  putUint64(bytes, revision, 0);
  return revisionTimePrefix + bytes.toString('latin1');
}

/** u64 clusterTimeMs, u64 wallTimeMs, u64 supersededBytes. */
function encodeRevisionTime({ clusterTimeMs, wallTimeMs, supersededBytes }: RevisionTime): Uint8Array {
  const bytes = Buffer.allocUnsafe(storedValueBytes);
  putUint64(bytes, clusterTimeMs, 0);
  putUint64(bytes, wallTimeMs, 8);
  putUint64(bytes, supersededBytes, 16);
  return writeChecksum(bytes);
}

/** Throws CORRUPT. */
function decodeRevisionTime(storeKey: ByteString, record: Uint8Array): RevisionTime {
  const bytes = asBuffer(record);
  const keyBytes = Buffer.from(withoutPrefix(storeKey), 'latin1');
  if (bytes.length !== storedValueBytes || keyBytes.length !== 8) {
    throw corruptRecordError(
      storeKey,
      `has ${bytes.length} bytes, not ${storedValueBytes}, or an invalid revision in its key`,
    );
  }
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  return {
    revision: readNumber(keyBytes, 0, storeKey),
    clusterTimeMs: readNumber(bytes, 0, storeKey),
    wallTimeMs: readNumber(bytes, 8, storeKey),
    supersededBytes: readNumber(bytes, 16, storeKey),
  };
}

export const revisionTimeRecord: RecordKind<RevisionTime> = {
  keyOrPrefix: revisionTimePrefix,
  snapshotRole: 'table',
  encode: encodeRevisionTime,
  decode: decodeRevisionTime,
};

export const revisionTimeTable: TableKind<RevisionTimeTable> = {
  recordKind: revisionTimeRecord,
  create: () => new RevisionTimeTable(),
};
