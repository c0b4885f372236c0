// Renews leases by restarting their TTL.

import type { KeepLeasesOperation } from '../../commands.js';
import { mayRenew } from '../lease-access.js';
import type { OperationRule } from '../rule.js';

export const keepLeases: OperationRule<KeepLeasesOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // This operation touches no key.
  },

  apply({ txn, tables, software }, { clusterTimeMs, principal, formatLevel }, { leaseIds }) {
    const hasPages = software.commandLevels.deadlinePages <= formatLevel;
    const checksKeys = software.commandLevels.renewalRights <= formatLevel;
    let renewed = 0;
    for (const id of leaseIds) {
      const lease = tables.leases.get(id);
      if (lease === undefined || !mayRenew(tables, lease, principal, checksKeys)) continue;
      tables.leases.renew(id, clusterTimeMs, hasPages);
      renewed++;
    }
    return txn.result('OK', renewed);
  },
};
