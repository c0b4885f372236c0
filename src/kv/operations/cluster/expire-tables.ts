// The command that expires due items in every table. The leader chooses when to check; each replica evaluates
// the deadlines itself.

import type { ExpireTablesCommand } from '../../commands.js';
import type { LeaderCommandRule } from '../rule.js';

export const expireTables: LeaderCommandRule<ExpireTablesCommand> = {
  apply({ txn, tables }, context) {
    for (const table of tables.allTables) table.expire(context.clusterTimeMs, context.effectsHash);
    return txn.buildResult('OK', 0);
  },
};
