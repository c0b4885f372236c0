// Writes one key.

import { kvLimits, type PutOperation } from '../../commands.js';
import { attachmentsOf } from '../lease-access.js';
import type { OperationRule } from '../rule.js';
import { existingOf, holds } from './condition.js';

export const put: OperationRule<PutOperation> = {
  growsStore: () => true,
  endsSession: false,
  cachesResult: true,

  touches({ key }, visitor) {
    visitor.key('write', key);
  },

  apply({ memtables, change, tables }, context, operation) {
    const { key, value, condition, leaseId = 0, keepValue = false, keepLease = false } = operation;
    // Request validation checks this too. Checking here guarantees that stored records are well formed.
    if (key.length > kvLimits.keyBytesMax || value.length > kvLimits.largeValueBytesMax) {
      return change.result('TOO_LARGE', 0);
    }
    const previous = memtables.head(key);
    if (!holds(condition, existingOf(previous))) return change.result('CONFLICT', 0);
    const rejection =
      leaseId === 0 ? undefined : attachmentsOf(tables).checkAttach(leaseId, key, context.principal);
    if (rejection !== undefined) return change.result(rejection, 0);
    if (keepValue || keepLease) {
      const existing = existingOf(previous);
      if (existing === undefined) return change.result('INVALID_ARGUMENT', 0);
      const written = keepValue ? memtables.version(key, existing.modRevision, existing.sub).value : value;
      change.put(key, written, previous, keepLease ? existing.leaseId : leaseId);
    } else {
      change.put(key, value, previous, leaseId);
    }
    return change.result('OK', 0);
  },
};
