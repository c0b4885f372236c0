// The compaction commands. From this entry on, no replica serves versions superseded before the given
// revision. Each replica deletes them from its store later, independently (gc.ts).
//
// A compaction that keeps the changes of its revision lets a watch start at the oldest readable revision, as
// etcd clients expect (etcd#18089). A compaction that does not keep them frees the space of everything
// deleted so far.

import type { CompactOperation, CompactHistoryCommand } from '../../commands.js';
import type { LeaderCommandRule, OperationRule } from '../rule.js';

export const compact: OperationRule<CompactOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches() {
    // Compaction changes no live key.
  },

  apply({ change }, context, { revision, keepsChanges = false }) {
    if (revision > change.revision) return change.result('CONFLICT', 0);
    const rises = revision > change.compactedRevision;
    change.compact(revision, keepsChanges);
    context.effects.number(change.compactedRevision);
    if (keepsChanges) context.effects.number(change.prunedRevision);
    return change.result('OK', keepsChanges && rises ? 1 : 0);
  },
};

export const compactHistory: LeaderCommandRule<CompactHistoryCommand> = {
  apply({ change, software }, context, { revision }) {
    const keepsChanges = software.commandLevels.etcdOption <= context.formatLevel;
    change.compact(Math.min(revision, change.revision), keepsChanges);
    context.effects.number(change.compactedRevision);
    return change.result('OK', 0);
  },
};
