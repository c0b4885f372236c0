// The interface through which a command prefetches data from the store before it is applied.

import type { StoreRange, StoreRecord } from '../store.js';

/** What a command waits for: a range of the store, or the next tick (`'nextTick'`). */
export type PendingNeed = StoreRange | 'nextTick';

/** Fetches a command's data in slices before the command is applied. Has no side effects. */
export interface Prefetch {
  needs(): PendingNeed | undefined;
  /** Accepts the records of the range that `needs` returned. Throws CORRUPT. */
  provide(range: StoreRange, records: readonly StoreRecord[]): void;
  /** Releases resources when the command is done. */
  close(): void;
}
