// Deletes one key, if it exists.

import type { DeleteOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { latestMetaIfLive, conditionHolds } from './condition.js';

export const deleteKey: OperationRule<DeleteOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys({ key }, visitor) {
    visitor.visitKey('write', key);
  },

  apply({ memtables, txn }, _run, { key, condition }) {
    const existing = latestMetaIfLive(memtables.latestMeta(key));
    if (!conditionHolds(condition, existing)) return txn.buildResult('CONFLICT', 0);
    if (existing !== undefined) txn.delete(key, existing);
    return txn.buildResult('OK', txn.writeCount);
  },
};
