// Helpers for single-follower tests: messages to n1 from n2, the leader of term 5, and a member's latest
// output.

import type { AppendEntries, Message } from '../../src/raft/messages.js';
import type { LogEntry, Term } from '../../src/raft/types.js';
import type { VirtualCluster } from './virtual-cluster.js';

/** One entry of each term. */
export function entriesFrom(firstIndex: number, terms: readonly Term[]): LogEntry[] {
  return terms.map((term, position) => {
    const index = firstIndex + position;
    return { index, term, kind: 'command', payload: Buffer.from(`${index}/${term}`) };
  });
}

/** AppendEntries as an input: after `prev` (index, term) one entry of each term. */
export function append(prev: [number, number], terms: Term[], part: Partial<AppendEntries> = {}) {
  const [prevLogIndex, prevLogTerm] = prev;
  const entries = entriesFrom(prevLogIndex + 1, terms);
  const message: AppendEntries = {
    kind: 'appendEntries',
    from: 'n2',
    to: 'n1',
    term: 5,
    prevLogIndex,
    prevLogTerm,
    entries,
    leaderCommit: 0,
    ...part,
  };
  return { kind: 'message', message } as const;
}

/** The messages of a member's last step, whether sent immediately or after a WAL write. */
export function lastSent(cluster: VirtualCluster, nodeId: string): Message[] {
  const output = cluster.member(nodeId).lastOutput;
  return [...(output?.messages ?? []), ...(output?.messagesAfterPersist ?? [])];
}
