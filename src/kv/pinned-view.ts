// A consistent view of a store that holds no LevelDB snapshot (storage/leveldb/snapshot-gate.ts). The applied
// record and the tables have no history, so they are copied between two batches. History never changes, so it
// is read from the store in short pages, up to the revision of that applied record. The view's owner must
// suspend the removal of history until the view is closed, or expire the view first.

import type { ByteString } from '../base/bytes.js';
import type { Done } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { RecordSpool } from './record-spool.js';
import { prefixRange, metadataPrefix, versionPrefix } from './records/schema.js';
import type { OrderedStore, StoreRange, StoreRecord, StoreView } from './store.js';
import { orderedKinds, type TableKinds } from './tables/index.js';

type Fetched = (error: Error | undefined, records: readonly StoreRecord[]) => void;

const pageRecords = 1_024;
const pageBytes = 262_144;

export class PinnedView implements StoreView {
  /** The number of reads so far. The owner uses it to see whether the view is still in use. */
  readCount = 0;
  private readonly store: OrderedStore;
  private readonly prefixes: readonly ByteString[];
  private readonly ended: () => void;
  private spool = new RecordSpool();
  /** Reads that wait for the capture; `undefined` once it has finished. */
  private waiting: (() => void)[] | undefined = [];
  private failure: Error | undefined;

  /** `tables`: the prefixes of the tables to copy. `ended` is called once, when the pin is not needed any more. */
  constructor(store: OrderedStore, tables: readonly ByteString[], ended: () => void = () => undefined) {
    this.store = store;
    this.prefixes = [metadataPrefix, ...tables].sort();
    this.ended = ended;
  }

  /** Fixes the state that the view shows. No batch may be in progress from this call until `done`. */
  capture(done: () => void): void {
    this.copy(0, '', (error) => {
      if (error !== undefined) this.expire(error);
      this.releaseWaiting();
      done();
    });
  }

  getLatest(key: ByteString): Uint8Array | undefined {
    if (this.failure !== undefined) throw this.failure;
    return this.store.getSync(key);
  }

  fetchRange(range: StoreRange, done: Fetched): void {
    this.readCount++;
    // Checked after the read: history may have been removed from the moment the view expired.
    const respond: Fetched = (error, records) => {
      const failure = this.failure ?? error;
      done(failure, failure === undefined ? records : []);
    };
    if (this.waiting !== undefined) {
      this.waiting.push(() => this.fetchRange(range, done));
    } else if (this.failure === undefined && range.start.startsWith(versionPrefix)) {
      this.store.fetchRange(range, respond);
    } else {
      // Through the store, so that the callback comes after the return.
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
    this.releaseWaiting();
    this.ended();
  }

  private copy(position: number, after: ByteString, done: Done): void {
    const prefix = this.prefixes[position];
    if (prefix === undefined) return done(undefined);
    const page = { ...prefixRange(prefix, after, pageRecords), bytesMax: pageBytes };
    this.store.fetchRange(page, (error, records) => {
      if (error !== undefined || this.failure !== undefined) return done(error);
      const last = records.at(-1);
      if (last === undefined) return this.copy(position + 1, '', done);
      this.spool.append(records);
      this.copy(position, last.key, done);
    });
  }

  private releaseWaiting(): void {
    const { waiting = [] } = this;
    this.waiting = undefined;
    for (const read of waiting) read();
  }
}

/** The key prefixes of all tables, as a snapshot needs them. */
export function tablePrefixes(kinds: TableKinds): ByteString[] {
  return orderedKinds(kinds).map(({ record }) => record.keys);
}

/** A view of a store that nothing writes to while the view is open. */
export function viewOfIdleStore(store: OrderedStore, tables: readonly ByteString[]): StoreView {
  const view = new PinnedView(store, tables);
  view.capture(() => undefined);
  return view;
}
