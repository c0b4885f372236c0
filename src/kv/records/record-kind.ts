// The interface that describes one kind of store record. All kinds are listed in record-kinds.ts.

import type { ByteString } from '../../base/bytes.js';

/**
 * How a snapshot treats a record kind. `history`, `table` and `end` are the snapshot's three parts. `derived`
 * records are not sent but derived from history. `local` records describe one store and never leave it.
 */
export type SnapshotRole = 'history' | 'table' | 'end' | 'derived' | 'local';

export interface RecordKind<T> {
  /** The key of a single record or, if it ends in `/`, the prefix of all records of this kind. */
  readonly keyOrPrefix: ByteString;
  readonly snapshotRole: SnapshotRole;
  encode(value: T): Uint8Array;
  /** Throws CORRUPT if the record is malformed or fails its checksum. */
  decode(storeKey: ByteString, record: Uint8Array): T;
}

export function isRecordOfKind(
  { keyOrPrefix }: Pick<RecordKind<unknown>, 'keyOrPrefix'>,
  storeKey: ByteString,
): boolean {
  return keyOrPrefix.endsWith('/') ? storeKey.startsWith(keyOrPrefix) : storeKey === keyOrPrefix;
}
