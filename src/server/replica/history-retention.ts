// Decides when to compact history. History is kept for a configured time, plus a minimum number of revisions
// of any age. If history makes up most of a large store it is compacted sooner, but never within the session
// TTL, during which a client may retry and need its response.

import type { Millis } from '../../base/env.js';
import { mebibyte } from '../../base/settings.js';
import { kvLimits, type Revision } from '../../kv/commands.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { NodeConfig } from '../config/node-config.js';

export type HistoryState = Pick<
  StateMachine,
  'revision' | 'compactedRevision' | 'supersededBytes' | 'latestRevisionTime'
>;

/** Compact only once this much extra history has accumulated, because each compaction is a log entry. */
const compactionStepMs: Millis = 60_000;
/**
 * History smaller than `largeHistoryBytes` is never compacted because of its size. A compaction triggered by size
 * must free at least `compactionStepBytes`.
 */
const largeHistoryBytes = 256 * mebibyte;
const compactionStepBytes = largeHistoryBytes / 4;

/**
 * The revision to compact to, or `undefined` if none is due. `storeBytes` is called only when history is
 * large.
 */
export function revisionToCompact(
  state: HistoryState,
  { keepMs, revisionsMin }: NodeConfig['history'],
  clusterTimeMs: Millis,
  storeBytes: () => number,
): Revision | undefined {
  const { revision, compactedRevision, supersededBytes } = state;
  const newestMax = revision - revisionsMin;
  const isOver =
    (state.latestRevisionTime(clusterTimeMs - keepMs - compactionStepMs, newestMax)?.revision ?? 0) > compactedRevision;
  const old = isOver ? state.latestRevisionTime(clusterTimeMs - keepMs, newestMax) : undefined;
  if (old !== undefined) return old.revision;
  const keptFrom = state.latestRevisionTime(clusterTimeMs, compactedRevision)?.supersededBytes ?? 0;
  const historyBytes = supersededBytes - keptFrom;
  if (historyBytes <= largeHistoryBytes || historyBytes <= storeBytes() / 2) return undefined;
  const recent = state.latestRevisionTime(clusterTimeMs - kvLimits.sessionTtlMs, revision);
  return recent !== undefined && recent.supersededBytes - keptFrom >= compactionStepBytes ? recent.revision : undefined;
}
