// The client's queues of requests that are not yet on a connection, one queue per resource they wait
// for. A request is in at most one queue, and `requestsMax` bounds the total.

import { AscendingMap } from '../../base/ascending-map.js';
import { assertNever } from '../../base/assert.js';
import { senderWindow, WriteScheduler } from '../../base/scheduling/write-scheduler.js';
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

export class RequestQueues {
  /** Writes to retry, which already have their stamp (session and sequence number). */
  readonly writeRetries = new RequestQueue();
  /** The same for grants and renewals. */
  readonly leaseRetries = new RequestQueue();
  /**
   * Queues the writes that need a stamp. A write counts as in flight for as long as it has one, also while it backs
   * off, so retries take the place of new writes instead of adding to them.
   */
  readonly writes = new WriteScheduler<PendingRequest>(senderWindow);
  readonly leaderReads = new RequestQueue();
  readonly reads = new RequestQueue();
  readonly statusRequests = new RequestQueue();
  /** Requests that are backing off. */
  readonly delayedRequests = new Set<PendingRequest>();

  /** Whether nothing is ready to send. Requests that are backing off do not count. */
  get isEmpty(): boolean {
    if (this.writes.hasQueuedWrites || this.writeRetries.size + this.leaseRetries.size > 0) return false;
    return this.leaderReads.size + this.reads.size + this.statusRequests.size === 0;
  }

  add(request: PendingRequest): void {
    if (!request.isWrite || request.session !== undefined) return this.queueFor(request).add(request);
    // A write that has lost its stamp is still in the window.
    this.writes.remove(request.scheduled);
    this.writes.add(request.scheduled, request.submittedAtMs);
  }

  /** Removes a request that is about to complete. */
  remove(request: PendingRequest): void {
    this.writes.remove(request.scheduled);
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
        return request.scheduled.isLease ? this.leaseRetries : this.writeRetries;
      case 'read':
        return request.needsLeader ? this.leaderReads : this.reads;
      case 'status':
        return this.statusRequests;
      default:
        return assertNever(request.category);
    }
  }
}
