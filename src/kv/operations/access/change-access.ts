// The operation that changes users, roles and tokens, and enables or disables access control. It writes no
// key, so it has no revision. On success and on a conflict, the result's `count` is the version of the access
// table.

import { packRejection, principalToUserName, type AccessRejection } from '../../access/model.js';
import type { CachedResult, ChangeAccessOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { AccessEdit } from './edit.js';

export const changeAccess: OperationRule<ChangeAccessOperation> = {
  // This operation is allowed even when the disk is full, because rights must stay revocable and the table's
  // size is bounded.
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // This operation touches no key.
  },

  apply({ txn, tables: { access }, formatSupport }, context, { changes, ifVersion }) {
    const { version } = access.state;
    if (ifVersion !== undefined && ifVersion !== version) return txn.buildResult('CONFLICT', version);
    const reject = (rejection: AccessRejection, position: number): CachedResult => {
      access.rollBack();
      return txn.buildResult('INVALID_ARGUMENT', packRejection(rejection, position));
    };
    const countsPasswordAsRight = formatSupport.commandLevels.forcedAccess <= context.formatLevel;
    const edit = new AccessEdit(
      access,
      principalToUserName(context.principal),
      context.wallTimeMs,
      countsPasswordAsRight,
    );
    for (const [position, one] of changes.entries()) {
      const rejection = edit.apply(one);
      if (rejection !== undefined) return reject(rejection, position);
    }
    const rejection = edit.finish(context.effectsHash);
    return rejection === undefined ? txn.buildResult('OK', access.state.version) : reject(rejection, 0);
  },
};
