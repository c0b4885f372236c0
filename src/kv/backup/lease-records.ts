// Reads the TTL leases of a store for a backup, and builds their records for a restore.

import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { catchKvorumError } from '../records/failure.js';
import { prefixRange, ttlLeasePrefix } from '../records/schema.js';
import type { StoreRecord, StoreView } from '../store.js';
import { leaseRecord, leaseStoreKey, parseLeaseKey } from '../tables/leases.js';
import { restoredOwner } from '../tables/owner.js';
import { encodeTtlLeases, type SavedTtlLease } from './ttl-leases.js';

const pageRecordsMax = 1_024;

/** Reads and encodes all TTL leases, whose number is bounded. Fails with `CORRUPT` or a store error. */
export function readTtlLeases(
  view: Pick<StoreView, 'fetchRange'>,
  clusterTimeMs: number,
  done: (error: Error | undefined, encoded: string) => void,
): void {
  let encoded = '';
  const readAfter = (after: ByteString): void =>
    view.fetchRange(prefixRange(ttlLeasePrefix, after, pageRecordsMax), (error, records) => {
      const failure =
        error ??
        catchKvorumError(() => {
          encoded += encodeTtlLeases(records.map((record) => toSavedTtlLease(record, clusterTimeMs)));
        });
      const last = records.at(-1);
      if (failure === undefined && last !== undefined) readAfter(last.key);
      else done(failure, encoded);
    });
  readAfter('');
}

/** Converts a record under `ttlLeasePrefix`. Throws `CORRUPT`. */
export function toSavedTtlLease({ key, value }: StoreRecord, clusterTimeMs: number): SavedTtlLease {
  const lease = leaseRecord.decode(key, value);
  assert(lease.kind === 'lease', 'a record under the prefix of TTL leases is not a lease');
  const { ttlMs, deadlineMs } = lease;
  return { id: parseLeaseKey(key), ttlMs, remainingMs: Math.min(ttlMs, Math.max(0, deadlineMs - clusterTimeMs)) };
}

/** The records of a lease and of its keys. */
export function* restoredLeaseRecords(
  { id, ttlMs }: SavedTtlLease,
  deadlineMs: number,
  keys: Iterable<ByteString>,
): Generator<StoreRecord> {
  const value = leaseRecord.encode({ kind: 'lease', ttlMs, deadlineMs, owner: restoredOwner });
  yield { key: leaseStoreKey(id, ttlLeasePrefix), value };
  const keyPrefix = leaseStoreKey(id);
  for (const key of keys) yield { key: keyPrefix + key, value: leaseRecord.encode({ kind: 'key' }) };
}
