// The command that expires leases not renewed within their TTL. The leader chooses when to check; each
// replica evaluates the deadlines itself.

import { assert } from '../../../base/assert.js';
import { kvLimits, type ExpireLeasesCommand } from '../../commands.js';
import type { Lease } from '../../tables/leases.js';
import type { LeaderCommandRule } from '../rule.js';
import { LeaseDeletion } from './delete-leases.js';

export const expireLeases: LeaderCommandRule<ExpireLeasesCommand> = {
  apply(scope, context) {
    const { txn, tables } = scope;
    if (context.prefetch === undefined) {
      txn.begin(context);
      context.prefetch = new LeaseDeletion(selectLeasesToExpire(tables.leases.expiredLeases(context.clusterTimeMs)));
    }
    assert(context.prefetch instanceof LeaseDeletion, 'another command is in progress');
    return context.prefetch.advance(scope) ? txn.buildResult('OK', txn.writeCount) : undefined;
  },
};

/**
 * Selects as many of the expired leases as fit the key limits of one command, but at least one. The next
 * command expires the rest.
 */
function selectLeasesToExpire(due: Iterable<Lease>): readonly Lease[] {
  const { commandKeysMax, commandBytesMax } = kvLimits;
  let touched = 0;
  let bytes = 0;
  const selected: Lease[] = [];
  for (const lease of due) {
    // A lease without keys also costs time.
    touched += 1 + lease.keys.size;
    bytes += lease.keyBytes;
    if (selected.length > 0 && (touched > commandKeysMax || bytes > commandBytesMax)) break;
    selected.push(lease);
  }
  return selected;
}
