// Fills the key index after a restart. Short reads would add only their own few keys, so some of their misses also
// fetch the keys that follow. No read waits for that.

import type { KeySpan } from '../commands.js';
import { afterAllKeys } from '../counts/interval-counts.js';
import { catchKvorumError } from '../records/failure.js';
import { liveRange } from '../records/schema.js';
import type { OrderedStore, StoreRecord } from '../store.js';
import type { KeyIndex } from './key-index.js';

/** The fetch costs about as much as two short reads that miss, so it adds at most a quarter to them. */
export const readAheadKeys = 512;
const missesPerReadAhead = 8;

/** The part of `Memtables` that the read-ahead uses. */
interface IndexedMemtables {
  readonly keyIndex: KeyIndex;
  readonly reader: { readonly areLatestMetaReadsSlow: boolean };
  acquirePin(): number;
  releasePin(pin: number): void;
  merge(span: KeySpan, limit: number, reverse: boolean, live: readonly StoreRecord[], tombstones: []): unknown;
}

export class ReadAhead {
  private readonly store: OrderedStore;
  private readonly memtables: IndexedMemtables;
  private missCount = 0;
  private isFetching = false;

  constructor(store: OrderedStore, memtables: IndexedMemtables) {
    this.store = store;
    this.memtables = memtables;
  }

  /** Does nothing if the keys would evict others, or would take the disk from the reads. */
  onMiss({ start, end = afterAllKeys }: KeySpan): void {
    const { memtables } = this;
    if (++this.missCount < missesPerReadAhead || this.isFetching) return;
    if (memtables.keyIndex.isFull || memtables.reader.areLatestMetaReadsSlow) return;
    const gap = memtables.keyIndex.findGap({ start, end });
    if (gap === undefined) return;
    this.missCount = 0;
    this.isFetching = true;
    const span = { start: gap.start, end: undefined };
    const pin = memtables.acquirePin();
    this.store.fetchRange(liveRange(span.start, span.end, readAheadKeys, false), (error, live) => {
      // The merge offers its keys to the index. A failure is left to the read or the scrub that needs the record.
      if (error === undefined) catchKvorumError(() => void memtables.merge(span, readAheadKeys, false, live, []));
      memtables.releasePin(pin);
      this.isFetching = false;
    });
  }
}
