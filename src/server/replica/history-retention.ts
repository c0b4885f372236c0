// Decides when to compact history. History is kept for a configured time, plus a minimum number of revisions
// of any age. If history makes up most of a large store it is compacted sooner, but never within the session
// TTL, during which a client may retry and need its response. The deepest fall of the live data in the period does
// not count towards that size, so one mistaken delete can be undone for the whole period, also in several steps.

import type { Millis } from '../../base/env.js';
import { mebibyte } from '../../base/settings.js';
import { kvLimits, type Revision } from '../../kv/commands.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { NodeConfig } from '../config/node-config.js';
import type { NodeEventByKind, ServerEnv } from '../events.js';
import { DataPeaks, type DataFall, type SizeSample } from './data-peaks.js';

export interface HistoryRetentionContext {
  readonly env: Pick<ServerEnv, 'report'>;
  readonly config: Pick<NodeConfig, 'history'>;
  readonly stateMachine: Pick<
    StateMachine,
    'revision' | 'compactedRevision' | 'supersededBytes' | 'sizeEstimate' | 'dataBytes' | 'latestRevisionTime'
  >;
  /** Called only when history is large. */
  status(): { readonly dbBytes: number };
}

/** Compact only once this much extra history has accumulated, because each compaction is a log entry. */
const compactionStepMs: Millis = 60_000;
/**
 * History smaller than `largeHistoryBytes` is never compacted because of its size. A compaction triggered by size
 * must free at least `compactionStepBytes`.
 */
const largeHistoryBytes = 256 * mebibyte;
const compactionStepBytes = largeHistoryBytes / 4;

const emptyHistory = { revision: 0, supersededBytes: 0 } as const;

export class HistoryRetention {
  private readonly context: HistoryRetentionContext;
  private readonly peaks: DataPeaks;
  private compactedRevision: Revision;
  /** The latest compaction by size that was proposed. It is reported once it has been applied. */
  private proposedDrop: NodeEventByKind<'historyTooLarge'> | undefined;

  constructor(context: HistoryRetentionContext) {
    this.context = context;
    this.peaks = new DataPeaks(this.sample());
    this.compactedRevision = context.stateMachine.compactedRevision;
  }

  /** Called on every node, because any may become the leader. `clusterTimeMs` is the time of the entry. */
  onEntryApplied(clusterTimeMs: Millis): void {
    const { env, config, stateMachine } = this.context;
    this.peaks.record(this.sample());
    const revision = stateMachine.compactedRevision;
    if (revision === this.compactedRevision) return;
    this.compactedRevision = revision;
    this.peaks.compact(revision);
    const end = stateMachine.latestRevisionTime(Infinity, revision);
    if (this.proposedDrop?.revision === revision) env.report(this.proposedDrop);
    else if (end !== undefined && end.clusterTimeMs > clusterTimeMs - config.history.keepMs)
      env.report({ kind: 'historyCompactedEarly', revision, throughMs: end.wallTimeMs });
  }

  /** The revision that the leader should compact to now, or `undefined`. The caller must propose it. */
  takeRevisionToCompact(clusterTimeMs: Millis): Revision | undefined {
    const { stateMachine: state, config } = this.context;
    const { keepMs, revisionsMin } = config.history;
    const { revision, compactedRevision } = state;
    const newestMax = revision - revisionsMin;
    const isOver =
      (state.latestRevisionTime(clusterTimeMs - keepMs - compactionStepMs, newestMax)?.revision ?? 0) >
      compactedRevision;
    const old = isOver ? state.latestRevisionTime(clusterTimeMs - keepMs, newestMax) : undefined;
    return old?.revision ?? this.takeRevisionBySize(clusterTimeMs);
  }

  private takeRevisionBySize(clusterTimeMs: Millis): Revision | undefined {
    const { stateMachine: state, config } = this.context;
    const { supersededBytes } = this.peaks;
    const keptFrom = state.latestRevisionTime(clusterTimeMs, state.compactedRevision) ?? emptyHistory;
    const historyBytes = supersededBytes - keptFrom.supersededBytes;
    if (historyBytes <= largeHistoryBytes) return undefined;
    const expired = state.latestRevisionTime(clusterTimeMs - config.history.keepMs, state.revision);
    const periodStart = expired ?? keptFrom;
    const fall = this.peaks.fallSince(periodStart);
    if (!this.isTooLarge(historyBytes, fall)) return undefined;
    // A large delete that has just left the retention period must not take the younger history with it.
    const end = this.isTooLarge(supersededBytes - periodStart.supersededBytes, fall)
      ? state.latestRevisionTime(clusterTimeMs - kvLimits.sessionTtlMs, state.revision)
      : expired;
    if (end === undefined || end.supersededBytes - keptFrom.supersededBytes < compactionStepBytes) return undefined;
    this.proposedDrop = { kind: 'historyTooLarge', revision: end.revision, throughMs: end.wallTimeMs, historyBytes };
    return end.revision;
  }

  private isTooLarge(historyBytes: number, { deepestBytes, presentBytes }: DataFall): boolean {
    const countedBytes = historyBytes - deepestBytes;
    if (countedBytes <= largeHistoryBytes) return false;
    const { dbBytes } = this.context.status();
    // Data that has come back after the fall must not raise the limit too, or the store could reach four times the data's
    // peak instead of three. It may take less space on the disk than its size, so it lowers the limit only to that peak.
    const peakBytes = (this.context.stateMachine.dataBytes ?? 0) + presentBytes;
    const limitBytes = Math.max((dbBytes - (deepestBytes - presentBytes)) / 2, Math.min(dbBytes / 2, peakBytes));
    return countedBytes > limitBytes;
  }

  private sample(): SizeSample {
    const { revision, supersededBytes, sizeEstimate } = this.context.stateMachine;
    return { revision, supersededBytes, liveBytes: sizeEstimate.growthBytes };
  }
}
