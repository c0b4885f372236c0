// Builds the transaction that gives keys their earlier versions. It never restores an expiring key as a permanent one.

import type { Entry } from '../data/entries.js';
import { readRunningTtls } from '../data/leases.js';
import { toBytesField, type ByteString } from '../text/bytes.js';
import type { ConditionalWrites } from './indexed-writes.js';

export interface Difference {
  readonly key: ByteString;
  readonly pastEntry: Entry | undefined;
  readonly currentEntry: Entry | undefined;
}

export interface RestorePlan {
  /** The other keys stay as they are, because they had a lease, or a TTL that has ended. */
  readonly restored: readonly Difference[];
  /** They fail if any of the keys has changed since it was read. */
  readonly writes: ConditionalWrites;
}

/** A key keeps its current lease or TTL. If it has none, it gets the time that its earlier TTL has left. */
export async function planRestores(differences: readonly Difference[]): Promise<RestorePlan> {
  const ttlMsByLease = await readRunningTtls(differences.map(lostLeaseId));
  const restored = differences.filter((one) => lostLeaseId(one) === 0 || ttlMsByLease.has(lostLeaseId(one)));
  const compare = restored.map(({ key, currentEntry }) => ({
    ...toBytesField('key', key),
    ...(currentEntry === undefined ? { exists: false } : { modRevision: currentEntry.modRevision }),
  }));
  const success = restored.map(({ key, pastEntry, currentEntry }) =>
    pastEntry === undefined
      ? toBytesField('delete', key)
      : {
          ...toBytesField('put', key),
          ...toBytesField('value', pastEntry.value),
          ...(currentEntry?.leaseId ? { keepLease: true } : { ttlMs: ttlMsByLease.get(pastEntry.leaseId) }),
        },
  );
  return { restored, writes: { compare, success } };
}

/** The lease of the earlier version, or 0 if it had none or the key has a current lease to keep. */
export function lostLeaseId({ pastEntry, currentEntry }: Difference): number {
  return currentEntry?.leaseId ? 0 : (pastEntry?.leaseId ?? 0);
}
