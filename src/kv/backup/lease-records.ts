// Reads the leases of a store that a backup carries, and builds their records for a restore.

import type { ByteString } from '../../base/bytes.js';
import type { LeaseId } from '../commands.js';
import { isCopiedLease } from '../copied-leases.js';
import type { PartialTable } from '../pinned-view.js';
import { catchKvorumError } from '../records/failure.js';
import { leasePrefix, prefixRange, ttlLeasePrefix } from '../records/schema.js';
import type { StoreRecord, StoreView } from '../store.js';
import { isPageKey } from '../tables/deadline-pages.js';
import { leaseRecord, leaseStoreKey, parseLeaseKey } from '../tables/leases.js';
import { restoredOwner } from '../tables/owner.js';
import { encodeLeases, type EncodedLeases, type SavedLease } from './ttl-leases.js';

const pageRecordsMax = 1_024;
const ordinaryLeaseKeyLength = leaseStoreKey(1).length;

/** The lease table without the records of attached keys, which can be a hundred times as many as the leases. */
export const leaseDeadlineRecords: PartialTable = {
  prefix: leasePrefix,
  includes: (key) => key.length === ordinaryLeaseKeyLength || key.startsWith(ttlLeasePrefix) || isPageKey(key),
};

/** Collects the leases that a backup carries from the records of the lease table, in the order of their keys. */
export class SavedLeaseCollector {
  private readonly leasesById = new Map<LeaseId, SavedLease>();
  private readonly clusterTimeMs: number;

  constructor(clusterTimeMs: number) {
    this.clusterTimeMs = clusterTimeMs;
  }

  get leases(): SavedLease[] {
    return [...this.leasesById.values()];
  }

  /** Throws `CORRUPT`. */
  add({ key, value }: StoreRecord): void {
    const record = leaseRecord.decode(key, value);
    if (record.kind === 'lease') {
      const { ttlMs, owner, deadlineMs } = record;
      const holdsTtlKeys = key.startsWith(ttlLeasePrefix);
      if (isCopiedLease({ holdsTtlKeys, owner, ttlMs }))
        this.setDeadline({ id: parseLeaseKey(key), holdsTtlKeys, ttlMs }, deadlineMs);
    } else if (record.kind === 'page') {
      // Pages follow all leases, and hold the deadlines of those that were renewed.
      for (const { id, deadlineMs } of record.deadlines) {
        const lease = this.leasesById.get(id);
        if (lease !== undefined) this.setDeadline(lease, deadlineMs);
      }
    }
  }

  private setDeadline({ id, holdsTtlKeys, ttlMs }: Omit<SavedLease, 'remainingMs'>, deadlineMs: number): void {
    const remainingMs = Math.min(ttlMs, Math.max(0, deadlineMs - this.clusterTimeMs));
    this.leasesById.set(id, { id, holdsTtlKeys, ttlMs, remainingMs });
  }
}

/** Reads and encodes the leases, whose number is bounded. Fails with `CORRUPT` or a store error. */
export function readSavedLeases(
  view: Pick<StoreView, 'fetchRange'>,
  clusterTimeMs: number,
  done: (error: Error | undefined, encoded: EncodedLeases) => void,
): void {
  const collector = new SavedLeaseCollector(clusterTimeMs);
  const readAfter = (after: ByteString): void =>
    view.fetchRange(prefixRange(leasePrefix, after, pageRecordsMax), (error, records) => {
      const failure = error ?? catchKvorumError(() => records.forEach((record) => collector.add(record)));
      const last = records.at(-1);
      if (failure === undefined && last !== undefined) readAfter(last.key);
      else done(failure, encodeLeases(collector.leases));
    });
  readAfter('');
}

/** The records of a lease and of its keys. An etcd lease keeps its kind, so that its client can renew and revoke it. */
export function* restoredLeaseRecords(
  { id, holdsTtlKeys, ttlMs }: SavedLease,
  deadlineMs: number,
  keys: Iterable<ByteString>,
): Generator<StoreRecord> {
  const value = leaseRecord.encode({ kind: 'lease', ttlMs, deadlineMs, owner: restoredOwner });
  const keyPrefix = leaseStoreKey(id);
  yield { key: holdsTtlKeys ? leaseStoreKey(id, ttlLeasePrefix) : keyPrefix, value };
  for (const key of keys) yield { key: keyPrefix + key, value: leaseRecord.encode({ kind: 'key' }) };
}
