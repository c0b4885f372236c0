// Counts events by kind since the process started, for metrics. The counts survive the replacement of a
// replica.

import type { NodeEvent, NodeEventKind } from '../events.js';

export class EventCounts {
  /** How many times this node has learned of a new leader, including the first. */
  leaders = 0;
  private readonly counts = new Map<NodeEventKind, number>();

  count(event: NodeEvent): void {
    const { kind } = event;
    this.counts.set(kind, this.of(kind) + 1);
    if (kind === 'leaderChanged' && event.leaderId !== undefined) this.leaders++;
  }

  of(kind: NodeEventKind): number {
    return this.counts.get(kind) ?? 0;
  }
}
