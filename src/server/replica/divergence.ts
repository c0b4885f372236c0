// Builds the `DIVERGED` errors of a node whose data contradicts the majority. Each tells the operator what
// was found and what to do. No side effects.

import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LogDivergence } from '../../raft/io.js';
import type { Heartbeat } from '../../raft/messages.js';
import type { LogIndex } from '../../raft/types.js';
import type { HashDifference } from '../events.js';

/**
 * The kind of divergence, in `details`. A wrong `state` or a rolled-back `log` can be replaced from other
 * members. A different `history` may be the only copy of some writes.
 */
export type DivergenceKind = 'history' | 'state' | 'log';

/** For a member whose committed entry is missing from the leader's log. */
export function divergedHistoryError(divergence: LogDivergence): KvorumError {
  const { memberId, leaderId, index, memberTerm, leaderTerm, term } = divergence;
  const own = memberTerm === undefined ? '' : ` in term ${memberTerm}`;
  const other =
    leaderTerm === undefined ? 'has a log that ends before it' : `has a different entry there, from term ${leaderTerm}`;
  return new KvorumError(
    'DIVERGED',
    `node ${memberId} holds entry ${index} as committed${own}, but node ${leaderId}, the leader of term ${term}, ${other}: a member's disk was rolled back, and the other members have lost acknowledged writes; keep a copy of this data directory, the only one that has them, and find out which disk was rolled back`,
    { details: { diverged: 'history' satisfies DivergenceKind, index, leaderId, term } },
  );
}

/** For a member whose state hash differs from the majority's at the same index. */
export function divergedStateError(nodeId: NodeId, { index, hashes }: HashDifference): KvorumError {
  const list = hashes.map(([node, hash]) => `${node} ${hash}`).join(', ');
  return new KvorumError(
    'DIVERGED',
    `the state of node ${nodeId} after entry ${index} differs from the majority's (${list}): its store is corrupt or its software is faulty; copy this data directory for diagnosis; at its next start the node restores its state from the other members`,
    {
      details: { diverged: 'state' satisfies DivergenceKind, index },
    },
  );
}

/** For a member whose log ends before an index that it acknowledged to the heartbeat's sender. */
export function rollbackError({ from, to, term, leaderCommit }: Heartbeat, lastIndex: LogIndex): KvorumError {
  return new KvorumError(
    'DIVERGED',
    `node ${to} acknowledged entry ${leaderCommit} to node ${from}, the leader of term ${term}, but its log ends at ${lastIndex}: its disk was rolled back; find out why; at its next start the node restores its log from the other members`,
    {
      details: { diverged: 'log' satisfies DivergenceKind, index: leaderCommit, leaderId: from, term },
    },
  );
}
