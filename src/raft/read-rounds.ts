// Queues ReadIndex requests on a leader. A request first waits to join a heartbeat round, and then for a
// quorum to acknowledge that round. It never joins a round already sent, whose acknowledgements could predate
// both the read and the leader's deposition. One round serves all requests that joined it. Source:
// dissertation §6.4.

import type { LogIndex, NodeId } from './types.js';

export interface ReadRequest {
  /** The node that serves the read: the leader itself or a follower. */
  readonly from: NodeId;
  readonly requestId: number;
}

interface ReadBatch {
  readonly heartbeatRound: number;
  readonly readIndex: LogIndex;
  requests: ReadRequest[];
}

export class ReadRounds {
  private nextRoundReads: ReadRequest[] = [];
  /**
   * Ascending by round and readIndex. Holds at most one batch per round since the last quorum contact, plus
   * one.
   */
  private batches: ReadBatch[] = [];
  private waitingCount = 0;

  /** The number of waiting requests. */
  get count(): number {
    return this.waitingCount;
  }

  get hasNextRoundReads(): boolean {
    return this.nextRoundReads.length > 0;
  }

  /** Whether any reads wait for a round in flight. */
  get isRoundOpen(): boolean {
    return this.batches.length > 0;
  }

  add(request: ReadRequest): void {
    this.nextRoundReads.push(request);
    this.waitingCount++;
  }

  /**
   * Assigns the queued requests to the round about to be sent. They get `readIndex` once it is acknowledged.
   */
  assignQueuedToRound(heartbeatRound: number, readIndex: LogIndex): void {
    if (this.nextRoundReads.length === 0) return;
    this.batches.push({ heartbeatRound, readIndex, requests: this.nextRoundReads });
    this.nextRoundReads = [];
  }

  /**
   * Removes each request whose round is confirmed for its node, and calls `respond` for it. `confirmedFor`
   * counts the request itself as that node's acknowledgement.
   */
  releaseConfirmed(
    confirmedFor: (from: NodeId) => number,
    respond: (request: ReadRequest, readIndex: LogIndex) => void,
  ): void {
    if (this.batches.length === 0) return;
    const confirmed = new Map<NodeId, number>();
    for (const batch of this.batches) {
      batch.requests = batch.requests.filter((request) => {
        let round = confirmed.get(request.from);
        if (round === undefined) {
          round = confirmedFor(request.from);
          confirmed.set(request.from, round);
        }
        if (round < batch.heartbeatRound) return true;
        this.waitingCount--;
        respond(request, batch.readIndex);
        return false;
      });
    }
    this.batches = this.batches.filter((batch) => batch.requests.length > 0);
  }

  /** The ids of the waiting requests from `from`. */
  requestIdsFrom(from: NodeId): number[] {
    const requests = [...this.batches.flatMap((batch) => batch.requests), ...this.nextRoundReads];
    return requests.filter((request) => request.from === from).map((request) => request.requestId);
  }
}
