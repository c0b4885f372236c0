// Decides which leases a copy of the keys carries: a backup, an export, a mirror and an import from etcd.

import { copiedEtcdLeaseTtlMsMin } from './commands.js';
import type { Lease } from './tables/leases.js';
import { isSharedOwner } from './tables/owner.js';

/** Whether the lease is a TTL lease or a long etcd lease. Any other belongs to a running client. */
export function isCopiedLease({
  holdsTtlKeys,
  owner,
  ttlMs,
}: Pick<Lease, 'holdsTtlKeys' | 'owner' | 'ttlMs'>): boolean {
  return holdsTtlKeys || (isSharedOwner(owner) && ttlMs >= copiedEtcdLeaseTtlMsMin);
}
