// Snapshot statistics for the metrics, and a periodic log event while a member recovers from corruption. For
// display only: no decision may depend on them.

import type { EventReporter, Timers } from '../../base/env.js';
import type { ProgressEstimate } from '../../base/progress-meter.js';
import type { NodeEventByKind, NodeEvent } from '../events.js';
import type { Raft } from '../../raft/raft.js';

/** Reasons for removing a staging store that has not failed. */
export const removalReasons: Readonly<Record<NodeEventByKind<'stagingRemoved'>['why'], string>> = {
  idle: 'no data arrived for it',
  unneeded: 'it is no longer needed',
};

/** Totals since the process started. */
export interface SnapshotStats {
  /** Bytes of keys and values sent in all snapshots, finished or not, and bytes received and made durable. */
  readonly bytesSent: number;
  readonly bytesReceived: number;
  /** Of the snapshot that is arriving. */
  readonly progress?: ProgressEstimate | undefined;
}

type CatchUpState = Pick<Raft, 'isCatchingUp' | 'leaderId' | 'appliedIndex' | 'lastIndex'>;

const catchUpReportIntervalMs = 10_000;

type SentStats = Pick<SnapshotStats, 'bytesSent'>;

/** The running replica, plus the totals of earlier replicas in this process. */
export interface SnapshotStatsSource {
  readonly earlierSnapshotStats: SentStats;
  readonly replica: { readonly sender: { readonly bytesSent: number } };
  readonly installer: { readonly receiver: { readonly bytesWritten: number } & Pick<SnapshotStats, 'progress'> };
}

/** The bytes sent by this process, including the running replica. Zero before the first replica. */
export function totalSentStats(source: Omit<SnapshotStatsSource, 'installer'> | undefined): SentStats {
  if (source === undefined) return { bytesSent: 0 };
  const { earlierSnapshotStats, replica } = source;
  return { bytesSent: earlierSnapshotStats.bytesSent + replica.sender.bytesSent };
}

export function collectSnapshotStats(source: SnapshotStatsSource | undefined): SnapshotStats {
  return {
    ...totalSentStats(source),
    bytesReceived: source?.installer.receiver.bytesWritten ?? 0,
    progress: source?.installer.receiver.progress,
  };
}

/**
 * Logs the progress of a member that recovers from disk corruption, every ten seconds until it votes again.
 */
export function reportCatchingUp(
  env: { readonly timers: Timers; readonly report: EventReporter<NodeEvent> },
  replica: { readonly raft: CatchUpState; readonly isHalted: boolean },
): void {
  if (!replica.raft.isCatchingUp) return;
  env.timers.set(catchUpReportIntervalMs, () => {
    const { raft, isHalted } = replica;
    if (isHalted || !raft.isCatchingUp) return;
    const { leaderId, appliedIndex, lastIndex } = raft;
    env.report({ kind: 'catchingUp', leaderId, appliedIndex, lastIndex });
    reportCatchingUp(env, replica);
  });
}
