// Renews leases by restarting their TTL.

import type { RenewLeasesOperation } from '../../commands.js';
import { mayRenew } from '../lease-access.js';
import type { OperationRule } from '../rule.js';

export const renewLeases: OperationRule<RenewLeasesOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // This operation touches no key.
  },

  apply({ txn, tables, formatSupport }, { clusterTimeMs, principal, formatLevel }, { leaseIds }) {
    const hasPages = formatSupport.commandLevels.deadlinePages <= formatLevel;
    let renewed = 0;
    for (const id of leaseIds) {
      const lease = tables.leases.get(id);
      if (lease === undefined || !mayRenew(tables, lease, principal, formatSupport.commandLevels, formatLevel))
        continue;
      tables.leases.renew(id, clusterTimeMs, hasPages);
      renewed++;
    }
    return txn.buildResult('OK', renewed);
  },
};
