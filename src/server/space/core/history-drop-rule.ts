// Decides how much history to drop for a voter that is short of disk space: nothing if that would not end the
// shortage, otherwise the oldest history that is enough, and never that of the last minute.

import type { Millis } from '../../../base/env.js';
import { kvLimits, type Revision } from '../../../kv/commands.js';
import { revisionTimeIntervalMs, type RevisionTime } from '../../../kv/tables/revision-times.js';
import type { HistoryView } from './io.js';

export interface SpaceNeed {
  /** Freeing less than this would not end the shortage. */
  readonly neededBytes: number;
  /** How much to free if possible. It includes a margin, so that the next write does not start another shortage. */
  readonly wantedBytes: number;
}

export type HistoryDropDecision =
  /** Compacting to `revision` frees about `freedBytes`. `throughMs` is the wall-clock time of that revision. */
  | { readonly kind: 'drop'; readonly revision: Revision; readonly freedBytes: number; readonly throughMs: Millis }
  /** The history would be enough, but what is left of it is less than a minute old. */
  | { readonly kind: 'tooRecent' }
  | { readonly kind: 'notTheCause' };

/**
 * A compaction keeps the changes of its own revision. What a timestamp counts as superseded is therefore freed by a
 * compaction to the revision after it, which was written at the time of the timestamp.
 */
export function decideHistoryDrop(
  history: HistoryView,
  { neededBytes, wantedBytes }: SpaceNeed,
  clusterTimeMs: Millis,
): HistoryDropDecision {
  const { compactedRevision } = history;
  const end = timeBeforeNewestRevision(history);
  if (end === undefined || end.revision < compactedRevision) return { kind: 'notTheCause' };
  const keptFromBytes = history.latestRevisionTime(Infinity, compactedRevision)?.supersededBytes ?? 0;
  if (end.supersededBytes - keptFromBytes < neededBytes) return { kind: 'notTheCause' };
  // A client may retry a write for this long, and the response to its retry can need history.
  const untilMs = clusterTimeMs - kvLimits.sessionTtlMs;
  const newest = end.clusterTimeMs <= untilMs ? end : history.latestRevisionTime(untilMs, end.revision);
  if (newest === undefined || newest.supersededBytes <= keptFromBytes) return { kind: 'tooRecent' };
  const enough = history.firstRevisionTimeSuperseding(keptFromBytes + wantedBytes);
  const chosen = enough !== undefined && enough.revision < newest.revision ? enough : newest;
  const freedBytes = chosen.supersededBytes - keptFromBytes;
  return { kind: 'drop', revision: chosen.revision + 1, freedBytes, throughMs: chosen.wallTimeMs };
}

/**
 * The end of the history that can be dropped. The writes after the last timestamp followed it within one interval,
 * and no timestamp marks their end while a full disk rejects further writes.
 */
function timeBeforeNewestRevision(history: HistoryView): RevisionTime | undefined {
  const last = history.latestRevisionTime(Infinity, history.revision);
  if (last === undefined) return undefined;
  return {
    revision: history.revision - 1,
    supersededBytes: Math.max(last.supersededBytes, history.supersededBeforeNewestBytes),
    clusterTimeMs: last.clusterTimeMs + revisionTimeIntervalMs,
    wallTimeMs: last.wallTimeMs + revisionTimeIntervalMs,
  };
}
