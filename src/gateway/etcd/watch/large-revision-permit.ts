// An etcd watch response holds whole revisions, so a watch must collect a large revision in memory before it
// can send it. To bound that memory, only the watch that holds the node's one permit may do so. Other watches
// that need the permit get no more events until it is released.

import type { WatchTransport } from '../../backend.js';

export interface RevisionEventCollector {
  readonly transport: WatchTransport;
  /** Called when the permit has become free. */
  returnCredit(): void;
}

export class LargeRevisionPermit {
  private holder: RevisionEventCollector | undefined;
  private readonly waiters = new Set<RevisionEventCollector>();

  isHeldBy(collector: RevisionEventCollector): boolean {
    return this.holder === collector;
  }

  isHeldOnTransport(transport: WatchTransport): boolean {
    return this.holder?.transport === transport;
  }

  /** Takes the permit, or else joins the wait queue and returns false. */
  acquire(collector: RevisionEventCollector): boolean {
    this.holder ??= collector;
    if (this.holder !== collector) this.waiters.add(collector);
    return this.holder === collector;
  }

  /** Gives up the permit or the position in the queue. */
  release(collector: RevisionEventCollector): void {
    this.waiters.delete(collector);
    if (this.holder !== collector) return;
    this.holder = undefined;
    for (const next of this.waiters) {
      this.waiters.delete(next);
      next.returnCredit();
      if (this.isHeldBy(next)) return;
    }
  }
}
