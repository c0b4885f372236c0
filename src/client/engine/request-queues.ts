// Requests that are not on a connection, in the order in which they came, by what they wait for. A request is
// in at most one of them; all together are bounded by `requestsMax`.

import { AscendingMap } from '../../base/ascending-map.js';
import { assertNever } from '../../base/assert.js';
import type { PendingRequest } from './pending-request.js';

/** First in, first out; a request that is given up leaves from the middle. */
export class RequestQueue extends AscendingMap<PendingRequest> {
  private lastTicket = 0;

  add(request: PendingRequest): void {
    request.ticket = ++this.lastTicket;
    this.set(request.ticket, request);
  }

  /** One that is not here is fine. */
  remove(request: PendingRequest): void {
    if (this.get(request.ticket) === request) this.delete(request.ticket);
  }
}

export class RequestQueues {
  /** Writes that have their stamp already. */
  readonly resends = new RequestQueue();
  /** Writes that need a stamp. */
  readonly writes = new RequestQueue();
  readonly leaderReads = new RequestQueue();
  readonly reads = new RequestQueue();
  readonly statuses = new RequestQueue();
  /** Back off. */
  readonly delayed = new Set<PendingRequest>();

  /** Whether nothing waits to be sent; what backs off does not count. */
  get isEmpty(): boolean {
    return (
      this.resends.size + this.writes.size + this.leaderReads.size + this.reads.size + this.statuses.size ===
      0
    );
  }

  add(request: PendingRequest): void {
    this.queueOf(request).add(request);
  }

  remove(request: PendingRequest): void {
    switch (request.state) {
      case 'queued':
        this.queueOf(request).remove(request);
        return;
      case 'delayed':
        this.delayed.delete(request);
        return;
      case 'sent':
      case 'done':
        return;
      default:
        assertNever(request);
    }
  }

  private queueOf(request: PendingRequest): RequestQueue {
    switch (request.lane) {
      case 'write':
        return request.session === undefined ? this.writes : this.resends;
      case 'read':
        return request.needsLeader ? this.leaderReads : this.reads;
      case 'status':
        return this.statuses;
      default:
        return assertNever(request.lane);
    }
  }
}
