// The command with which a test cluster lets time pass for TTL leases alone.

import type { AgeTtlLeasesCommand } from '../../commands.js';
import type { LeaderCommandRule } from '../rule.js';

export const ageTtlLeases: LeaderCommandRule<AgeTtlLeasesCommand> = {
  apply({ txn, tables }, context, { byMs }) {
    txn.begin(context);
    tables.leases.ageTtlLeases(byMs);
    return txn.buildResult('OK', 0);
  },
};
