// Closes the session that sent the command. The result is not cached, because the session no longer exists.

import type { CloseSessionOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';

export const closeSession: OperationRule<CloseSessionOperation> = {
  growsStore: () => false,
  endsSession: true,
  cachesResult: false,

  visitKeys() {
    // This operation touches no key.
  },

  apply({ txn, tables }, context, _operation, session) {
    tables.sessions.close(session, context.clusterTimeMs);
    return txn.buildResult('OK', 0);
  },
};
