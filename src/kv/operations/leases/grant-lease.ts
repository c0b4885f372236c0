// Grants a lease. The client chooses the id, so it knows the id even if the response is lost.

import { kvLimits, type GrantLeaseOperation } from '../../commands.js';
import { sharedOwner } from '../../tables/owner.js';
import type { OperationRule } from '../rule.js';

export const grantLease: OperationRule<GrantLeaseOperation> = {
  growsStore: () => true,
  endsSession: false,
  cachesResult: true,

  touches() {
    // This operation touches no key.
  },

  apply({ change, tables }, context, { leaseId, ttlMs, shared }) {
    // Request validation rejects this earlier. Checking here guarantees that every deadline can be stored.
    const ttlMsMax = shared === true ? kvLimits.sharedLeaseTtlMsMax : kvLimits.leaseTtlMsMax;
    if (ttlMs > ttlMsMax) return change.result('INVALID_ARGUMENT', 0);
    const principal = shared === true ? sharedOwner : context.principal;
    // Shared leases do not record who granted them, so all of them count towards the sender's share.
    const isOverShare =
      tables.leases.countOf(principal) >= tables.access.shareOf(context.principal, 'leases');
    if (isOverShare && tables.leases.get(leaseId) === undefined) return change.result('LEASE_LIMIT', 0);
    // No other effect of the command includes the owner, so hash it here.
    if (principal !== undefined) context.effects.text(principal);
    return change.result(tables.leases.grant(leaseId, ttlMs, context.clusterTimeMs, principal), 0);
  },
};
