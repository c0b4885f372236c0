// The compaction commands. From this entry on, no replica serves versions superseded before the given
// revision. Each replica deletes them from its store later, independently (removal.ts).

import type { CompactOperation, CompactHistoryCommand } from '../../commands.js';
import type { LeaderCommandRule, OperationRule } from '../rule.js';

export const compact: OperationRule<CompactOperation> = {
  growsStore: () => false,
  endsSession: false,
  keepsOutcome: true,

  touches() {
    // Compaction changes no live key.
  },

  apply({ change }, run, { revision }) {
    if (revision > change.revision) return change.result('CONFLICT', 0);
    change.compact(revision);
    run.effects.number(change.compactedRevision);
    return change.result('OK', 0);
  },
};

export const compactHistory: LeaderCommandRule<CompactHistoryCommand> = {
  apply({ change }, run, { revision }) {
    change.compact(Math.min(revision, change.revision));
    run.effects.number(change.compactedRevision);
    return change.result('OK', 0);
  },
};
