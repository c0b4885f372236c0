// The interface of a replicated table: a small in-memory collection beside the keys, changed only by entries
// and flushed together with them. The state machine, snapshots and the expiry proposer reach tables through
// the registry (index.ts). After the same entry, a table and its records must be identical on every replica,
// regardless of when flushes happen.

import { asBuffer, type ByteString } from '../../base/bytes.js';
import { Hash64 } from '../../base/hash.js';
import { checksumBytes } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import type { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';

export interface ReplicatedTable {
  /** The number of items, as reported to users. */
  readonly size: number;
  /** A lower bound of the next expiry, in cluster time; `undefined` if nothing expires. */
  readonly nextDeadlineMs: number | undefined;
  /** Estimated bytes of what `drainFlushOperations` would add now. */
  readonly flushBytes: number;
  /** The sum of the hashes (`hashTableRecord`) of the table's records, as of the last `drainFlushOperations`. */
  readonly hash: ContentHash;
  /** Adds a record read from the store. Throws CORRUPT. */
  loadRecord(storeKey: ByteString, record: Uint8Array): void;
  /** Removes expired items and adds them to `effects`. */
  expire(clusterTimeMs: number, effects: Hash64): void;
  /** Appends the operations that store all changes since the last call. */
  drainFlushOperations(operations: StoreOperation[]): void;
}

/**
 * Hashes a table record's key and checksum, which stands in for its contents. The sum of these hashes reveals
 * a missing, extra or different record.
 */
export function hashTableRecord(storeKey: ByteString, record: Uint8Array): [high: number, low: number] {
  const check = asBuffer(record).readUInt32BE(record.length - checksumBytes);
  return new Hash64().addText(storeKey).addNumber(check).toWords();
}

/** Describes a type of table. */
export interface TableKind<T extends ReplicatedTable = ReplicatedTable> {
  /** The table's records, which have their own key prefix. */
  readonly recordKind: RecordKind<unknown>;
  create(): T;
}
