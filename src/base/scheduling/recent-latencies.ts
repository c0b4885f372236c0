// Remembers the latencies of the last few writes that were not in flight together. One pause delays only one of them,
// so a delay that appears twice is a property of the disk or the network.

import type { Millis } from '../env.js';

const samplesMax = 12;
/** The rate of a busy CPU varies severalfold, so only a difference beyond this factor counts as a stall. */
const rateTolerance = 8;

export class RecentLatencies {
  /** The second longest latency, or `undefined` while there are fewer than two. */
  recurringMs: Millis | undefined;
  /** The second longest stall. */
  recurringStallMs: Millis = 0;
  /** When the write of the newest sample completed. */
  lastSampleAtMs: Millis = -Infinity;
  // Parallel ring buffers. A client that sends one write at a time adds a sample for each, so none is an object.
  private readonly latenciesMs: Millis[] = [];
  /** The cost that was in flight. */
  private readonly costs: number[] = [];
  /** The part of the latency that a smaller window would not have saved. */
  private readonly stallsMs: Millis[] = [];
  private nextIndex = 0;

  /** Returns false, and ignores the write, if it was in flight together with the previous sample. */
  add(sentAtMs: Millis, cost: number, nowMs: Millis): boolean {
    if (sentAtMs < this.lastSampleAtMs) return false;
    this.lastSampleAtMs = nowMs;
    const { latenciesMs, costs, stallsMs, nextIndex } = this;
    const latencyMs = nowMs - sentAtMs;
    // Only a later write can show that a delay was a stall. An earlier one may have had a faster link.
    for (let i = 0; i < costs.length; i++) {
      const explainedMs = (rateTolerance * latencyMs * (costs[i] as number)) / cost;
      stallsMs[i] = Math.max(stallsMs[i] as Millis, (latenciesMs[i] as Millis) - explainedMs);
    }
    latenciesMs[nextIndex] = latencyMs;
    costs[nextIndex] = cost;
    stallsMs[nextIndex] = 0;
    this.nextIndex = (nextIndex + 1) % samplesMax;
    if (latenciesMs.length > 1) this.recurringMs = secondLongest(latenciesMs);
    this.recurringStallMs = secondLongest(stallsMs);
    return true;
  }
}

function secondLongest(timesMs: readonly Millis[]): Millis {
  let longestMs = 0;
  let secondMs = 0;
  for (const timeMs of timesMs) {
    secondMs = Math.max(secondMs, Math.min(longestMs, timeMs));
    longestMs = Math.max(longestMs, timeMs);
  }
  return secondMs;
}
