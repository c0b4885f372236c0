// What the space core learns about its member, and what it decides.

import type { Millis, NodeId } from '../../../base/env.js';
import type { Revision } from '../../../kv/commands.js';
import type { StateMachine } from '../../../kv/state-machine.js';
import type { PeerProgress } from '../../../raft/raft.js';
import type { LogIndex } from '../../../raft/types.js';
import type { Wal } from '../../../storage/wal/wal.js';
import type { SpaceReport, WriteLimitFrame } from '../../../wire/peers/frames.js';
import type { NodeConfig } from '../../config/node-config.js';
import type { NodeEvent } from '../../events.js';

export type SpaceConfig = Pick<
  NodeConfig,
  'wal' | 'store' | 'snapshot' | 'raft' | 'history' | 'dropHistoryOnLowDisk'
> & {
  /** The published type of `NodeConfig` lacks this field, so it cannot be picked. */
  readonly gcScale?: { readonly sliceRecords: number | undefined; readonly allowanceBytes: number | undefined };
};

/** The sizes and times of the applied history. */
export type HistoryView = Pick<
  StateMachine,
  | 'revision'
  | 'compactedRevision'
  | 'supersededBytes'
  | 'supersededBeforeNewestBytes'
  | 'sizeEstimate'
  | 'dataBytes'
  | 'latestRevisionTime'
  | 'firstRevisionTimeSuperseding'
  | 'writtenAtMs'
>;

/** What keeps the removal of compacted history from proceeding: an open view, or the reclaiming of space. */
export type GcObstacle = 'view' | 'reclaiming';

/** The state of the garbage collector. The sizes and the count never fall. */
export interface GcSample {
  /** All versions and tombstones that were written. */
  readonly writtenBytes: number;
  /** The part of them that is compacted. */
  readonly compactedBytes: number;
  /** The part of that which is deleted. */
  readonly collectedBytes: number;
  readonly deletedRecordCount: number;
  readonly hasGarbage: boolean;
  readonly obstacle: GcObstacle | undefined;
}

export interface LogSample {
  readonly baseIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The store holds the state at this index. */
  readonly durableAppliedIndex: LogIndex;
  /** The snapshots in progress need the entries after this one. */
  readonly pinnedIndex: LogIndex | undefined;
  readonly bytes: number;
  readonly sizes: Pick<Wal, 'entryBytesBetween' | 'truncatableIndex'>;
}

/** One measurement of the volume. */
export interface DiskSample {
  readonly freeBytes: number;
  /** The log's segments that wait to be reused. They count as free. */
  readonly spareBytes: number;
  /** The store is neither deleting history nor freeing the space of a deletion. */
  readonly isStoreIdle: boolean;
}

/** The functions only read. They stand for values that are costly and seldom needed. */
export interface SpaceSample {
  readonly nowMs: Millis;
  /** The periodic work is done only in such a step. */
  readonly isHeartbeat: boolean;
  /** The cluster time, if a compaction in the plan will be proposed. */
  readonly compactsAtMs: Millis | undefined;
  /** A `newLeader` has not applied an entry of its own term yet. */
  readonly role: 'follower' | 'newLeader' | 'leader';
  readonly voters: readonly NodeId[];
  /** Empty unless this member leads. */
  readonly followers: readonly Pick<PeerProgress, 'peer' | 'mode' | 'matchIndex' | 'lastContactMs'>[];
  readonly log: LogSample;
  readonly history: HistoryView;
  readonly gc: GcSample;
  /** A running or interrupted snapshot keeps compacted history. */
  readonly isSendingSnapshot: boolean;
  readonly isBackupWaiting: boolean;
  /** Set in the step after each measurement. */
  readonly disk: DiskSample | undefined;
  storeBytes(): number;
  /** Whether another voter could take over from a leader with a full disk. */
  hasVoterWithSpace(): boolean;
}

/**
 * How far the garbage collector lags. It is `behind` once a compaction arrives before the last one is deleted, and then stops
 * pausing. It is `urgent` if it also loses ground to the writers, and the store's batches then stop yielding to other work.
 */
export type GcLag = 'none' | 'behind' | 'urgent';

export type SpaceFrame = SpaceReport | WriteLimitFrame;

export interface SpacePlan {
  // These hold until the next step.
  readonly gcLag: GcLag;
  /** The rate of new versions that a leader admits, and the rate at which a follower applies them. */
  readonly writeBytesPerSecond: number;
  readonly applyBytesPerSecond: number;
  /** The views that keep compacted history must be released. */
  readonly releasesViews: boolean;
  /** No backup may begin, because the collector has not made up for the last one. */
  readonly delaysBackups: boolean;
  // These are carried out once.
  readonly compactToRevision: Revision | undefined;
  readonly truncateThroughIndex: LogIndex | undefined;
  /** `undefined` leaves the log's spare segments as they are. */
  readonly dropsSpareSegments: boolean | undefined;
  /** The store reclaims space at once, and may use this much to rewrite itself. */
  readonly reclaimWithBytes: number | undefined;
  readonly transfersLeadership: boolean;
  readonly toLeader: readonly SpaceFrame[];
  readonly events: readonly NodeEvent[];
}
