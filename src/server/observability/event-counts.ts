// Counts events by kind since the process started, for metrics. The counts survive the replacement of a
// replica.

import type { NodeEvent, NodeEventKind } from '../events.js';

export class EventCounts {
  /** How many times this node has learned of a new leader, including the first. */
  leaderChangeCount = 0;
  private readonly countsByKind = new Map<NodeEventKind, number>();

  record(event: NodeEvent): void {
    const { kind } = event;
    this.countsByKind.set(kind, this.countFor(kind) + 1);
    if (kind === 'leaderChanged' && event.leaderId !== undefined) this.leaderChangeCount++;
  }

  countFor(kind: NodeEventKind): number {
    return this.countsByKind.get(kind) ?? 0;
  }
}
