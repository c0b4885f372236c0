// Decides where to truncate the Raft log: to about half of its limits when it exceeds one of them, and as far as possible on a
// disk that is short of space. Only entries that are durable in the store are removed. Followers and snapshots can delay that,
// but only up to a bound, so a slow peer cannot make the leader reject writes.

import type { LogIndex } from '../../../raft/types.js';
import type { SpaceConfig, SpaceSample } from './io.js';

/** The log may grow to these multiples of its limits for live followers and for snapshot transfers. */
const retentionFactors = { follower: 2, snapshot: 4 } as const;
/** Above this share of its quota, the log is kept for no peer. */
const peerQuotaShare = 0.75;

/** The segments kept for reuse: those that one truncation by size frees, plus one in case it runs late. */
export function spareSegmentLimit({ snapshot, wal }: Pick<SpaceConfig, 'snapshot' | 'wal'>): number {
  return Math.ceil(snapshot.logBytesMax / 2 / wal.segmentBytes) + 1;
}

/** Such a log must not wait for the next heartbeat. */
export function isNearQuota(logBytes: number, { wal }: Pick<SpaceConfig, 'wal'>): boolean {
  return logBytes > peerQuotaShare * wal.quotaBytes;
}

/** Returns the new base of the log, or `undefined` to keep it. */
export function decideTruncation(
  { log, followers, nowMs }: Pick<SpaceSample, 'log' | 'followers' | 'nowMs'>,
  config: Pick<SpaceConfig, 'snapshot' | 'wal' | 'raft'>,
  space: 'ample' | 'scarce' | 'short' | 'low',
): LogIndex | undefined {
  const { logEntriesMax, logBytesMax } = config.snapshot;
  const { baseIndex, lastIndex, bytes } = log;
  const entries = lastIndex - baseIndex;
  const isShort = space === 'short' || space === 'low';
  const isTooLarge = bytes > logBytesMax;
  let index = entries > logEntriesMax ? lastIndex - Math.floor(logEntriesMax / 2) : baseIndex;
  if (isShort || isTooLarge)
    index = Math.max(index, log.sizes.truncatableIndex(isShort ? 0 : Math.floor(logBytesMax / 2)) ?? 0);
  index = Math.min(index, log.durableAppliedIndex, log.appliedIndex);
  const mustShrink = isNearQuota(bytes, config) || space === 'low' || (space !== 'ample' && isTooLarge);
  const excess = mustShrink ? Infinity : Math.max(entries / logEntriesMax, bytes / logBytesMax);
  const live = followers.filter(({ lastContactMs }) => lastContactMs >= nowMs - config.raft.electionTimeoutMsMax);
  if (!isShort && excess <= retentionFactors.follower)
    index = Math.min(index, ...live.map(({ matchIndex }) => matchIndex));
  if (excess <= retentionFactors.snapshot) index = Math.min(index, log.pinnedIndex ?? index);
  return index > baseIndex ? index : undefined;
}
