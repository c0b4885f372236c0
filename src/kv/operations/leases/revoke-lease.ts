// Revokes a lease at the request of its owner or of a root user.

import { assert } from '../../../base/assert.js';
import type { RevokeLeaseOperation } from '../../commands.js';
import type { OperationRule } from '../rule.js';
import { LeaseDeletion } from './delete-leases.js';
import { mayRevoke } from '../lease-access.js';

export const revokeLease: OperationRule<RevokeLeaseOperation> = {
  growsStore: () => false,
  endsSession: false,
  cachesResult: true,

  visitKeys() {
    // No key can be reported here: the operation deletes the keys attached to the lease, and those are known
    // only when it is applied.
  },

  apply(scope, context, { leaseId }) {
    const { txn, tables, formatSupport } = scope;
    const lease = tables.leases.get(leaseId);
    if (lease === undefined) return txn.buildResult('LEASE_NOT_FOUND', 0);
    const checksTtlKeys = formatSupport.commandLevels.ttlLeaseRights <= context.formatLevel;
    // A large lease is deleted over several calls of this function. Only the first checks the permission.
    if (context.prefetch === undefined && !mayRevoke(tables, lease, context, checksTtlKeys))
      return txn.buildResult('DENIED', 0);
    // A caller sees the id of a TTL lease on one key, and cannot know which other keys share it.
    const protectsTtlKeys = formatSupport.commandLevels.sharedTtlLeases <= context.formatLevel;
    if (protectsTtlKeys && lease.holdsTtlKeys && lease.keys.size > 0) return txn.buildResult('INVALID_ARGUMENT', 0);
    context.prefetch ??= new LeaseDeletion([lease]);
    assert(context.prefetch instanceof LeaseDeletion, 'another command is in progress');
    return context.prefetch.advance(scope) ? txn.buildResult('OK', txn.writeCount) : undefined;
  },
};
