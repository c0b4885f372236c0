// Checks that a read index covers every entry that any node had shown as committed when the read was
// requested. The heartbeat round and the commit in the leader's own term exist to guarantee this
// (dissertation §6.4). The check runs on Raft's output and uses no clock, so it does not depend on a client
// reading at the critical moment.

import type { NodeId } from '../../../base/env.js';
import type { Input, Output } from '../../../raft/io.js';
import type { LogIndex } from '../../../raft/types.js';
import type { Violations } from '../violations.js';

export class ReadIndexChecker {
  private readonly violations: Violations;
  private readonly committedIndex: () => LogIndex;
  /**
   * For each pending read, by node and request id, the global commit index when it was requested. Bounded by
   * the Raft setting that limits pending reads.
   */
  private readonly pendingReadsByNode = new Map<NodeId, Map<number, LogIndex>>();

  /** `committedIndex`: the last index that any node ever showed as committed. */
  constructor(violations: Violations, committedIndex: () => LogIndex) {
    this.violations = violations;
    this.committedIndex = committedIndex;
  }

  onReplicaStarted(nodeId: NodeId): void {
    this.pendingReadsByNode.set(nodeId, new Map());
  }

  onRaftStep(nodeId: NodeId, input: Input, output: Output): void {
    const pending = this.pendingReadsByNode.get(nodeId);
    if (pending === undefined) return;
    if (input.kind === 'readIndex') pending.set(input.requestId, this.committedIndex());
    for (const { requestId, readIndex } of output.confirmedReads) {
      const committed = pending.get(requestId);
      pending.delete(requestId);
      if (committed === undefined || readIndex >= committed) continue;
      const message = `a read got read index ${readIndex}, but entry ${committed} was committed before it was requested`;
      this.violations.add('readIndex', nodeId, message);
    }
    for (const requestId of output.failedReadIds) pending.delete(requestId);
  }
}
