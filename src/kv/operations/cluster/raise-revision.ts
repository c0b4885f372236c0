// The operation that moves the store's revision forward without writing a key, so that later revisions,
// sequential keys and fencing tokens exceed those of another cluster. History stays readable: a read at a
// skipped revision returns the state before this operation.

import type { BumpRevisionOperation } from '../../commands.js';
import { roundUpToBumpUnit } from '../../revision-gaps.js';
import type { OperationRule } from '../rule.js';

export const bumpRevision: OperationRule<BumpRevisionOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // No key is read or written.
  },

  apply({ txn }, _run, { revision }) {
    if (revision > txn.revision) txn.skipToRevision(roundUpToBumpUnit(revision));
    return txn.buildResult('OK', 0);
  },
};
