// The last step of recovery from disk corruption. The member neither votes nor campaigns until its log again
// holds everything that it may have acknowledged.
//
// To find that point, the member requests a ReadIndex after restarting, from a leader that it did not help
// elect. Every entry that the member acknowledged is then either at or below that index, or safe to lose. The
// member votes again once the index is both applied and durable locally, never earlier.

import type { ConfirmedRead } from '../../raft/io.js';
import type { Raft } from '../../raft/raft.js';
import type { LogIndex } from '../../raft/types.js';
import { firstRepairRequestId } from '../../wire/peers/read-index-ids.js';
import type { ReplicaContext } from './context.js';

export interface RepairCatchUpContext {
  readonly raft: Pick<Raft, 'appliedIndex' | 'durableIndex' | 'leaderId'>;
  readonly loop: Pick<ReplicaContext['loop'], 'step'>;
}

export class RepairCatchUp {
  private readonly context: RepairCatchUpContext;
  private readonly onCaughtUp: () => void;
  private lastRequestId: number;
  /** The id of the outstanding ReadIndex request. */
  private pendingRequestId: number | undefined;
  private readIndex: LogIndex | undefined;
  private isCaughtUp = false;

  /**
   * `firstRequestId` is random, so that responses meant for an earlier process are ignored. `onCaughtUp` must
   * durably record that the log is complete before it returns.
   */
  constructor(context: RepairCatchUpContext, firstRequestId: number, onCaughtUp: () => void) {
    this.context = context;
    this.onCaughtUp = onCaughtUp;
    this.lastRequestId = firstRepairRequestId + firstRequestId;
  }

  /** Sends or retries the ReadIndex request, or finishes recovery. Call it periodically. */
  tick(): void {
    if (this.isCaughtUp) return;
    const { raft, loop } = this.context;
    if (this.readIndex !== undefined) {
      if (raft.appliedIndex < this.readIndex || raft.durableIndex < this.readIndex) return;
      this.isCaughtUp = true;
      this.onCaughtUp();
      loop.step({ kind: 'caughtUp' });
    } else if (this.pendingRequestId === undefined && raft.leaderId !== undefined) {
      this.pendingRequestId = ++this.lastRequestId;
      loop.step({ kind: 'readIndex', requestId: this.pendingRequestId });
    }
  }

  confirmReads(reads: readonly ConfirmedRead[]): void {
    const own = reads.find(({ requestId }) => requestId === this.pendingRequestId);
    if (own === undefined) return;
    this.pendingRequestId = undefined;
    this.readIndex = own.readIndex;
  }

  failReads(requestIds: readonly number[]): void {
    if (this.pendingRequestId !== undefined && requestIds.includes(this.pendingRequestId))
      this.pendingRequestId = undefined;
  }
}
