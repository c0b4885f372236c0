// Decides when to compact history. History is kept for a configured time, plus a minimum number of revisions
// of any age. If history makes up most of a large store it is compacted sooner, but never within the session
// TTL, during which a client may retry and need its response. The deepest fall of the live data in the period does
// not count towards that size, so one mistaken delete can be undone for the whole period, also in several steps.

import type { Millis } from '../../../base/env.js';
import { mebibyte } from '../../../base/settings.js';
import { kvLimits, type Revision } from '../../../kv/commands.js';
import type { NodeEvent, NodeEventByKind } from '../../events.js';
import { DataPeaks, type DataFall, type SizeSample } from './data-peaks.js';
import type { HistoryView, SpaceConfig, SpaceSample } from './io.js';

type RetentionSample = Pick<SpaceSample, 'history' | 'storeBytes'>;

/** Compact only once this much extra history has accumulated, because each compaction is a log entry. */
const compactionStepMs: Millis = 60_000;
/** Smaller history is never compacted because of its size, and such a compaction must free a quarter of this. */
const largeHistoryBytes = 256 * mebibyte;

const emptyHistory = { revision: 0, supersededBytes: 0 } as const;

export class HistoryRetention {
  private readonly config: SpaceConfig['history'];
  private readonly peaks: DataPeaks;
  private compactedRevision: Revision;
  /** The latest compaction by size that was proposed. It is reported once it has been applied. */
  private proposedDrop: NodeEventByKind<'historyTooLarge'> | undefined;

  constructor(config: SpaceConfig['history'], history: HistoryView) {
    this.config = config;
    this.peaks = new DataPeaks(sampleSizes(history));
    this.compactedRevision = history.compactedRevision;
  }

  /** Called on every node, because any may become the leader. Returns the event of a compaction within the period. */
  onEntryApplied(history: HistoryView, clusterTimeMs: Millis): NodeEvent | undefined {
    this.peaks.record(sampleSizes(history));
    const revision = history.compactedRevision;
    if (revision === this.compactedRevision) return undefined;
    this.compactedRevision = revision;
    this.peaks.compact(revision);
    if (this.proposedDrop?.revision === revision) return this.proposedDrop;
    const end = history.latestRevisionTime(Infinity, revision);
    const isEarly = end !== undefined && end.clusterTimeMs > clusterTimeMs - this.config.keepMs;
    return isEarly ? { kind: 'historyCompactedEarly', revision, throughMs: end.wallTimeMs } : undefined;
  }

  /** The revision that the leader should compact to now, or `undefined`. The caller must propose it. */
  takeRevisionToCompact(sample: RetentionSample, clusterTimeMs: Millis): Revision | undefined {
    const state = sample.history;
    const { keepMs, revisionsMin } = this.config;
    const { revision, compactedRevision } = state;
    const newestMax = revision - revisionsMin;
    const isOver =
      (state.latestRevisionTime(clusterTimeMs - keepMs - compactionStepMs, newestMax)?.revision ?? 0) >
      compactedRevision;
    const old = isOver ? state.latestRevisionTime(clusterTimeMs - keepMs, newestMax) : undefined;
    return old?.revision ?? this.takeRevisionBySize(sample, clusterTimeMs);
  }

  private takeRevisionBySize(sample: RetentionSample, clusterTimeMs: Millis): Revision | undefined {
    const state = sample.history;
    const { supersededBytes } = this.peaks;
    const keptFrom = state.latestRevisionTime(clusterTimeMs, state.compactedRevision) ?? emptyHistory;
    const historyBytes = supersededBytes - keptFrom.supersededBytes;
    if (historyBytes <= largeHistoryBytes) return undefined;
    const expired = state.latestRevisionTime(clusterTimeMs - this.config.keepMs, state.revision);
    const periodStart = expired ?? keptFrom;
    const fall = this.peaks.fallSince(periodStart);
    if (!this.isTooLarge(sample, historyBytes, fall)) return undefined;
    // A large delete that has just left the retention period must not take the younger history with it.
    const end = this.isTooLarge(sample, supersededBytes - periodStart.supersededBytes, fall)
      ? state.latestRevisionTime(clusterTimeMs - kvLimits.sessionTtlMs, state.revision)
      : expired;
    if (end === undefined || end.supersededBytes - keptFrom.supersededBytes < largeHistoryBytes / 4) return undefined;
    this.proposedDrop = { kind: 'historyTooLarge', revision: end.revision, throughMs: end.wallTimeMs, historyBytes };
    return end.revision;
  }

  private isTooLarge(sample: RetentionSample, historyBytes: number, { deepestBytes, presentBytes }: DataFall): boolean {
    const countedBytes = historyBytes - deepestBytes;
    if (countedBytes <= largeHistoryBytes) return false;
    const dbBytes = sample.storeBytes();
    // Data that has come back after the fall must not raise the limit too, or the store could reach four times the data's
    // peak instead of three. It may take less space on the disk than its size, so it lowers the limit only to that peak.
    const peakBytes = (sample.history.dataBytes ?? 0) + presentBytes;
    const limitBytes = Math.max((dbBytes - (deepestBytes - presentBytes)) / 2, Math.min(dbBytes / 2, peakBytes));
    return countedBytes > limitBytes;
  }
}

function sampleSizes({ revision, supersededBytes, sizeEstimate }: HistoryView): SizeSample {
  return { revision, supersededBytes, liveBytes: sizeEstimate.growthBytes };
}
