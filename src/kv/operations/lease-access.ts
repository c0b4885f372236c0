// Decides who may attach keys to a lease or revoke it while access control is on. A lease without an owner
// belongs to the user `anonymous`. A shared lease may be used by any user with write access to all its keys,
// because revoking it deletes them.

import type { ByteString } from '../../base/bytes.js';
import type { Intervals } from '../access/intervals.js';
import type { ApplyContext } from '../apply-context.js';
import type { LeaseId, PrincipalName } from '../commands.js';
import type { Tables } from '../tables/index.js';
import type { Lease, LeaseTable } from '../tables/leases.js';
import { isOwner, isSharedOwner, mayUse } from '../tables/owner.js';

/**
 * Returns the lease check that one command uses to attach keys. While access control is on, it also checks
 * the sender's rights, once per lease.
 */
export function createAttachCheck({ access, leases }: Tables): Pick<LeaseTable, 'checkAttach'> {
  if (!access.state.isEnabled) return leases;
  const allowed = new Set<LeaseId>();
  return {
    checkAttach: (id, key, principal, others) => {
      const lease = leases.get(id);
      if (lease !== undefined && !allowed.has(id)) {
        if (!mayControlLease(access, lease, principal)) return 'DENIED';
        allowed.add(id);
      }
      return leases.checkAttach(id, key, principal, others);
    },
  };
}

export function mayRevoke({ access }: Tables, lease: Lease, { principal, isRoot }: ApplyContext): boolean {
  if (!access.state.isEnabled) return mayUse(lease.owner, principal);
  return isRoot || mayControlLease(access, lease, principal);
}

export function coversKeys(granted: Intervals | undefined, keys: Iterable<ByteString>): boolean {
  if (granted === undefined) return false;
  if (granted.covers({ start: '', end: undefined })) return true;
  for (const key of keys) if (!granted.covers({ start: key, end: `${key}\0` })) return false;
  return true;
}

function mayControlLease(access: Tables['access'], lease: Lease, principal: PrincipalName | undefined): boolean {
  if (!isSharedOwner(lease.owner)) return isOwner(lease.owner, principal);
  return coversKeys(access.permissions.of(principal)?.write, lease.keys);
}
