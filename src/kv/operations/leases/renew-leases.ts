// Renews leases by restarting their TTL.

import type { KeepLeasesOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';

export const keepLeases: OperationRule<KeepLeasesOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches() {
    // This operation touches no key.
  },

  apply({ txn, tables, software }, { clusterTimeMs, principal, formatLevel }, { leaseIds }) {
    const hasPages = software.commandLevels.deadlinePages <= formatLevel;
    let renewed = 0;
    for (const id of leaseIds) if (tables.leases.renew(id, clusterTimeMs, principal, hasPages)) renewed++;
    return txn.result('OK', renewed);
  },
};
