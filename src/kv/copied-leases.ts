// Decides which leases a copy of the keys carries: a backup, an export, a mirror and an import from etcd.

import type { Lease } from './tables/leases.js';
import { isSharedOwner } from './tables/owner.js';

/**
 * An etcd client can give a key a TTL only through a lease, and uses the same leases for its locks and registrations.
 * Those are short, because they must end soon after their holder, so a lease of at least this length counts as a TTL.
 */
export const copiedEtcdLeaseTtlMsMin = 600_000;

/** Whether the lease is a TTL lease or a long etcd lease. Any other belongs to a running client. */
export function isCopiedLease({
  holdsTtlKeys,
  owner,
  ttlMs,
}: Pick<Lease, 'holdsTtlKeys' | 'owner' | 'ttlMs'>): boolean {
  return holdsTtlKeys || (isSharedOwner(owner) && ttlMs >= copiedEtcdLeaseTtlMsMin);
}
