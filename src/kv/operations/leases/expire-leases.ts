// The command that expires leases not renewed within their TTL. The leader chooses when to check; each
// replica evaluates the deadlines itself.

import { assert } from '../../../base/assert.js';
import { kvLimits, type ExpireLeasesCommand } from '../../commands.js';
import type { Lease } from '../../tables/leases.js';
import type { LeaderCommandRule } from '../rule.js';
import { Ending } from './ending.js';

export const expireLeases: LeaderCommandRule<ExpireLeasesCommand> = {
  apply(scope, run) {
    const { change, tables } = scope;
    if (run.load === undefined) {
      change.begin(run);
      run.load = new Ending(firstOf(tables.leases.due(run.clusterTimeMs)));
    }
    assert(run.load instanceof Ending, 'another command is in progress');
    return run.load.isDone(scope) ? change.result('OK', change.count) : undefined;
  },
};

/**
 * The due leases that fit the key limits of one command, and at least one. The next command expires the rest.
 */
function firstOf(due: readonly Lease[]): readonly Lease[] {
  const { commandKeysMax, commandBytesMax } = kvLimits;
  let touched = 0;
  let bytes = 0;
  const tooMany = due.findIndex(({ keys, keyBytes }, at) => {
    // A lease without keys also costs time.
    touched += 1 + keys.size;
    bytes += keyBytes;
    return at > 0 && (touched > commandKeysMax || bytes > commandBytesMax);
  });
  return tooMany < 0 ? due : due.slice(0, tooMany);
}
