// Builds the `DIVERGED` errors of a node whose data contradicts the majority. Each tells the operator what
// was found and what to do. Pure.

import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Contradiction } from '../../raft/io.js';
import type { Heartbeat } from '../../raft/messages.js';
import type { LogIndex } from '../../raft/types.js';
import type { HashDifference } from './hash-comparison.js';

/**
 * The kind of divergence, in `details`. A wrong `state` or a rolled-back `log` can be replaced from other
 * members. A different `history` may be the only copy of some writes.
 */
export type Diverged = 'history' | 'state' | 'log';

/** For a member whose committed entry is missing from the leader's log. */
export function historyError(contradiction: Contradiction): KvorumError {
  const { memberId, leaderId, index, memberTerm, leaderTerm, term } = contradiction;
  const own = memberTerm === undefined ? '' : ` in term ${memberTerm}`;
  const other =
    leaderTerm === undefined
      ? 'has a log that ends before it'
      : `has another entry there, of term ${leaderTerm}`;
  const fact = `node ${memberId} holds entry ${index} as committed${own}`;
  const cause =
    'the disk of a member was set back to an earlier time, and acknowledged writes are lost to the others';
  return new KvorumError(
    'DIVERGED',
    `${fact}, but node ${leaderId}, which leads term ${term}, ${other}: ${cause}; ${historyAdvice}`,
    { details: { diverged: 'history' satisfies Diverged, index, leaderId, term } },
  );
}

const historyAdvice =
  'keep a copy of this data folder, the only one that has them, and find out which disk was set back';

/** For a member whose state hash differs from the majority's at the same index. */
export function stateError(nodeId: NodeId, { index, hashes }: HashDifference): KvorumError {
  const list = hashes.map(([node, hash]) => `${node} ${hash}`).join(', ');
  const fact = `the state of node ${nodeId} after entry ${index} is not that of a majority (${list})`;
  const advice =
    'its store is damaged, or its software: copy this data folder to find out why; ' +
    'at its next start the node takes its state from the other members';
  return new KvorumError('DIVERGED', `${fact}: ${advice}`, {
    details: { diverged: 'state' satisfies Diverged, index },
  });
}

/** For a member whose log ends before an index that it acknowledged to the heartbeat's sender. */
export function forgottenError(
  { from, to, term, leaderCommit }: Heartbeat,
  lastIndex: LogIndex,
): KvorumError {
  const fact = `node ${to} acknowledged entry ${leaderCommit} to node ${from}, which leads term ${term}`;
  const cause = `its log ends at ${lastIndex}: its disk was set back to an earlier time`;
  const advice = 'find out how; at its next start the node takes its log from the other members';
  return new KvorumError('DIVERGED', `${fact}, and ${cause}; ${advice}`, {
    details: { diverged: 'log' satisfies Diverged, index: leaderCommit, leaderId: from, term },
  });
}
