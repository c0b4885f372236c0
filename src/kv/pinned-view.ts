// Provides a consistent view of a store, for backups and Raft snapshots, without holding a LevelDB snapshot
// (storage/leveldb/snapshot-gate.ts explains why). The applied record (the store's applied index, revision
// and hashes) and the tables (sessions, leases and so on) are overwritten in place, so the view copies them
// into memory between two batches. History records never change, so the view reads them from the store in
// short pages, up to the revision of the copied applied record. The view's owner must suspend garbage
// collection of history until the view is closed, or expire the view first.

import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { RecordSpool } from './record-spool.js';
import { prefixRange, metadataPrefix, versionPrefix } from './records/schema.js';
import type { OrderedStore, StoreRange, StoreRecord, StoreView } from './store.js';
import { orderedKinds, type TableKinds } from './tables/index.js';

type FetchCallback = (error: Error | undefined, records: readonly StoreRecord[]) => void;

/** A table of which a view copies only some records. */
export interface PartialTable {
  readonly prefix: ByteString;
  includes(key: ByteString): boolean;
}

/** The key prefix of a table to copy whole, or a part of a table. */
export type ViewTable = ByteString | PartialTable;

const pageRecordsMax = 1_024;
const pageBytesMax = 262_144;

export class PinnedView implements StoreView {
  /**
   * The number of reads so far. The view's owner watches this count to detect whether the view is still in
   * use.
   */
  readCount = 0;
  private readonly store: OrderedStore;
  private readonly tables: readonly PartialTable[];
  private readonly onEnded: () => void;
  private spool = new RecordSpool();
  /** The reads that are waiting for `captureTables` to finish; `undefined` once it has finished. */
  private waitingReads: (() => void)[] | undefined = [];
  private failure: Error | undefined;

  /**
   * `tables` lists the tables to copy. `onEnded` is called once, when the view closes or
   * expires and no longer needs history to be kept.
   */
  constructor(store: OrderedStore, tables: readonly ViewTable[], onEnded: () => void = () => undefined) {
    this.store = store;
    this.tables = [metadataPrefix, ...tables]
      .map((table) => (typeof table === 'string' ? { prefix: table, includes: () => true } : table))
      .sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
    this.onEnded = onEnded;
  }

  /**
   * Copies the metadata and tables, which fixes the state that the view shows. No batch may be in progress
   * from this call until `done`.
   */
  captureTables(done: () => void): void {
    this.copyTables(0, '', (error) => {
      if (error !== undefined) this.expire(error);
      this.runWaitingReads();
      done();
    });
  }

  get hasEnded(): boolean {
    return this.failure !== undefined;
  }

  getLatest(key: ByteString): Uint8Array | undefined {
    if (this.failure !== undefined) throw this.failure;
    return this.store.getSync(key);
  }

  warmPageCache(keys: readonly ByteString[], done: DoneCallback): void {
    const slowKeys = keys.filter((key) => this.store.isSlow?.(key) === true);
    if (slowKeys.length === 0) done(undefined);
    else this.store.fetchMany(slowKeys, (error) => done(this.failure ?? error));
  }

  fetchRange(range: StoreRange, done: FetchCallback): void {
    this.readCount++;
    // Check for expiry after the read, because history may be removed as soon as the view has expired.
    const respond: FetchCallback = (error, records) => {
      const failure = this.failure ?? error;
      done(failure, failure === undefined ? records : []);
    };
    if (this.waitingReads !== undefined) {
      this.waitingReads.push(() => this.fetchRange(range, done));
    } else if (this.failure === undefined && range.start.startsWith(versionPrefix)) {
      this.store.fetchRange(range, respond);
    } else {
      // The empty store read makes the callback asynchronous.
      this.store.fetchMany([], (error) => respond(error, this.spool.range(range)));
    }
  }

  close(): void {
    this.expire(new KvorumError('UNAVAILABLE', 'the view of the store is closed'));
  }

  /** Fails all pending and future reads with `error`. */
  expire(error: Error): void {
    if (this.failure !== undefined) return;
    this.failure = error;
    this.spool = new RecordSpool();
    this.runWaitingReads();
    this.onEnded();
  }

  private copyTables(position: number, after: ByteString, done: DoneCallback): void {
    const table = this.tables[position];
    if (table === undefined) return done(undefined);
    const page = { ...prefixRange(table.prefix, after, pageRecordsMax), bytesMax: pageBytesMax };
    this.store.fetchRange(page, (error, records) => {
      if (error !== undefined || this.failure !== undefined) return done(error);
      const last = records.at(-1);
      if (last === undefined) return this.copyTables(position + 1, '', done);
      const included = records.filter(({ key }) => table.includes(key));
      if (included.length > 0) this.spool.append(included);
      this.copyTables(position, last.key, done);
    });
  }

  private runWaitingReads(): void {
    const { waitingReads = [] } = this;
    this.waitingReads = undefined;
    for (const read of waitingReads) read();
  }
}

/** Returns the key prefixes of all tables. A view for a snapshot must copy all of them. */
export function tablePrefixes(kinds: TableKinds): ByteString[] {
  return orderedKinds(kinds).map(({ recordKind }) => recordKind.keyOrPrefix);
}

/** Opens a view of an idle store. The caller must not write to the store while the view is open. */
export function openIdleStoreView(store: OrderedStore, tables: readonly ViewTable[]): StoreView {
  const view = new PinnedView(store, tables);
  view.captureTables(() => undefined);
  return view;
}
