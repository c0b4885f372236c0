// Measures how long writes wait in one scheduler, and reports the busiest callers while an overload keeps that time
// high. Reports contain no keys and no values.

import type { EventReporter, Millis } from '../../base/env.js';
import { DurationHistogram } from '../../base/histogram.js';
import type { NodeEventByKind } from '../events.js';

type BacklogEvent = NodeEventByKind<'writeBacklog'>;

interface CallerTotals {
  readonly principal: string;
  readonly address: string;
  writes: number;
  cost: number;
}

/** An overload is reported once it has lasted this long, and then at this interval. */
const reportIntervalMs = 5_000;
/** Senders keep most of their backlog to themselves, so even a short mean wait shows a saturated cluster. */
const highWaitMs = 10;
const reportedCallersMax = 3;
const trackedCallersMax = 4_096;

export class WriteWaits {
  readonly durations = new DurationHistogram();
  private readonly queue: BacklogEvent['queue'];
  private readonly report: EventReporter<BacklogEvent>;
  /** The connections of one principal and address count together. */
  private readonly totalsByName = new Map<string, CallerTotals>();
  private totalsByConnection = new WeakMap<object, CallerTotals>();
  private intervalStartMs: Millis = 0;
  private lastRecordMs: Millis = 0;
  private writeCount = 0;
  private cost = 0;
  private waitMs: Millis = 0;

  constructor(queue: BacklogEvent['queue'], report: EventReporter<BacklogEvent>) {
    this.queue = queue;
    this.report = report;
  }

  /** Records a write that left the queue while there was no overload. */
  record(waitMs: Millis): void {
    this.durations.add(waitMs);
  }

  recordInOverload(
    waitMs: Millis,
    cost: number,
    principal: string,
    connection: { readonly address: string },
    nowMs: Millis,
  ): void {
    this.durations.add(waitMs);
    // What was recorded so long ago belongs to an earlier overload.
    if (nowMs - this.lastRecordMs > reportIntervalMs) this.reset();
    this.lastRecordMs = nowMs;
    if (this.writeCount++ === 0) this.intervalStartMs = nowMs;
    this.cost += cost;
    this.waitMs += waitMs;
    const totals = this.totalsOf(principal, connection);
    totals.writes++;
    totals.cost += cost;
    if (nowMs - this.intervalStartMs < reportIntervalMs) return;
    const meanWaitMs = Math.round(this.waitMs / this.writeCount);
    if (meanWaitMs >= highWaitMs)
      this.report({ kind: 'writeBacklog', queue: this.queue, meanWaitMs, callers: this.busiestCallers() });
    this.reset();
  }

  private totalsOf(principal: string, connection: { readonly address: string }): CallerTotals {
    const known = this.totalsByConnection.get(connection);
    if (known?.principal === principal) return known;
    const { address } = connection;
    const name = `${principal}\n${address}`;
    const totals = this.totalsByName.get(name) ?? { principal, address, writes: 0, cost: 0 };
    if (this.totalsByName.size < trackedCallersMax) this.totalsByName.set(name, totals);
    this.totalsByConnection.set(connection, totals);
    return totals;
  }

  private busiestCallers(): BacklogEvent['callers'] {
    return [...this.totalsByName.values()]
      .sort((a, b) => b.cost - a.cost)
      .slice(0, reportedCallersMax)
      .map(({ cost, ...caller }) => ({ ...caller, percent: Math.round((100 * cost) / this.cost) }));
  }

  private reset(): void {
    this.totalsByName.clear();
    this.totalsByConnection = new WeakMap();
    this.writeCount = this.cost = this.waitMs = 0;
  }
}
