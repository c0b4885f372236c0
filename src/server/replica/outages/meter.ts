// Measures outages on this node's own clocks. An outage is real time that has passed between two entries beyond the
// cluster time between them. A measurement never compares the clocks of two nodes, so a constant offset does not matter.

import type { Clock, Millis } from '../../../base/env.js';
import type { LogIndex } from '../../../raft/types.js';

/** Shorter outages are ignored, because an entry can also be that late on a healthy network. */
export const outageMsMin = 1_000;

/** States that this node held its log through `index` at some moment. */
interface Arrival {
  readonly index: LogIndex;
  /** The newest timestamp in that part of the log. */
  readonly clusterTimeMs: Millis;
  readonly wallMs: Millis;
  /** The monotonic time, or `undefined` if an earlier process received the entry. */
  readonly nowMs: Millis | undefined;
}

export interface MeasuredOutage {
  /** The last entry before the outage. */
  readonly index: LogIndex;
  readonly clusterTimeMs: Millis;
  /** The time since that entry arrived. */
  readonly ageMs: Millis;
  /** No later entry that this node has seen has a timestamp at or below this one. */
  readonly throughMs: Millis;
}

export class OutageMeter {
  private readonly clock: Clock;
  private newest: Arrival | undefined;
  private beforeOutage: Arrival | undefined;
  /** The lowest timestamp of the entries after `beforeOutage`. It can equal that entry's own. */
  private resumedAtMs: Millis = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The outage that has ended and was not discarded yet. To a node that is catching up, its own absence looks like one. */
  get outage(): MeasuredOutage | undefined {
    if (this.beforeOutage === undefined) return undefined;
    const { index, clusterTimeMs } = this.beforeOutage;
    const ageMs = measureAgeMs(this.beforeOutage, this.clock.wallMs(), this.clock.nowMs());
    return { index, clusterTimeMs, ageMs, throughMs: Math.min(clusterTimeMs, this.resumedAtMs - 1) };
  }

  /** Whether the next entry may end an outage. */
  get isIdle(): boolean {
    return (
      this.newest !== undefined &&
      (this.newest.nowMs === undefined || this.clock.wallMs() - this.newest.wallMs >= outageMsMin)
    );
  }

  /** Starts from the recovered log, whose entries had all arrived by `wallMs`, if that is known. */
  recover(lastIndex: LogIndex, clusterTimeMs: Millis, wallMs: Millis | undefined): void {
    this.beforeOutage = undefined;
    this.newest = wallMs === undefined ? undefined : { index: lastIndex, clusterTimeMs, wallMs, nowMs: undefined };
  }

  /** Called when the log is truncated from `index` on. `clusterTimeMs` is the newest timestamp that remains. */
  truncateFrom(index: LogIndex, clusterTimeMs: Millis): void {
    const shorten = (arrival: Arrival | undefined): Arrival | undefined =>
      arrival === undefined || arrival.index < index ? arrival : { ...arrival, index: index - 1, clusterTimeMs };
    this.newest = shorten(this.newest);
    this.beforeOutage = shorten(this.beforeOutage);
  }

  /** Called when an entry with a timestamp is appended. */
  recordAppended(index: LogIndex, clusterTimeMs: Millis): void {
    const arrival = { index, clusterTimeMs, wallMs: this.clock.wallMs(), nowMs: this.clock.nowMs() };
    const sinceEarlierMs = measureLostMs(this.beforeOutage, arrival);
    const sinceNewestMs = measureLostMs(this.newest, arrival);
    if (sinceEarlierMs < outageMsMin) this.beforeOutage = undefined;
    // Only one outage is kept: the longer one.
    if (sinceNewestMs >= outageMsMin && sinceNewestMs > sinceEarlierMs - sinceNewestMs) {
      this.beforeOutage = this.newest;
      this.resumedAtMs = clusterTimeMs;
    }
    this.resumedAtMs = Math.min(this.resumedAtMs, clusterTimeMs);
    this.newest = arrival;
  }

  discardOutage(): void {
    this.beforeOutage = undefined;
  }
}

function measureLostMs(earlier: Arrival | undefined, later: Arrival & { readonly nowMs: Millis }): Millis {
  if (earlier === undefined) return 0;
  return measureAgeMs(earlier, later.wallMs, later.nowMs) - (later.clusterTimeMs - earlier.clusterTimeMs);
}

/** Within one process both clocks must show the time, so that setting the wall clock is no outage. */
function measureAgeMs(arrival: Arrival, wallMs: Millis, nowMs: Millis): Millis {
  const monotonicMs = arrival.nowMs === undefined ? Infinity : nowMs - arrival.nowMs;
  return Math.max(0, Math.floor(Math.min(wallMs - arrival.wallMs, monotonicMs)));
}
