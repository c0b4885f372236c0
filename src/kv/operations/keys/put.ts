// Writes one key.

import { kvLimits, type PutOperation } from '../../commands.js';
import { createAttachCheck } from '../lease-access.js';
import type { OperationRule } from '../rule.js';
import { latestMetaIfLive, conditionHolds } from './condition.js';

export const put: OperationRule<PutOperation> = {
  growsStore: () => true,
  endsSession: false,
  cachesResult: true,

  visitKeys({ key }, visitor) {
    visitor.visitKey('write', key);
  },

  visitValueReads({ key, keepValue }, visit) {
    if (keepValue === true) visit(key);
  },

  apply({ memtables, txn, tables }, context, operation) {
    const { key, value, condition, leaseId = 0, keepValue = false, keepLease = false } = operation;
    // Request validation checks this too. Checking here guarantees that stored records are well formed.
    if (key.length > kvLimits.keyBytesMax || value.length > kvLimits.largeValueBytesMax) {
      return txn.buildResult('TOO_LARGE', 0);
    }
    const previous = memtables.latestMeta(key);
    if (!conditionHolds(condition, latestMetaIfLive(previous))) return txn.buildResult('CONFLICT', 0);
    const rejection =
      leaseId === 0 ? undefined : createAttachCheck(tables).checkAttach(leaseId, key, context.principal);
    if (rejection !== undefined) return txn.buildResult(rejection, 0);
    if (keepValue || keepLease) {
      const existing = latestMetaIfLive(previous);
      if (existing === undefined) return txn.buildResult('INVALID_ARGUMENT', 0);
      const written = keepValue ? memtables.readVersion(key, existing.modRevision, existing.sub).value : value;
      txn.put(key, written, previous, keepLease ? existing.leaseId : leaseId);
    } else {
      txn.put(key, value, previous, leaseId);
    }
    return txn.buildResult('OK', 0);
  },
};
