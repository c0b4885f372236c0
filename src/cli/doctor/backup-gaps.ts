// Checks whether the scheduled backups can restore every moment. A gap may be acceptable, so the warnings are advisory.

import { formatDuration } from '../../base/units.js';
import type { NodeObservation } from './observation.js';
import { warningProblem, type Problem } from './results.js';

export function findBackupGapProblems(nodes: readonly NodeObservation[]): Problem[] {
  const scheduled = nodes.filter(({ metrics }) => (metrics?.value('kvorum_backup_interval_seconds') ?? 0) > 0);
  const intervalMs = smallestDurationMs(scheduled, 'kvorum_backup_interval_seconds');
  // Any node may lead, and so compact history by its own setting.
  const keepMs = smallestDurationMs(nodes, 'kvorum_history_keep_seconds');
  // One node's backups cover the gaps of the others.
  const gapMs = smallestDurationMs(scheduled, 'kvorum_backup_gap_seconds');
  const problems: Problem[] = [];
  if (keepMs !== undefined && intervalMs !== undefined && keepMs <= intervalMs) {
    const message = `history is kept for ${formatDuration(keepMs)} and a backup is saved every ${formatDuration(intervalMs)}, so moments between two backups may not be restorable`;
    const advice = `Set history.keepMs in the cluster file to at least ${Math.ceil(1.25 * intervalMs)}, or save backups more often.`;
    problems.push(warningProblem(message, advice));
  }
  if (gapMs !== undefined && gapMs > 0) {
    const message = `the scheduled backups of each node have gaps of at least ${formatDuration(gapMs)} in total, which they cannot restore`;
    const advice =
      'Run kvorum backup inspect on the backup directory to list the gaps. A backup was late, or history was compacted early: by a client, because of its size, or for disk space.';
    problems.push(warningProblem(message, advice));
  }
  return problems.map((problem) => ({ ...problem, advisory: true }));
}

/** Returns `undefined` if no node has the metric. */
function smallestDurationMs(nodes: readonly NodeObservation[], name: string): number | undefined {
  const values = nodes.map(({ metrics }) => metrics?.value(name) ?? NaN).filter(Number.isFinite);
  return values.length === 0 ? undefined : Math.round(1_000 * Math.min(...values));
}
