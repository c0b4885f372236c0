// The operation that moves an empty store from revision 0 to revision 1 without writing a key.

import type { BeginRevisionsOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';

export const beginRevisions: OperationRule<BeginRevisionsOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  touches() {
    // No key is read or written.
  },

  apply({ change }) {
    if (change.revision === 0) change.skipTo(1);
    return change.result('OK', 0);
  },
};
