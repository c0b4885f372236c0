// Revokes a lease at its owner's request.

import { assert } from '../../../base/assert.js';
import type { RevokeLeaseOperation } from '../../commands.js';
import { mayUse } from '../../tables/owner.js';
import type { OperationRule } from '../rule.js';
import { Ending } from './ending.js';

export const revokeLease: OperationRule<RevokeLeaseOperation> = {
  growsStore: () => false,
  endsSession: false,
  keepsOutcome: true,

  touches() {
    // The deleted keys are those attached to the lease, which only the state knows.
  },

  apply(scope, run, { leaseId }) {
    const { change, tables } = scope;
    const lease = tables.leases.get(leaseId);
    if (lease === undefined) return change.result('LEASE_NOT_FOUND', 0);
    if (!mayUse(lease.owner, run.principal)) return change.result('DENIED', 0);
    run.load ??= new Ending([lease]);
    assert(run.load instanceof Ending, 'another command is in progress');
    return run.load.isDone(scope) ? change.result('OK', change.count) : undefined;
  },
};
