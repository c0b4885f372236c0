// The interface through which a command prefetches data from the store before it is applied.

import type { ByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../store.js';

/** What a command waits for: a range of the store, or the next tick (`'nextTick'`). */
export type PendingFetch = StoreRange | 'nextTick';

/** Fetches a command's data in slices before the command is applied. Has no side effects. */
export interface Prefetch {
  nextFetch(): PendingFetch | undefined;
  /** Accepts the records of the range that `nextFetch` returned. Throws CORRUPT. */
  provideRecords(range: StoreRange, records: readonly StoreRecord[]): void;
  /** The keys that a command which has yielded looks up next, if it knows them. */
  upcomingKeys?(): readonly ByteString[];
  /** Releases resources when the command is done. */
  close(): void;
}
