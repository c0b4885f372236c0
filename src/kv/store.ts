// The interface of the ordered store under the state machine: LevelDB in a node, memory in tests and the
// simulator. Keys are ByteStrings, so all implementations sort in byte order. There is one writer, and
// batches are atomic and durable on completion.

import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';

/**
 * The key prefix of history. History records are written once, in order, and never changed. No other record
 * refers to a history record before its batch is complete, or after a batch has deleted it. A store may
 * therefore keep history records separately, write them before the rest of a batch, and delete them after the
 * rest of a batch.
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
  /** Read in descending order. */
  readonly reverse: boolean;
  /**
   * A store may end a page once it has this many bytes of keys and values. A short page then does not mark
   * the end of the range; only an empty page does.
   */
  readonly bytesMax?: number;
  /** The caller ignores the values, so a store may return empty ones. */
  readonly keysOnly?: boolean;
  /**
   * The caller needs only the ASCII bytes of the keys, so a store may return keys decoded as UTF-8. Other bytes then
   * become unspecified characters above U+007F. Only for a range within history.
   */
  readonly inexactKeys?: boolean;
  /**
   * The page is one of many that are read in order and soon dropped. A store may end it after any record, and its
   * values may share one buffer. Only for a range within history, and with `bytesMax`.
   */
  readonly isBulk?: boolean;
}

export interface StoreRecord {
  readonly key: ByteString;
  readonly value: Uint8Array;
}

/** The total size of the records' keys and values. */
export function totalRecordBytes(records: readonly StoreRecord[]): number {
  let bytes = 0;
  for (const { key, value } of records) bytes += key.length + value.length;
  return bytes;
}

/** Truncates a page after the record that reaches `bytesMax`. */
export function truncatePage(records: readonly StoreRecord[], bytesMax = Infinity): readonly StoreRecord[] {
  let bytes = 0;
  const last = records.findIndex(({ key, value }) => {
    bytes += key.length + value.length;
    return bytes >= bytesMax;
  });
  return last === -1 ? records : records.slice(0, last + 1);
}

/**
 * A view of the store at one applied index, for backups and snapshots (pinned-view.ts). An open view keeps
 * compacted history on disk, so open few views and always close them.
 */
export interface StoreView {
  /** True once the view is closed or has expired. A view that never expires may omit it. */
  readonly hasEnded?: boolean;
  /**
   * Returns the key's current value in the store, which may be newer than the view. Throws once the view is
   * closed or has expired.
   */
  getLatest(key: ByteString): Uint8Array | undefined;
  /** Brings the keys into the page cache if `getLatest` would wait for the disk. May call `done` at once. */
  warmPageCache?(keys: readonly ByteString[], done: DoneCallback): void;
  /**
   * Reads a range of the metadata, of a table, or of history. Metadata and tables are returned as of the
   * view's index. History also contains the versions written later, so a history range must end at the view's
   * revision. Fails once the view is closed or has expired.
   */
  fetchRange(range: StoreRange, done: (error: Error | undefined, records: readonly StoreRecord[]) => void): void;
  /** Idempotent. */
  close(): void;
}

export interface OrderedStore {
  /** The value, or `undefined`. Takes a few microseconds, unless it has to wait for the disk. */
  getSync(key: ByteString): Uint8Array | undefined;
  /**
   * Whether `getSync` is likely to wait for the disk, so that `fetchMany` should be used instead. The result is
   * the same for all history keys, and the same for all other keys. A closed store is slow, so a prefetch that
   * outlasts it ends with the error of a fetch. A store in memory omits this method.
   */
  isSlow?(key: ByteString): boolean;
  /**
   * Reads a range as of this call. A batch in progress may or may not be included. Batches and fetches may
   * wait for each other, so keep ranges short.
   */
  fetchRange(range: StoreRange, done: (error: Error | undefined, records: readonly StoreRecord[]) => void): void;
  /** Reads the values of many keys as of this call, in the order given. */
  fetchMany(
    keys: readonly ByteString[],
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void;
  /**
   * Writes a batch atomically and durably, then calls `done`. History is the exception: after a crash, a
   * prefix of the batch's history records may be present without the rest, or the rest without its history
   * deletions.
   *
   * Only one batch may be in progress. After an error nothing more may be written, and the node stops.
   * `operations` may be iterated lazily, after this returns, and more than once. It must yield the same
   * operations each time until `done`; afterwards their bytes may change. `isAwaited` means that a caller is
   * blocked on this batch, so it does not yield to other work.
   */
  writeBatch(operations: Iterable<StoreOperation>, done: DoneCallback, isAwaited?: boolean): void;
  /**
   * Whether deletions of history should wait, because the store is freeing the space of earlier ones. They are
   * still accepted. Stores without such work omit this method.
   */
  delaysDeletions?(): boolean;
  /**
   * Called when disk space is low. Starts to free the space of all deleted records, however small the gain.
   * The call is cheap when there is nothing to free. Stores that free space immediately on deletion omit this
   * method.
   */
  reclaimSpace?(freeBytes: number): void;
  /** Whether deleted records still take space that `reclaimSpace` frees. Such stores omit this method too. */
  isReclaimingSpace?(): boolean;
}

/** A store that its owner closes. */
export interface ClosableStore extends OrderedStore {
  /**
   * True if an older release has opened the store, so that the LevelDB bug google/leveldb#320 may have
   * affected its files. In that case only range reads can be trusted, and only after their results are
   * verified against the hashes (server/lifecycle/store-rebuild.ts).
   */
  readonly needsRebuild?: boolean;
  /** The size of the store's files when last measured. */
  bytesOnDisk(): number;
  /** Waits for pending operations, then releases the files. The store must not be used after this call. */
  close(done: DoneCallback): void;
}

/** The stores of one node, by name. A store can be open only once at a time. */
export interface StoreManager {
  /**
   * Opens a store, creating it durably if needed. `done` gets `CORRUPT` for a corrupt store and `DISK` for a
   * system error. Opening checks the store's files, and calls `onProgress` as it advances.
   */
  open(
    name: string,
    done: (error: Error | undefined, store: ClosableStore | undefined) => void,
    onProgress?: () => void,
  ): void;
  /** The names of all stores, sorted. */
  list(done: (error: Error | undefined, names: readonly string[]) => void): void;
  /**
   * Removes a closed store atomically and durably: after a crash it is either intact or gone. Removing a
   * missing store succeeds.
   */
  remove(name: string, done: DoneCallback): void;
}
