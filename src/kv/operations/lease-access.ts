// Decides who may attach keys to a lease, renew it or revoke it while access control is on. A lease without an owner
// belongs to the user `anonymous`. A shared lease may be used by any user with write access to all its keys,
// because revoking it deletes them.

import type { ByteString } from '../../base/bytes.js';
import type { IntervalSet } from '../access/intervals.js';
import { idempotencyRecordSpan } from '../access/model.js';
import type { ApplyContext } from '../apply-context.js';
import { kvLimits, type LeaseId, type PrincipalName } from '../commands.js';
import type { CommandLevels } from '../format-level.js';
import type { Tables } from '../tables/index.js';
import type { Lease, LeaseTable } from '../tables/leases.js';
import { isOwner, isSharedOwner, mayUseOwned } from '../tables/owner.js';

/**
 * Returns the lease check that one command uses to attach keys. While access control is on, it also checks
 * the sender's rights, once per lease.
 */
export function createAttachCheck(tables: Tables): Pick<LeaseTable, 'checkAttach'> {
  const { access, leases } = tables;
  if (!access.state.isEnabled) return leases;
  const allowed = new Set<LeaseId>();
  return {
    checkAttach: (id, key, principal, others) => {
      const lease = leases.get(id);
      if (lease !== undefined && !allowed.has(id)) {
        if (!mayControlLease(tables, lease, principal)) return 'DENIED';
        allowed.add(id);
      }
      return leases.checkAttach(id, key, principal, others);
    },
  };
}

/**
 * The keys of a TTL lease are ordinary data, so even its owner needs write access to them. `checksTtlKeys` is true if the
 * format level has this rule.
 */
export function mayRevoke(
  tables: Tables,
  lease: Lease,
  { principal, isRoot }: ApplyContext,
  checksTtlKeys: boolean,
): boolean {
  if (!tables.access.state.isEnabled) return mayUseOwned(lease.owner, principal);
  if (isRoot) return true;
  if (checksTtlKeys && lease.holdsTtlKeys && !mayWriteKeys(tables, lease, principal)) return false;
  return mayControlLease(tables, lease, principal);
}

/**
 * A renewal keeps the lease's keys alive, so it needs write access to all of them, even from the owner.
 * Renewing a TTL lease would extend the lives of unrelated keys. Only one of exactly 30 days needs renewals: clients do
 * not round a shorter TTL up beyond that, because older format levels would refuse it (client/leases/shared-leases.ts).
 */
export function mayRenew(
  tables: Tables,
  lease: Lease,
  principal: PrincipalName | undefined,
  levels: CommandLevels,
  formatLevel: number,
): boolean {
  if (!mayUseOwned(lease.owner, principal)) return false;
  if (lease.holdsTtlKeys && lease.ttlMs !== kvLimits.leaseTtlMsMax && levels.sharedTtlLeases <= formatLevel)
    return false;
  const checksKeys = levels.renewalRights <= formatLevel;
  return !checksKeys || !tables.access.state.isEnabled || mayWriteKeys(tables, lease, principal);
}

export function coversKeys(granted: IntervalSet | undefined, keys: Iterable<ByteString>): boolean {
  if (granted === undefined) return false;
  if (granted.covers({ start: '', end: undefined })) return true;
  for (const key of keys) if (!granted.has(key)) return false;
  return true;
}

function mayControlLease(tables: Tables, lease: Lease, principal: PrincipalName | undefined): boolean {
  if (!isSharedOwner(lease.owner)) return isOwner(lease.owner, principal);
  return mayWriteKeys(tables, lease, principal);
}

/** A user may delete its own request records without a grant. */
function mayWriteKeys({ access, leases }: Tables, lease: Lease, principal: PrincipalName | undefined): boolean {
  const permissions = access.permissions.forPrincipal(principal);
  if (permissions === undefined) return false;
  return leases.memoizeKeyCheck(lease, permissions, () => {
    const records = idempotencyRecordSpan(permissions.user.name).start;
    for (const key of lease.keys) if (!permissions.write.has(key) && !key.startsWith(records)) return false;
    return true;
  });
}
