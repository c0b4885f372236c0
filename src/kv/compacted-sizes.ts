// Estimates how many bytes of history were superseded through a compacted revision, which gives the size of the
// garbage that is not collected yet. The revision timestamps have these sizes, but a compaction drops them. The
// estimates are local to one process, and never affect the replicated state.

import { partitionPoint } from '../base/collections.js';
import type { Revision } from './commands.js';
import type { RevisionTimeTable } from './tables/revision-times.js';

/** The estimated size of all versions and tombstones that were superseded through a revision. */
export interface SupersededSize {
  readonly revision: Revision;
  readonly supersededBytes: number;
}

const samplesPerCompactionMax = 256;
const samplesMax = 4_096;
const emptyHistory: SupersededSize = { revision: 0, supersededBytes: 0 };

export class CompactedSizes {
  /** In ascending order. The garbage that an earlier process left is interpolated from the start of history. */
  private samples: SupersededSize[] = [emptyHistory];

  /** Records a compaction through `revision`. `times` must still have the timestamps that it drops. */
  record(
    revision: Revision,
    times: Pick<RevisionTimeTable, 'latestAtOrBefore' | 'firstSuperseding'>,
    newest: SupersededSize,
  ): void {
    if (revision <= this.last.revision) return;
    const before = times.latestAtOrBefore(Infinity, revision) ?? emptyHistory;
    const stepBytes = Math.max(1, (before.supersededBytes - this.last.supersededBytes) / samplesPerCompactionMax);
    let next = times.firstSuperseding(this.last.supersededBytes + stepBytes);
    while (next !== undefined && next.revision < revision) {
      this.add(next);
      next = times.firstSuperseding(next.supersededBytes + stepBytes);
    }
    const after = times.firstSuperseding(before.supersededBytes + 1) ?? newest;
    this.add({ revision, supersededBytes: interpolate(before, after, revision) });
    if (this.samples.length > samplesMax) this.thin();
  }

  /** The size through a revision that is compacted, and not before one that was passed to `forgetBefore`. */
  bytesThrough(revision: Revision): number {
    const after = partitionPoint(this.samples, (sample) => sample.revision <= revision);
    return interpolate(this.samples[after - 1] ?? emptyHistory, this.samples[after] ?? this.last, revision);
  }

  forgetBefore(revision: Revision): void {
    this.samples.splice(0, partitionPoint(this.samples, (sample) => sample.revision <= revision) - 1);
  }

  private get last(): SupersededSize {
    return this.samples.at(-1) ?? emptyHistory;
  }

  private add({ revision, supersededBytes }: SupersededSize): void {
    const { last } = this;
    if (revision > last.revision)
      this.samples.push({ revision, supersededBytes: Math.max(supersededBytes, last.supersededBytes) });
  }

  private thin(): void {
    const { last } = this;
    this.samples = this.samples.filter((sample, at) => at % 2 === 0 || sample === last);
  }
}

function interpolate(before: SupersededSize, after: SupersededSize, revision: Revision): number {
  if (after.revision <= before.revision) return before.supersededBytes;
  const share = Math.min(1, (revision - before.revision) / (after.revision - before.revision));
  return Math.round(before.supersededBytes + share * (after.supersededBytes - before.supersededBytes));
}
