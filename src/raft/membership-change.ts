// Completes a membership change. A change of voters passes through a joint configuration, which needs both
// majorities; once that is committed, the current leader appends the final one. A leader that is no longer a
// voter finishes the change and then transfers leadership: "it must not count itself in majorities", and it
// steps down once the configuration is committed (dissertation §4.2.2). Source: §4.3.

import { isVoter } from './quorum.js';
import { appendAsLeader } from './replication.js';
import { hasCommittedInTerm } from './roles.js';
import type { Leader, RaftState } from './state.js';
import { startTransfer } from './transfer.js';

/**
 * Runs at the end of each leader step, and advances the change once the current configuration is committed.
 */
export function advanceMembershipChange(state: RaftState, leader: Leader): void {
  const { configurations, configuration, commitIndex } = state;
  if (configurations.latestIndex > commitIndex || leader.transfer !== undefined) return;
  if (configuration.nextConfigurationPayload !== undefined) {
    // A leader that inherited the joint configuration must first commit an entry in its own term.
    if (!hasCommittedInTerm(state)) return;
    appendAsLeader(state, leader, [{ kind: 'configuration', payload: configuration.nextConfigurationPayload }]);
  } else if (isRemovedFromVoters(state)) {
    startTransfer(state, undefined);
  }
}

/**
 * Whether a committed configuration has removed this member's vote. Such a leader only transfers leadership.
 */
export function isRemovedFromVoters({ configurations, configuration, commitIndex, nodeId }: RaftState): boolean {
  return configurations.latestIndex <= commitIndex && !isVoter(configuration, nodeId);
}
