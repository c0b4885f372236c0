// The compaction commands. From this entry on, no replica serves versions superseded before the given
// revision. Each replica deletes them from its store later, independently (gc.ts).

import type { CompactOperation, CompactHistoryCommand } from '../../commands.js';
import type { LeaderCommandRule, OperationRule } from '../rule.js';

export const compact: OperationRule<CompactOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches() {
    // Compaction changes no live key.
  },

  apply({ change }, context, { revision }) {
    if (revision > change.revision) return change.result('CONFLICT', 0);
    change.compact(revision);
    context.effects.number(change.compactedRevision);
    return change.result('OK', 0);
  },
};

export const compactHistory: LeaderCommandRule<CompactHistoryCommand> = {
  apply({ change }, context, { revision }) {
    change.compact(Math.min(revision, change.revision));
    context.effects.number(change.compactedRevision);
    return change.result('OK', 0);
  },
};
