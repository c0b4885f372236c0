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

  visitKeys() {
    // Compaction changes no live key.
  },

  apply({ txn }, context, { revision, keepsChanges = false }) {
    if (revision > txn.revision) return txn.buildResult('CONFLICT', 0);
    const advances = revision > txn.compactedRevision;
    txn.compact(revision, keepsChanges);
    context.effectsHash.addNumber(txn.compactedRevision);
    if (keepsChanges) context.effectsHash.addNumber(txn.prunedRevision);
    return txn.buildResult('OK', keepsChanges && advances ? 1 : 0);
  },
};

export const compactHistory: LeaderCommandRule<CompactHistoryCommand> = {
  apply({ txn, formatSupport }, context, { revision }) {
    const keepsChanges = formatSupport.commandLevels.etcdOption <= context.formatLevel;
    txn.compact(Math.min(revision, txn.revision), keepsChanges);
    context.effectsHash.addNumber(txn.compactedRevision);
    return txn.buildResult('OK', 0);
  },
};
