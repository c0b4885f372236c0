// Compacts the Raft log to about half of its limits when it exceeds one of them. Only entries that are
// durable in the store are removed. Followers and snapshot transfers can delay compaction, but only up to a
// bound, and not while space is scarce, so a slow peer cannot make the leader reject writes.

import type { NodeEnv } from '../../base/env.js';
import type { NodeConfig } from '../config/node-config.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { Raft } from '../../raft/raft.js';
import type { LogIndex } from '../../raft/types.js';
import type { Wal } from '../../storage/wal/wal.js';

/** The subset of the replica context (replica/context.ts) that is used here. */
export interface LogRetentionContext {
  readonly env: { readonly clock: Pick<NodeEnv['clock'], 'nowMs'> };
  readonly config: {
    readonly snapshot: Pick<NodeConfig['snapshot'], 'logEntriesMax' | 'logBytesMax'>;
    readonly raft: Pick<NodeConfig['raft'], 'electionTimeoutMsMax'>;
    readonly wal: Pick<NodeConfig['wal'], 'quotaBytes'>;
  };
  readonly raft: Pick<Raft, 'baseIndex' | 'lastIndex' | 'appliedIndex' | 'progress'>;
  readonly wal: Pick<Wal, 'logBytes' | 'truncatableIndex'>;
  readonly stateMachine: Pick<StateMachine, 'durableAppliedIndex'>;
  readonly loop: { truncatePrefix(index: LogIndex): void };
}

/**
 * Snapshot transfers in progress need the entries after `pinnedIndex`, which is `undefined` if there are
 * none.
 */
export interface SnapshotPins {
  readonly pinnedIndex: LogIndex | undefined;
}

/** The log may grow to these multiples of its limits for live followers and for snapshot transfers. */
const followerRetentionFactor = 2;
const snapshotRetentionFactor = 4;
/** Above this share of its quota, the log is kept for no peer. */
const peerQuotaShare = 0.75;

/**
 * The number of segments kept for reuse: those that one compaction by size frees, plus one in case it runs
 * late. The log needs that many until the next compaction.
 */
export function spareSegmentLimit({ snapshot, wal }: Pick<NodeConfig, 'snapshot' | 'wal'>): number {
  return Math.ceil(snapshot.logBytesMax / 2 / wal.segmentBytes) + 1;
}

export class LogRetention {
  private readonly context: LogRetentionContext;
  private readonly pins: SnapshotPins;

  constructor(context: LogRetentionContext, pins: SnapshotPins) {
    this.context = context;
    this.pins = pins;
  }

  /** Whether `check` must not wait for the next heartbeat. */
  get isNearQuota(): boolean {
    const { wal, config } = this.context;
    return wal.logBytes > peerQuotaShare * config.wal.quotaBytes;
  }

  /**
   * Compacts the log if it is over its limits. Cheap enough to call whenever the log or the store advances.
   */
  check(isSpaceScarce = false): void {
    const { config, raft, wal, stateMachine, loop } = this.context;
    const { logEntriesMax, logBytesMax } = config.snapshot;
    const { baseIndex, lastIndex } = raft;
    const entries = lastIndex - baseIndex;
    const bytes = wal.logBytes;
    if (entries <= logEntriesMax && bytes <= logBytesMax) return;
    let index = baseIndex;
    if (entries > logEntriesMax) index = lastIndex - Math.floor(logEntriesMax / 2);
    if (bytes > logBytesMax) {
      index = Math.max(index, wal.truncatableIndex(Math.floor(logBytesMax / 2)) ?? baseIndex);
    }
    index = Math.min(index, stateMachine.durableAppliedIndex, raft.appliedIndex);
    const mustShrink = this.isNearQuota || (isSpaceScarce && bytes > logBytesMax);
    const excess = mustShrink ? Infinity : Math.max(entries / logEntriesMax, bytes / logBytesMax);
    if (excess <= followerRetentionFactor) index = Math.min(index, ...this.liveMatchIndexes());
    if (excess <= snapshotRetentionFactor) index = Math.min(index, this.pins.pinnedIndex ?? index);
    if (index > baseIndex) loop.truncatePrefix(index);
  }

  /**
   * The match index of each follower that responded within the election timeout. Empty unless this node is
   * the leader.
   */
  private liveMatchIndexes(): LogIndex[] {
    const { env, config, raft } = this.context;
    const contactSinceMs = env.clock.nowMs() - config.raft.electionTimeoutMsMax;
    const live = raft.progress().filter(({ lastContactMs }) => lastContactMs >= contactSinceMs);
    return live.map(({ matchIndex }) => matchIndex);
  }
}
