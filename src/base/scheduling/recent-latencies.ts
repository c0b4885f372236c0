// Remembers the latencies of the last few writes that were not in flight together. One pause delays only one of them,
// so a delay that appears twice is a property of the disk or the network.

import type { Millis } from '../env.js';

const samplesMax = 12;
/** The rate of a busy CPU varies severalfold, so only a difference beyond this factor counts as a stall. */
const rateTolerance = 8;

interface LatencySample {
  readonly latencyMs: Millis;
  /** The cost that was in flight. */
  readonly cost: number;
  /** The part of the latency that a smaller window would not have saved. */
  stallMs: Millis;
}

export class RecentLatencies {
  /** The second longest latency, or `undefined` while there are fewer than two. */
  recurringMs: Millis | undefined;
  /** The second longest stall. */
  recurringStallMs: Millis = 0;
  /** When the write of the newest sample completed. */
  lastSampleAtMs: Millis = -Infinity;
  private readonly samples: LatencySample[] = [];

  /** Returns false, and ignores the write, if it was in flight together with the previous sample. */
  add(sentAtMs: Millis, cost: number, nowMs: Millis): boolean {
    if (sentAtMs < this.lastSampleAtMs) return false;
    this.lastSampleAtMs = nowMs;
    const { samples } = this;
    const latencyMs = nowMs - sentAtMs;
    // Only a later write can show that a delay was a stall. An earlier one may have had a faster link.
    for (const earlier of samples) {
      const explainedMs = (rateTolerance * latencyMs * earlier.cost) / cost;
      earlier.stallMs = Math.max(earlier.stallMs, earlier.latencyMs - explainedMs);
    }
    if (samples.push({ latencyMs, cost, stallMs: 0 }) > samplesMax) samples.shift();
    if (samples.length > 1) this.recurringMs = this.secondLongest((sample) => sample.latencyMs);
    this.recurringStallMs = this.secondLongest((sample) => sample.stallMs);
    return true;
  }

  private secondLongest(getMs: (sample: LatencySample) => Millis): Millis {
    let longestMs = 0;
    let secondMs = 0;
    for (const sample of this.samples) {
      secondMs = Math.max(secondMs, Math.min(longestMs, getMs(sample)));
      longestMs = Math.max(longestMs, getMs(sample));
    }
    return secondMs;
  }
}
