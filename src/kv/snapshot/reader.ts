// Reads one view of a store as chunks of a snapshot: history after a place, then the tables. Must never
// hold more than one page beyond the chunk that it fills, and must not read what nobody asked for.

import { assert, defined } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import type { Done } from '../../base/env.js';
import type { Revision } from '../commands.js';
import {
  appliedKey,
  decodeRemoval,
  removalKey,
  corrupt,
  decodeApplied,
  folderRange,
  historyAfter,
  placeOf,
  type AppliedRecord,
  type HistoryPlace,
  type RemovalRecord,
} from '../records/schema.js';
import { failureOf } from '../records/failure.js';
import { recordKinds } from '../record-kinds.js';
import type { StoreRange, StoreRecord, StoreView } from '../store.js';
import { orderedKinds, type TableKinds } from '../tables/index.js';
import type { TableKind } from '../tables/table.js';

/** What a view is the state of. */
export interface ViewState {
  readonly applied: AppliedRecord;
  /** The same as it is there, to be sent. */
  readonly record: StoreRecord;
  /** What is gone of its history. */
  readonly removal: RemovalRecord;
}

export interface ChunkLimits {
  /** Bytes of keys and values, or one larger record. */
  readonly bytesMax: number;
  readonly recordsMax: number;
}

/** Bytes of a page: what is done with it in one go takes half a millisecond. */
const pageBytesMax = 65_536;

export class SnapshotReader {
  private readonly view: StoreView;
  private readonly limits: ChunkLimits;
  /** Read and not yet taken, ascending. */
  private waiting: StoreRecord[] = [];
  private waitingBytes = 0;
  private place: HistoryPlace = { revision: 0, sub: 0 };
  /** What the view is the state of; what is above it in history is not part of it. */
  private revision: Revision | undefined;
  private part: 'history' | 'tables' = 'history';
  private readonly kinds: readonly TableKind[];
  /** Of the table that is read, and the last key that was read of it. */
  private tablePosition = 0;
  private lastKey: ByteString = '';
  private atEnd = false;
  private fetching = false;

  constructor(view: StoreView, limits: ChunkLimits, kinds: TableKinds) {
    this.view = view;
    this.limits = limits;
    this.kinds = orderedKinds(kinds);
  }

  /** Bytes of keys and values read and not yet taken. */
  get bytesHeld(): number {
    return this.waitingBytes;
  }

  /** What the view is the state of. Ends with `CORRUPT` when there is no such record or it is damaged. */
  readApplied(done: (error: Error | undefined, found: ViewState | undefined) => void): void {
    readViewState(this.view, (error, found) => {
      this.revision = found?.applied.revision;
      done(error, found);
    });
  }

  /** History after `place` comes next. After `readApplied`, and before the first `fill`. */
  beginHistory(place: HistoryPlace): void {
    this.place = place;
  }

  /** The tables come next. History has ended. */
  beginTables(): void {
    assert(this.part === 'history' && this.take() === 'end', 'tables are read before the end of history');
    this.part = 'tables';
    this.atEnd = false;
  }

  /** The next chunk of the part; `fill`: more must be read first; `end`: there is no more. */
  take(): readonly StoreRecord[] | 'fill' | 'end' {
    const { bytesMax, recordsMax } = this.limits;
    const isFull = this.waitingBytes >= bytesMax || this.waiting.length >= recordsMax;
    if (!isFull && !this.atEnd) return 'fill';
    if (this.waiting.length === 0) return 'end';
    let count = 0;
    let bytes = 0;
    for (const record of this.waiting) {
      const next = bytes + bytesOf(record);
      if (count > 0 && (next > bytesMax || count >= recordsMax)) break;
      bytes = next;
      count++;
    }
    this.waitingBytes -= bytes;
    return this.waiting.splice(0, count);
  }

  /**
   * Reads one page. After `take` said so, and not while another one is read. Ends with `CORRUPT` when a
   * record is not as it was written: the receiver would refuse it, and nobody else would ever notice.
   */
  fill(done: Done): void {
    assert(!this.fetching, 'two pages of a snapshot are read at once');
    this.fetching = true;
    this.view.fetchRange(this.nextRange(), (error, records) => {
      this.fetching = false;
      if (error !== undefined) return done(error);
      const damage = failureOf(() => this.checkAll(records));
      if (damage !== undefined) return done(damage);
      this.hold(records);
      this.goOn(records);
      done(undefined);
    });
  }

  close(): void {
    this.waiting = [];
    this.waitingBytes = 0;
    this.view.close();
  }

  /** No more than the next chunk still lacks. Only after `take` said `fill`: it lacks something. */
  private nextRange(): StoreRange {
    const limit = this.limits.recordsMax - this.waiting.length;
    const bytesMax = Math.min(this.limits.bytesMax - this.waitingBytes, pageBytesMax);
    if (this.part === 'tables') {
      return { ...folderRange(this.kind().record.keys, this.lastKey, limit), bytesMax };
    }
    const through = defined(this.revision, 'the revision of the view');
    return { ...historyAfter(this.place, through, limit), bytesMax };
  }

  private kind(): TableKind {
    return defined(this.kinds[this.tablePosition], 'the table that a snapshot reads');
  }

  /** What of the part comes after a page. */
  private goOn(records: readonly StoreRecord[]): void {
    const last = records.at(-1);
    if (this.part === 'history') {
      if (last === undefined) this.atEnd = true;
      else this.place = defined(placeOf(last.key), 'the place of a record of history');
    } else if (last === undefined) {
      this.tablePosition++;
      this.lastKey = '';
      this.atEnd = this.tablePosition === this.kinds.length;
    } else {
      this.lastKey = last.key;
    }
  }

  /** Throws CORRUPT for the first record that is not as it was written, or not of its folder. */
  private checkAll(records: readonly StoreRecord[]): void {
    const kind = this.part === 'history' ? recordKinds.version : this.kind().record;
    for (const { key, value } of records) {
      kind.decode(key, value);
    }
  }

  private hold(records: readonly StoreRecord[]): void {
    for (const record of records) {
      this.waiting.push(record);
      this.waitingBytes += bytesOf(record);
    }
  }
}

/** See `SnapshotReader.readApplied`. */
export function readViewState(
  view: StoreView,
  done: (error: Error | undefined, found: ViewState | undefined) => void,
): void {
  const range: StoreRange = { start: appliedKey, end: `${removalKey}\x00`, limit: 2, reverse: false };
  view.fetchRange(range, (error, records) => {
    const record = records.find(({ key }) => key === appliedKey);
    if (error !== undefined) return done(error, undefined);
    if (record === undefined) return done(corrupt(appliedKey, 'is missing'), undefined);
    let found: ViewState | undefined;
    const failure = failureOf(() => {
      const removal = decodeRemoval(records.find(({ key }) => key === removalKey)?.value);
      found = { applied: decodeApplied(record.value), record, removal };
    });
    done(failure, found);
  });
}

function bytesOf({ key, value }: StoreRecord): number {
  return key.length + value.length;
}
