// A simulator check that running members agree on committed entries, although some members may lag. This is
// the guarantee that remains after a disk rollback loses committed entries: a member that still holds entries
// that the majority lost must detect the divergence, report it and stop serving.

import type { RaftView } from './node-view.js';
import type { Violations } from '../violations.js';

export interface NamedRaftView {
  readonly name: string;
  /** `undefined` if the node is down or not part of the cluster. */
  readonly raft: RaftView | undefined;
}

/** Call this after all members have been connected for a while. */
export function checkNoDivergence(members: readonly NamedRaftView[], violations: Violations): void {
  for (const [i, { name, raft }] of members.entries()) {
    for (const other of members.slice(i + 1)) {
      if (raft === undefined || other.raft === undefined) continue;
      const index = Math.min(raft.commitIndex, other.raft.commitIndex);
      const [here, there] = [raft.termAt(index), other.raft.termAt(index)];
      // Compacted entries cannot be compared.
      if (here === undefined || there === undefined || here === there) continue;
      violations.add(
        'twoHistories',
        name,
        `has committed entry ${index} with term ${here}, but ${other.name} committed it with term ${there}, and neither node has stopped`,
      );
    }
  }
}
