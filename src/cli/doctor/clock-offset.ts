// Estimates a node's clock offset from the `Date` headers of its responses, which every release sends. One header
// is accurate to a second. A series of them shows when the second changes, which narrows the range.

/** The node's clock is ahead of this machine's by at least `minMs` and at most `maxMs`. */
export interface ClockOffset {
  readonly minMs: number;
  readonly maxMs: number;
}

/** One response, with this machine's wall clock before and after it. */
export interface DateSample {
  readonly sentAtMs: number;
  readonly dateHeaderMs: number;
  readonly receivedAtMs: number;
}

export function estimateClockOffset(samples: readonly DateSample[]): ClockOffset | undefined {
  const dated = samples.filter(({ dateHeaderMs }) => Number.isFinite(dateHeaderMs));
  if (dated.length === 0) return undefined;
  const minMs = Math.max(...dated.map(({ dateHeaderMs, receivedAtMs }) => dateHeaderMs - receivedAtMs));
  const upperBounds = dated.map(({ dateHeaderMs, sentAtMs }) => dateHeaderMs + 1_000 - sentAtMs);
  // Node.js caches the header until a timer fires, so a stalled node can send an old one. A header never
  // shows a future time, so the lower bound still holds. Upper bounds below it come from old headers and are
  // discarded.
  return { minMs, maxMs: Math.min(...upperBounds.filter((boundMs) => boundMs >= minMs)) };
}

/** The smallest distance between two clocks that their ranges allow. */
export function smallestSkewMs(one: ClockOffset, other: ClockOffset): number {
  return Math.max(0, one.minMs - other.maxMs, other.minMs - one.maxMs);
}

export function midpointMs({ minMs, maxMs }: ClockOffset): number {
  return (minMs + maxMs) / 2;
}
