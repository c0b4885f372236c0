// Samples the last log index every second to estimate follower lag in seconds. Used only for metrics.

import type { LogIndex } from '../../raft/types.js';
import type { Millis } from '../../base/env.js';

/** Ten minutes of samples. A greater lag is reported as ten minutes. */
const samplesMax = 600;
export const sampleIntervalMs: Millis = 1_000;

export class FollowerLag {
  /** In ascending order of both time and index. */
  private readonly samples: { readonly atMs: Millis; readonly lastIndex: LogIndex }[] = [];

  /** Called once per second. */
  sample(atMs: Millis, lastIndex: LogIndex): void {
    // The log may have been truncated, and removed entries do not count as lag.
    while ((this.samples.at(-1)?.lastIndex ?? 0) > lastIndex) this.samples.pop();
    this.samples.push({ atMs, lastIndex });
    if (this.samples.length > samplesMax) this.samples.shift();
  }

  /** The age of the oldest entry above `index`, accurate to about a second. */
  lagMsForIndex(index: LogIndex, nowMs: Millis): Millis {
    const first = this.samples.find(({ lastIndex }) => lastIndex > index);
    return first === undefined ? 0 : nowMs - first.atMs;
  }
}
