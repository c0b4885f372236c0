// Reads a store view (a consistent state of the store at one log index) as the chunks of a Raft snapshot:
// history after a position, then the tables. It reads only on demand, and holds at most two pages beyond the
// chunk being filled.

import { assert, assertDefined } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import type { Revision } from '../commands.js';
import {
  appliedKey,
  decodeGcProgress,
  gcProgressKey,
  corruptRecordError,
  decodeApplied,
  prefixRange,
  historyRangeAfter,
  parseHistoryKey,
  type AppliedRecord,
  type HistoryPosition,
  type GcProgress,
} from '../records/schema.js';
import { catchKvorumError } from '../records/failure.js';
import { recordKinds } from '../record-kinds.js';
import type { StoreRange, StoreRecord, StoreView } from '../store.js';
import { orderedKinds, type TableKinds } from '../tables/index.js';
import type { TableKind } from '../tables/table.js';

/** The metadata of a store view. */
export interface StoreViewMetadata {
  readonly applied: AppliedRecord;
  /**
   * The encoded applied record (`M/applied`: the store's applied index, revision and hashes), as it is sent.
   */
  readonly appliedStoreRecord: StoreRecord;
  /** The garbage collection progress of the view's history. */
  readonly gcProgress: GcProgress;
}

export interface ChunkLimits {
  /** Bytes of keys and values, or one larger record. */
  readonly bytesMax: number;
  readonly recordsMax: number;
}

/** The size limit of one store read without read-ahead. Processing it takes about half a millisecond. */
const pageBytesMax = 65_536;
/** The limits of a page that is read ahead. The event loop verifies a page in one piece. */
const readAheadLimits: ChunkLimits = { bytesMax: 2 * 1_048_576, recordsMax: 2_048 };

export class SnapshotReader {
  readonly view: StoreView;
  private limits: ChunkLimits;
  /** The records that were read but not yet taken, in ascending order. */
  private bufferedRecords: StoreRecord[] = [];
  private bufferedBytes = 0;
  private position: HistoryPosition = { revision: 0, sub: 0 };
  /** The view's revision. Later history is not part of the snapshot. */
  private revision: Revision | undefined;
  private phase: 'history' | 'tables' = 'history';
  private readonly tableKinds: readonly TableKind[];
  /** The index of the table being read, and the last key read from it. */
  private tableIndex = 0;
  private lastKey: ByteString = '';
  private isAtEnd = false;
  private isFetching = false;
  private readAheadBytes = 0;

  constructor(view: StoreView, limits: ChunkLimits, kinds: TableKinds) {
    this.view = view;
    this.limits = limits;
    this.tableKinds = orderedKinds(kinds);
  }

  /** Bytes of keys and values read and not yet taken. */
  get retainedBytes(): number {
    return this.bufferedBytes;
  }

  /** Reads the view's metadata. Fails with `CORRUPT` if the applied record is missing or corrupt. */
  readApplied(done: (error: Error | undefined, found: StoreViewMetadata | undefined) => void): void {
    readStoreViewMetadata(this.view, (error, found) => {
      this.revision = found?.applied.revision;
      done(error, found);
    });
  }

  /** Starts reading history after `position`. Call after `readApplied` and before the first `fill`. */
  beginHistory(position: HistoryPosition): void {
    this.position = position;
  }

  /** Starts reading the tables. History must have ended. */
  beginTables(): void {
    assert(this.phase === 'history' && this.takeChunk() === 'end', 'tables are read before the end of history');
    this.phase = 'tables';
    this.isAtEnd = false;
  }

  /** Changes the size of the following chunks. Call `takeChunk` again before the next `fillBuffer`. */
  resizeChunks(bytesMax: number): void {
    this.limits = { ...this.limits, bytesMax };
  }

  /**
   * Reads pages of up to this size from now on, whatever the size of the chunks. A read takes several ticks of the event
   * loop, so on a busy node the size of a page decides the speed.
   */
  setReadAhead(bytes: number): void {
    this.readAheadBytes = Math.min(bytes, readAheadLimits.bytesMax);
  }

  /** Whether less than a page is buffered, so that the next one should be read while the buffer drains. */
  get shouldReadAhead(): boolean {
    const isLow = this.bufferedBytes < this.readAheadBytes && this.bufferedRecords.length < readAheadLimits.recordsMax;
    return isLow && !this.isAtEnd;
  }

  /** Returns the next chunk of the current part, `'fill'` if more must be read first, or `'end'`. */
  takeChunk(): readonly StoreRecord[] | 'fill' | 'end' {
    const { bytesMax, recordsMax } = this.limits;
    const isFull = this.bufferedBytes >= bytesMax || this.bufferedRecords.length >= recordsMax;
    if (!isFull && !this.isAtEnd) return 'fill';
    if (this.bufferedRecords.length === 0) return 'end';
    let count = 0;
    let bytes = 0;
    for (const record of this.bufferedRecords) {
      const next = bytes + recordBytes(record);
      if (count > 0 && (next > bytesMax || count >= recordsMax)) break;
      bytes = next;
      count++;
    }
    this.bufferedBytes -= bytes;
    return this.bufferedRecords.splice(0, count);
  }

  /**
   * Reads one page. Call only after `takeChunk` returned `'fill'` or if `shouldReadAhead`, and never concurrently.
   * Fails with `CORRUPT` on a bad checksum: otherwise the receiver would reject the record and this node would never
   * notice.
   */
  fillBuffer(done: DoneCallback): void {
    assert(!this.isFetching, 'a snapshot page was requested while another read was in progress');
    this.isFetching = true;
    this.view.fetchRange(this.nextRange(), (error, records) => {
      this.isFetching = false;
      if (error !== undefined) return done(error);
      const corruption = catchKvorumError(() => this.verifyRecords(records));
      if (corruption !== undefined) return done(corruption);
      this.bufferRecords(records);
      this.advance(records);
      done(undefined);
    });
  }

  close(): void {
    this.bufferedRecords = [];
    this.bufferedBytes = 0;
    this.view.close();
  }

  /** The next page. Without read-ahead, it only completes the next chunk. */
  private nextRange(): StoreRange {
    const readsAhead = this.readAheadBytes > 0;
    const limit = readsAhead ? readAheadLimits.recordsMax : this.limits.recordsMax - this.bufferedRecords.length;
    const bytesMax = readsAhead
      ? this.readAheadBytes
      : Math.min(this.limits.bytesMax - this.bufferedBytes, pageBytesMax);
    if (this.phase === 'tables') {
      return { ...prefixRange(this.currentTableKind().recordKind.keyOrPrefix, this.lastKey, limit), bytesMax };
    }
    const through = assertDefined(this.revision, 'the revision of the view');
    return { ...historyRangeAfter(this.position, through, limit), bytesMax, isBulk: true };
  }

  private currentTableKind(): TableKind {
    return assertDefined(this.tableKinds[this.tableIndex], 'the table that a snapshot reads');
  }

  /** Advances the read position past a page. */
  private advance(records: readonly StoreRecord[]): void {
    const last = records.at(-1);
    if (this.phase === 'history') {
      if (last === undefined) this.isAtEnd = true;
      else this.position = assertDefined(parseHistoryKey(last.key), 'the position of a history record');
    } else if (last === undefined) {
      this.tableIndex++;
      this.lastKey = '';
      this.isAtEnd = this.tableIndex === this.tableKinds.length;
    } else {
      this.lastKey = last.key;
    }
  }

  /** Throws CORRUPT for the first record that fails its checksum or is of the wrong kind. */
  private verifyRecords(records: readonly StoreRecord[]): void {
    const kind = this.phase === 'history' ? recordKinds.version : this.currentTableKind().recordKind;
    for (const { key, value } of records) {
      kind.decode(key, value);
    }
  }

  private bufferRecords(records: readonly StoreRecord[]): void {
    for (const record of records) {
      this.bufferedRecords.push(record);
      this.bufferedBytes += recordBytes(record);
    }
  }
}

/** See `SnapshotReader.readApplied`. */
export function readStoreViewMetadata(
  view: StoreView,
  done: (error: Error | undefined, found: StoreViewMetadata | undefined) => void,
): void {
  const range: StoreRange = { start: appliedKey, end: `${gcProgressKey}\x00`, limit: 2, reverse: false };
  view.fetchRange(range, (error, records) => {
    const appliedStoreRecord = records.find(({ key }) => key === appliedKey);
    if (error !== undefined) return done(error, undefined);
    if (appliedStoreRecord === undefined) return done(corruptRecordError(appliedKey, 'is missing'), undefined);
    let found: StoreViewMetadata | undefined;
    const failure = catchKvorumError(() => {
      const gcProgress = decodeGcProgress(records.find(({ key }) => key === gcProgressKey)?.value);
      found = { applied: decodeApplied(appliedStoreRecord.value), appliedStoreRecord, gcProgress };
    });
    done(failure, found);
  });
}

function recordBytes({ key, value }: StoreRecord): number {
  return key.length + value.length;
}
