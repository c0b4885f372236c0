// The client's FIFO queues of requests that are not yet on a connection, one queue per resource they wait
// for. A request is in at most one queue, and `requestsMax` bounds the total.

import { AscendingMap } from '../../base/ascending-map.js';
import { assertNever } from '../../base/assert.js';
import type { PendingRequest } from './pending-request.js';

/** A FIFO queue that also supports removing a cancelled request from the middle. */
export class RequestQueue extends AscendingMap<PendingRequest> {
  private lastPosition = 0;

  add(request: PendingRequest): void {
    request.queuePosition = ++this.lastPosition;
    this.set(request.queuePosition, request);
  }

  /** Ignores a request that is not in this queue. */
  remove(request: PendingRequest): void {
    if (this.get(request.queuePosition) === request) this.delete(request.queuePosition);
  }
}

export function isUrgent({ request }: PendingRequest): boolean {
  return request.kind === 'write' && request.isUrgent === true;
}

export class RequestQueues {
  /** Writes to retry, which already have their stamp (session and sequence number). */
  readonly writeRetries = new RequestQueue();
  /** Writes that need a stamp. */
  private readonly writes = new RequestQueue();
  private readonly urgentWrites = new RequestQueue();
  readonly leaderReads = new RequestQueue();
  readonly reads = new RequestQueue();
  readonly statusRequests = new RequestQueue();
  /** Requests that are backing off. */
  readonly delayedRequests = new Set<PendingRequest>();

  /** Whether nothing is ready to send. Requests that are backing off do not count. */
  get isEmpty(): boolean {
    const writeCount = this.writeRetries.size + this.writes.size + this.urgentWrites.size;
    return writeCount + this.leaderReads.size + this.reads.size + this.statusRequests.size === 0;
  }

  /** The write that gets the next stamp. */
  get nextWrite(): PendingRequest | undefined {
    return this.urgentWrites.first ?? this.writes.first;
  }

  /** The queue in which a write waits for its stamp. */
  queueForUnsequencedWrite(request: PendingRequest): RequestQueue {
    return isUrgent(request) ? this.urgentWrites : this.writes;
  }

  add(request: PendingRequest): void {
    this.queueFor(request).add(request);
  }

  remove(request: PendingRequest): void {
    switch (request.state) {
      case 'queued':
        this.queueFor(request).remove(request);
        return;
      case 'delayed':
        this.delayedRequests.delete(request);
        return;
      case 'sent':
      case 'done':
        return;
      default:
        assertNever(request);
    }
  }

  private queueFor(request: PendingRequest): RequestQueue {
    switch (request.category) {
      case 'write':
        return request.session === undefined ? this.queueForUnsequencedWrite(request) : this.writeRetries;
      case 'read':
        return request.needsLeader ? this.leaderReads : this.reads;
      case 'status':
        return this.statusRequests;
      default:
        return assertNever(request.category);
    }
  }
}
