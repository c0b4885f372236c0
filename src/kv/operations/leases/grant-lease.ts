// Grants a lease. The client chooses the id, so it knows the id even if the response is lost.

import { leaseTtlLimitMs, type GrantLeaseOperation } from '../../commands.js';
import { sharedOwner } from '../../tables/owner.js';
import type { OperationRule } from '../rule.js';

export const grantLease: OperationRule<GrantLeaseOperation> = {
  growsStore: () => true,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // This operation touches no key.
  },

  apply({ txn, tables, formatSupport }, context, operation) {
    const { leaseId, ttlMs, shared, holdsTtlKeys = false } = operation;
    // Request validation rejects this earlier. Checking here guarantees that every deadline can be stored.
    if (ttlMs > leaseTtlLimitMs(operation)) return txn.buildResult('INVALID_ARGUMENT', 0);
    // A shared lease records its grantor only while access control is on.
    const grantor = tables.access.state.isEnabled ? context.principal : undefined;
    const principal = shared === true ? sharedOwner(grantor) : context.principal;
    const userLimit = tables.access.userLimit(context.principal, 'leases');
    if (tables.leases.get(leaseId) === undefined) {
      const lease = { owner: principal, holdsTtlKeys };
      if (formatSupport.commandLevels.ttlLeaseEviction <= context.formatLevel) {
        for (const id of tables.leases.evictFor(lease, userLimit)) context.effectsHash.addNumber(id);
      }
      if (!tables.leases.capacity.userAdmits(lease, userLimit)) return txn.buildResult('LEASE_LIMIT', 0);
    }
    // No other effect of the command includes the lease's owner and mark, so add them to the state hash here.
    if (principal !== undefined) context.effectsHash.addText(principal);
    if (holdsTtlKeys) context.effectsHash.addText('holdsTtlKeys');
    return txn.buildResult(tables.leases.grant(leaseId, ttlMs, context.clusterTimeMs, principal, holdsTtlKeys), 0);
  },
};
