// Remembers how far the live data has fallen from its peaks. A delete turns live data into history without making
// the store larger, so retention does not count that history (history-retention.ts). Each node tracks this in memory.

import { mebibyte } from '../../base/settings.js';
import type { Revision } from '../../kv/commands.js';

/** The state between two entries. */
export interface SizeSample {
  readonly revision: Revision;
  readonly supersededBytes: number;
  /** The size of the live data, relative to any fixed base. */
  readonly liveBytes: number;
}

/** Closer peaks are merged, so there is at most one for each such step of the largest fall. */
const resolutionBytes = mebibyte;

export class DataPeaks {
  /** Ascending in revision and descending in size. `endRevision` is the revision by which the data had fallen. */
  private readonly peaks: { readonly liveBytes: number; endRevision: Revision }[] = [];
  private readonly first: SizeSample;
  private latest: SizeSample;

  constructor(first: SizeSample) {
    this.first = first;
    this.latest = first;
  }

  /** As of the latest sample, and so consistent with `fallSince` while an entry is partly applied. */
  get supersededBytes(): number {
    return this.latest.supersededBytes;
  }

  record(sample: SizeSample): void {
    const { peaks } = this;
    const { liveBytes } = this.latest;
    this.latest = sample;
    if (sample.liveBytes >= liveBytes) return;
    while ((peaks.at(-1)?.liveBytes ?? Infinity) <= liveBytes) peaks.pop();
    const last = peaks.at(-1);
    if (last !== undefined && last.liveBytes - liveBytes < resolutionBytes) last.endRevision = sample.revision;
    else peaks.push({ liveBytes, endRevision: sample.revision });
  }

  /**
   * How far the live data is below its peak since `start`. The peaks before the first sample are unknown, so all history
   * from that time counts as deleted: a restart must not erase what an undo needs.
   */
  fallSince(start: Omit<SizeSample, 'liveBytes'>): number {
    const { first, latest } = this;
    const knownBytes = this.peaks.find(({ endRevision }) => endRevision > start.revision)?.liveBytes ?? -Infinity;
    const assumedBytes =
      start.revision < first.revision ? first.liveBytes + first.supersededBytes - start.supersededBytes : -Infinity;
    return Math.max(knownBytes, assumedBytes, latest.liveBytes) - latest.liveBytes;
  }
}
