// The operation that moves an empty store from revision 0 to revision 1 without writing a key.

import type { EnsureNonzeroRevisionOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';

export const beginRevisions: OperationRule<EnsureNonzeroRevisionOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // No key is read or written.
  },

  apply({ txn }) {
    if (txn.revision === 0) txn.skipToRevision(1);
    return txn.buildResult('OK', 0);
  },
};
