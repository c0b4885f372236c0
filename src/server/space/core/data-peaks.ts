// Remembers how far the live data has fallen from its peaks. A delete turns live data into history without making
// the store larger, so retention does not count that history (history-retention.ts). Each node tracks this in memory.

import { mebibyte } from '../../../base/settings.js';
import type { Revision } from '../../../kv/commands.js';

/** The state between two entries. */
export interface SizeSample {
  readonly revision: Revision;
  readonly supersededBytes: number;
  /** The size of the live data, relative to any fixed base. */
  readonly liveBytes: number;
}

export interface DataFall {
  /** The most that the live data has fallen from an earlier size, even if it has grown again since. */
  readonly deepestBytes: number;
  /** How far the live data is below its peak now. */
  readonly presentBytes: number;
}

/** The course of the live data over consecutive samples. */
interface Segment {
  readonly startSupersededBytes: number;
  endRevision: Revision;
  highestBytes: number;
  lowestBytes: number;
  deepestFallBytes: number;
}

/**
 * A segment ends once it has added this much history. That bounds their number by the size of the history, and is the
 * most that a fall before a period can count towards it.
 */
const segmentBytes = 8 * mebibyte;

export class DataPeaks {
  private segments: Segment[] = [];
  private open: Segment;
  private readonly first: SizeSample;
  private latest: SizeSample;

  constructor(first: SizeSample) {
    this.first = first;
    this.latest = first;
    this.open = beginSegment(first);
  }

  /** As of the latest sample, and so consistent with `fallSince` while an entry is partly applied. */
  get supersededBytes(): number {
    return this.latest.supersededBytes;
  }

  record(sample: SizeSample): void {
    const { open } = this;
    const { revision, supersededBytes, liveBytes } = sample;
    this.latest = sample;
    open.endRevision = revision;
    open.highestBytes = Math.max(open.highestBytes, liveBytes);
    open.lowestBytes = Math.min(open.lowestBytes, liveBytes);
    open.deepestFallBytes = Math.max(open.deepestFallBytes, open.highestBytes - liveBytes);
    if (supersededBytes - open.startSupersededBytes < segmentBytes) return;
    this.segments.push(open);
    this.open = beginSegment(sample);
  }

  /** Drops what is known of the history up to `revision`. */
  compact(revision: Revision): void {
    this.segments = this.segments.filter(({ endRevision }) => endRevision > revision);
  }

  /**
   * The fall of the live data since `start`. The peaks before the first sample are unknown, so all history from that
   * time counts as deleted: a restart must not erase what an undo needs.
   */
  fallSince(start: Omit<SizeSample, 'liveBytes'>): DataFall {
    const { first, latest } = this;
    const isBeforeFirst = start.revision < first.revision;
    let peakBytes = isBeforeFirst ? first.liveBytes + first.supersededBytes - start.supersededBytes : -Infinity;
    let deepestBytes = 0;
    for (const { endRevision, highestBytes, lowestBytes, deepestFallBytes } of [...this.segments, this.open]) {
      if (endRevision <= start.revision) continue;
      deepestBytes = Math.max(deepestBytes, deepestFallBytes, peakBytes - lowestBytes);
      peakBytes = Math.max(peakBytes, highestBytes);
    }
    return { deepestBytes, presentBytes: Math.max(0, peakBytes - latest.liveBytes) };
  }
}

function beginSegment({ revision: endRevision, supersededBytes, liveBytes }: SizeSample): Segment {
  const extremes = { highestBytes: liveBytes, lowestBytes: liveBytes, deepestFallBytes: 0 };
  return { startSupersededBytes: supersededBytes, endRevision, ...extremes };
}
