// The ordered store below the state machine: LevelDB in a node, memory in tests and in the simulator. Keys
// are ByteStrings, so that order is byte order everywhere. One writer; batches are atomic and durable when
// done.

import type { ByteString } from '../base/bytes.js';
import type { Done } from '../base/env.js';

/**
 * Begins the keys of history, whose records are written once, in order, and never changed: nothing tells of
 * one before its batch is there in whole, nor after a batch has removed it. So a store may keep them apart,
 * write them ahead of the rest, and remove them after it.
 */
export type HistoryPrefix = 'V/';

export type StoreOperation =
  | { readonly type: 'put'; readonly key: ByteString; readonly value: Uint8Array }
  | { readonly type: 'delete'; readonly key: ByteString };

export interface StoreRange {
  /** Inclusive. */
  readonly start: ByteString;
  /** Exclusive. */
  readonly end: ByteString;
  /** At most this many records, 1 or more. */
  readonly limit: number;
  /** From the end of the range downwards. */
  readonly reverse: boolean;
  /**
   * A store may end a page that has so many bytes of keys and values: then fewer records than `limit` are not
   * the last ones, but none are.
   */
  readonly bytesMax?: number;
}

export interface StoreRecord {
  readonly key: ByteString;
  readonly value: Uint8Array;
}

/** Keys and values of the records, bytes. */
export function recordsBytes(records: readonly StoreRecord[]): number {
  let bytes = 0;
  for (const { key, value } of records) bytes += key.length + value.length;
  return bytes;
}

/** The records of a page that ends with the one that comes to `bytesMax`; all without it. */
export function pageWithin(records: readonly StoreRecord[], bytesMax = Infinity): readonly StoreRecord[] {
  let bytes = 0;
  const last = records.findIndex(({ key, value }) => {
    bytes += key.length + value.length;
    return bytes >= bytesMax;
  });
  return last === -1 ? records : records.slice(0, last + 1);
}

/**
 * The store at one applied index, for backups and snapshots (pinned-view.ts). An open view keeps compacted
 * history on disk: open few, and close each.
 */
export interface StoreView {
  /** The value in the store now, which may be newer than the view. Throws once the view has ended. */
  getLatest(key: ByteString): Uint8Array | undefined;
  /**
   * Reads the metadata or a table as it was at the view's index, or history. History also has the versions
   * written since, so the range must end at the view's revision. Fails once the view is closed or has expired.
   */
  fetchRange(
    range: StoreRange,
    done: (error: Error | undefined, records: readonly StoreRecord[]) => void,
  ): void;
  /** Idempotent. */
  close(): void;
}

export interface OrderedStore {
  /** The value, or `undefined`. Synchronous: a few microseconds. */
  getSync(key: ByteString): Uint8Array | undefined;
  /**
   * Records of a range as the store was when this was called (a batch under way may be in or not). Batches
   * and fetches may wait for each other, so keep ranges short.
   */
  fetchRange(
    range: StoreRange,
    done: (error: Error | undefined, records: readonly StoreRecord[]) => void,
  ): void;
  /** The values of many keys as the store was when this was called, in the order asked for. */
  fetchMany(
    keys: readonly ByteString[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void;
  /**
   * Writes all or nothing, durably before `done`; only of its history a part may be there without the rest,
   * from the first record of it on, and the rest without what it removes of history. Only one batch is under
   * way at a time. After an error nothing more may be written: the node stops. The operations may be made
   * while they are gone through, which may go on after the return, and may begin anew: they are the same each
   * time until `done`, and after it their bytes may change. `isAwaited`: others do not go first, since
   * somebody waits for just this.
   */
  writeBatch(operations: Iterable<StoreOperation>, done: Done, isAwaited?: boolean): void;
  /**
   * The disk is low: starts to free the space of everything that was deleted, however little. Cheap when
   * there is nothing to free. Absent from stores whose deletions free their space at once.
   */
  reclaimSpace?(freeBytes: number): void;
}

/** A store that its owner closes. */
export interface OpenStore extends OrderedStore {
  /**
   * True if an older release has opened the store, so that google/leveldb#320 may affect its files. Only range
   * reads can be trusted then, and only after a check against the hashes (server/life/store-rebuild.ts).
   */
  readonly needsRebuild?: boolean;
  /** Bytes of its files when they were last measured. */
  bytesOnDisk(): number;
  /**
   * Waits for what is under way, then releases the files. Nothing may be asked of the store
   * after this call.
   */
  close(done: Done): void;
}

/** The stores of one node, by name. One store is open once at a time. */
export interface Stores {
  /**
   * Opens a store, making it durably if it is not there. `done` gets `CORRUPT` when it is damaged, `DISK`
   * when the system refuses.
   */
  open(name: string, done: (error: Error | undefined, store: OpenStore | undefined) => void): void;
  /** The names of all stores, sorted. */
  list(done: (error: Error | undefined, names: readonly string[]) => void): void;
  /**
   * Removes a store that is not open, in whole: durable when `done`, and after a crash before it is there
   * as it was or gone, never a part of it. One that does not exist is removed already.
   */
  remove(name: string, done: Done): void;
}
