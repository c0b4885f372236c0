// The commands that let time pass for TTL leases alone: after an outage, and when a test cluster skips time.

import type { AgeTtlLeasesCommand, CountOutageCommand } from '../../commands.js';
import type { LeaderCommandRule } from '../rule.js';

export const ageTtlLeases: LeaderCommandRule<AgeTtlLeasesCommand | CountOutageCommand> = {
  apply({ txn, tables }, context, command) {
    txn.begin(context);
    tables.leases.ageTtlLeases(command.byMs, command.kind === 'countOutage' ? command.throughMs : Infinity);
    tables.leases.agedAtIndex = context.index;
    return txn.buildResult('OK', 0);
  },
};
