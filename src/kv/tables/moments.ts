// The table of revision timestamps, with about one entry per second of write activity. It maps a date to a
// revision, and a retention age to a compaction point. The table is bounded: when it is full, older entries
// are thinned out to a resolution of 1/500 of their age.

import { asBuffer, writeNumber, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { checkBytes, isSealed, sealRecord } from '../records/record-check.js';
import type { RecordKind } from '../records/record-kind.js';
import { corrupt, momentPrefix, readNumber, rotten, withoutPrefix } from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';

export interface Moment {
  /** The revision that was current until this time, when the next one was written. */
  readonly revision: Revision;
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  /** The estimated size of all versions and tombstones superseded by then. */
  readonly supersededBytes: number;
}

const intervalMs = 1_000;
const momentsMax = 8_192;
/** At this resolution, a hundred years of timestamps fit in the table. */
const exactness = 500;
const storedBytes = 24 + checkBytes;
const recordBytes = storedBytes + 10;

export class MomentTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  readonly nextDeadlineMs = undefined;
  /** Ascending in every field. */
  private moments: Moment[] = [];
  /** Added since the last flush, so not yet stored. */
  private readonly added = new Set<Moment>();
  /** Removed since the last flush, so still stored. */
  private removed: Moment[] = [];

  get size(): number {
    return this.moments.length;
  }

  get groupBytes(): number {
    return recordBytes * (this.added.size + this.removed.length);
  }

  /** Called just before the revision after `revision` is written. */
  note(revision: Revision, clusterTimeMs: number, wallTimeMs: number, supersededBytes: number): void {
    const last = this.moments.at(-1);
    const isSoon =
      last !== undefined &&
      clusterTimeMs < last.clusterTimeMs + intervalMs &&
      wallTimeMs < last.wallTimeMs + intervalMs;
    if (isSoon) return;
    const moment = { revision, clusterTimeMs, wallTimeMs, supersededBytes };
    this.moments.push(moment);
    this.added.add(moment);
    if (this.moments.length > momentsMax) this.thinOut();
  }

  /** Drops the timestamps of compacted history. */
  compact(revision: Revision): void {
    const first = this.moments.findLastIndex((moment) => moment.revision <= revision);
    if (first > 0) this.keep((_moment, at) => at >= first);
  }

  /**
   * The revision that was current at a wall-clock time. It may include writes from the same second. `newest`
   * is the state's current revision. Returns `undefined` if the table does not cover that time.
   */
  revisionAt(wallTimeMs: number, newest: Revision): Revision | undefined {
    const after = this.moments.findIndex((moment) => moment.wallTimeMs > wallTimeMs);
    if (after < 0) return this.moments.length === 0 && newest > 0 ? undefined : newest;
    const revision = this.moments[after]?.revision ?? 0;
    // Revisions before the first timestamp may have been written before or after the date.
    return after === 0 && revision > 0 ? undefined : Math.min(revision, newest);
  }

  /** The latest timestamp at or before both `clusterTimeMs` and `revision`. */
  newestThrough(clusterTimeMs: number, revision: Revision): Moment | undefined {
    return this.moments.findLast(
      (moment) => moment.clusterTimeMs <= clusterTimeMs && moment.revision <= revision,
    );
  }

  restore(storeKey: ByteString, record: Uint8Array): void {
    const moment = decodeMoment(storeKey, record);
    this.moments.push(moment);
    this.hash.add(...hashTableRecord(storeKey, record));
  }

  expire(): void {
    // Only compaction removes timestamps.
  }

  takeOperations(operations: StoreOperation[]): void {
    for (const moment of this.removed) {
      const key = momentKey(moment);
      this.hash.subtract(...hashTableRecord(key, encodeMoment(moment)));
      operations.push({ type: 'delete', key });
    }
    for (const moment of this.added) {
      const key = momentKey(moment);
      const value = encodeMoment(moment);
      this.hash.add(...hashTableRecord(key, value));
      operations.push({ type: 'put', key, value });
    }
    this.removed = [];
    this.added.clear();
  }

  private thinOut(): void {
    const nowMs = this.moments.at(-1)?.clusterTimeMs ?? 0;
    const kept = new Set<Moment>();
    let nextMs = Infinity;
    for (const moment of this.moments.toReversed()) {
      const { clusterTimeMs } = moment;
      if (nextMs - clusterTimeMs < (nowMs - clusterTimeMs) / exactness) continue;
      kept.add(moment);
      nextMs = clusterTimeMs;
    }
    // If only the wall clock advanced, thinning by cluster time frees nothing, so keep every second entry
    // instead.
    const isEnough = kept.size < momentsMax;
    // Always keep the first entry, which marks where coverage starts.
    this.keep((moment, at) => at === 0 || (isEnough ? kept.has(moment) : at % 2 === 0));
  }

  private keep(isKept: (moment: Moment, at: number) => boolean): void {
    const kept: Moment[] = [];
    for (const [at, moment] of this.moments.entries()) {
      if (isKept(moment, at)) kept.push(moment);
      else if (!this.added.delete(moment)) this.removed.push(moment);
    }
    this.moments = kept;
  }
}

export function momentKey({ revision }: Moment): ByteString {
  const bytes = Buffer.allocUnsafe(8);
  writeNumber(bytes, revision, 0);
  return momentPrefix + bytes.toString('latin1');
}

/** u64 clusterTimeMs, u64 wallTimeMs, u64 supersededBytes. */
function encodeMoment({ clusterTimeMs, wallTimeMs, supersededBytes }: Moment): Uint8Array {
  const bytes = Buffer.allocUnsafe(storedBytes);
  writeNumber(bytes, clusterTimeMs, 0);
  writeNumber(bytes, wallTimeMs, 8);
  writeNumber(bytes, supersededBytes, 16);
  return sealRecord(bytes);
}

/** Throws CORRUPT. */
function decodeMoment(storeKey: ByteString, record: Uint8Array): Moment {
  const bytes = asBuffer(record);
  const place = Buffer.from(withoutPrefix(storeKey), 'latin1');
  if (bytes.length !== storedBytes || place.length !== 8) {
    throw corrupt(
      storeKey,
      `has ${bytes.length} bytes, not ${storedBytes}, or an invalid revision in its key`,
    );
  }
  if (!isSealed(bytes)) throw rotten(storeKey);
  return {
    revision: readNumber(place, 0, storeKey),
    clusterTimeMs: readNumber(bytes, 0, storeKey),
    wallTimeMs: readNumber(bytes, 8, storeKey),
    supersededBytes: readNumber(bytes, 16, storeKey),
  };
}

export const momentRecord: RecordKind<Moment> = {
  keys: momentPrefix,
  inSnapshot: 'table',
  encode: encodeMoment,
  decode: decodeMoment,
};

export const momentTable: TableKind<MomentTable> = {
  record: momentRecord,
  create: () => new MomentTable(),
};
