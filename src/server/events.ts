// The events that a node reports to operators, metrics, the simulator and chaos runs. Log lines, counters,
// coverage points and planned crashes all derive from these events, never from one another, and listeners
// never affect the node's behaviour. The log messages are in observability/log-messages.ts.

import type { Clock, EventLoopTimes, LinkId, Millis, NodeEnv, NodeId } from '../base/env.js';
import type { LogDivergence } from '../raft/io.js';
import type { LogIndex, Term } from '../raft/types.js';
import type { StorageEvent } from '../storage/events.js';
import type { Corruption, CorruptionMarker } from '../storage/data-dir/corruption-marker.js';
import type { TransportEvent } from '../transport/events.js';

/** Each member's hash at `index`. */
export interface HashDifference {
  readonly index: LogIndex;
  readonly hashes: readonly (readonly [nodeId: NodeId, hash: string])[];
}

/** Scheduled backups. */
type BackupEvent =
  | {
      readonly kind: 'backupSaved';
      readonly file: string;
      readonly revision: number;
      readonly tookMs: Millis;
    }
  | { readonly kind: 'backupFailed'; readonly directory: string; readonly error: string };

/** Background verification of the stored data. */
type ScrubEvent =
  | { readonly kind: 'scrubStarted'; readonly isRequested: boolean }
  | { readonly kind: 'scrubCompleted'; readonly verifiedBytes: number; readonly durationMs: Millis }
  /** The scrub ended without a result. */
  | { readonly kind: 'scrubInterrupted'; readonly error: string }
  | { readonly kind: 'scrubFoundCorruption'; readonly problem: string }
  /** The node keeps running with the corruption, because the cluster cannot spare it. */
  | { readonly kind: 'repairPostponed'; readonly what: 'store' | 'log' };

/** Process startup and shutdown. */
type ProcessEvent =
  | {
      readonly kind: 'nodeStarted';
      /** The advertised address; `listen` is the bound one. */
      readonly address: string;
      readonly listen: string;
      readonly dataDirectory: string;
    }
  /** The listen host name does not resolve yet; the lookup is retried. */
  | { readonly kind: 'ownNameUnknown'; readonly listen: string; readonly error: string }
  /** How the process's file descriptors are divided. */
  | {
      readonly kind: 'descriptorsPlanned';
      readonly clientsMax: number;
      /** True if `clientsMax` is the configured value, and was not lowered by the file descriptor limit. */
      readonly isWhole: boolean;
      readonly strangersMax: number;
      readonly reserved: number;
      readonly limit: number;
      readonly limitFrom: string;
    }
  /** An error that stops the node. */
  | {
      readonly kind: 'nodeFailed';
      readonly code: string;
      readonly message: string;
      readonly stack: string;
      /** An essential write failed because the disk was full or over its quota. */
      readonly isOutOfSpace: boolean;
    }
  /** After two unclean exits in a row, the node verifies all tables of its store before it serves. */
  | { readonly kind: 'storeVerificationStarted'; readonly store: string }
  /** Shutdown is waiting for disk I/O. The data directory stays locked until it completes. */
  | { readonly kind: 'diskUnanswered' }
  | { readonly kind: 'folderNotClosed'; readonly error: string }
  /** Log lines were dropped while the buffer was full. Reported once it has space again. */
  | { readonly kind: 'logLinesLost'; readonly lines: number };

/** Cluster bootstrap. */
type BootstrapEvent =
  | { readonly kind: 'formingWaits'; readonly missing: readonly NodeId[] }
  /** A replica started: after bootstrap, after a restart, or on a new store and log. */
  | { readonly kind: 'replicaStarted'; readonly clusterId: string }
  /** `isRestored`: the other cluster was restored from this cluster's data. */
  | { readonly kind: 'otherClusterFound'; readonly address: string; readonly isRestored: boolean }
  | { readonly kind: 'fileListsNoMember'; readonly nodeId: NodeId }
  | {
      readonly kind: 'fileMovesMember';
      readonly nodeId: NodeId;
      /** The address in the cluster file; `formed` is the one recorded in the data directory. */
      readonly file: string;
      readonly formed: string;
    };

/** Configuration and certificates of a running node. */
type FileEvent =
  | { readonly kind: 'clusterFileRead' }
  /** The reload failed and changed nothing. */
  | { readonly kind: 'clusterFileRefused'; readonly error: string }
  /** Data of 0.2.0 does not show whether `listed`, the member's address in the cluster file, is newer than the log. */
  | { readonly kind: 'addressUndecided'; readonly member: NodeId; readonly listed: string }
  /** This node has moved, and the member has not connected to it since. */
  | { readonly kind: 'memberUnconfirmed'; readonly member: NodeId }
  /** A restored cluster or the result of a scrub could not be recorded for the next start. */
  | { readonly kind: 'findingNotSaved'; readonly file: string; readonly error: string }
  | { readonly kind: 'memberMoved'; readonly nodeId: NodeId; readonly from: string; readonly to: string }
  /** The node's certificates were reloaded. */
  | { readonly kind: 'certificatesRead'; readonly daysLeft: number }
  /** The reload failed and the previous certificates stay in use. */
  | { readonly kind: 'certificatesRefused'; readonly error: string }
  /**
   * A certificate is about to expire. If `authority` (the subject) and `fingerprint` are set, it is a CA
   * certificate; otherwise it is the node's own.
   */
  | {
      readonly kind: 'certificateEnds';
      readonly daysLeft: number;
      readonly authority?: string;
      readonly fingerprint?: string;
    }
  /** A client uses a certificate that is about to expire, or has expired since it connected. Daily for each user. */
  | { readonly kind: 'clientCertificateExpiring'; readonly user: string; readonly expiresAt: string }
  /** Client authentication is off on a non-loopback address. */
  | { readonly kind: 'listensInTheOpen'; readonly listen: string }
  /**
   * Client certificates are required, now or after the next restart, so leases without an owner are revoked.
   */
  | { readonly kind: 'anonymousLeasesEnd'; readonly leases: number; readonly isAtRestart: boolean }
  /** The node has restored a backup. The counts are of the keys that had a TTL or a lease. */
  | {
      readonly kind: 'backupRestored';
      readonly keptKeys: number;
      readonly expiredKeys: number;
      readonly leasedKeys: number;
    }
  /** `--recover-access` has written a root token to `path`. */
  | {
      readonly kind: 'accessRecovered';
      readonly user: string;
      readonly tokenId: string;
      readonly path: string;
    }
  /** `--recover-access` has written no token. The node keeps running. */
  | { readonly kind: 'accessNotRecovered'; readonly error: string }
  /** The JWKS file has changed, and its keys are in use. */
  | { readonly kind: 'jwksReloaded'; readonly keys: number }
  /** The JWKS file is unusable, so the previous keys stay in use. */
  | { readonly kind: 'jwksReloadFailed'; readonly error: string }
  /** The low-priority thread that hashes passwords failed. Logins continue at the normal priority. */
  | { readonly kind: 'passwordWorkerFailed'; readonly error: string }
  /** Changed settings that take effect only after a restart. */
  | { readonly kind: 'settingsNeedRestart'; readonly settings: readonly string[] };

/** Alarms about members whose data has diverged. */
type DivergenceEvent =
  /** A member's committed entry is missing from its leader's log. Both report it, and the member stops. */
  | { readonly kind: 'historiesDiffer'; readonly contradiction: LogDivergence }
  /** Members have different state hashes after the same entry. Reported by each member that compared them. */
  | { readonly kind: 'stateHashesDiffer'; readonly difference: HashDifference }
  | { readonly kind: 'stateHashesAgree'; readonly index: LogIndex };

/** Disk corruption and its repair. */
type CorruptionEvent =
  | { readonly kind: 'damageNoted'; readonly damage: CorruptionMarker }
  | { readonly kind: 'damageNotNoted'; readonly damage: CorruptionMarker; readonly error: string }
  /** At startup the member found its log or store corrupt, and waits for its peers. */
  | {
      readonly kind: 'damageFound';
      readonly damage: Corruption;
      /** The store is intact. */
      readonly keepsStore: boolean;
      readonly missing: readonly NodeId[];
    }
  | { readonly kind: 'repairWaits'; readonly missing: readonly NodeId[]; readonly damaged: readonly NodeId[] }
  /** All members have responded, and too many have lost their data. */
  | { readonly kind: 'repairImpossible'; readonly damaged: readonly NodeId[] }
  /** All required members have responded, so the corrupt data is now replaced. */
  | { readonly kind: 'repairBegins'; readonly what: Corruption['what']; readonly term: Term }
  | { readonly kind: 'storeRebuildStarted'; readonly store: string; readonly bytes: number }
  | { readonly kind: 'storeRebuilt'; readonly store: string; readonly tookMs: Millis }
  | { readonly kind: 'repairHasNoRoom'; readonly error: string; readonly againMs: Millis }
  | {
      readonly kind: 'catchingUp';
      readonly leaderId: NodeId | undefined;
      readonly appliedIndex: LogIndex;
      readonly lastIndex: LogIndex;
    }
  | { readonly kind: 'votesAgain' }
  /** Another member has lost log entries that it had acknowledged. */
  | { readonly kind: 'peerReset'; readonly peer: NodeId };

type LeadershipEvent =
  /** This node became a candidate. */
  | { readonly kind: 'electionBegun'; readonly term: Term }
  | {
      readonly kind: 'leaderChanged';
      readonly leaderId: NodeId | undefined;
      readonly term: Term;
      readonly isLeader: boolean;
    }
  /** The leader's disk is nearly full, so it transfers leadership. */
  | { readonly kind: 'handsOverForRoom' }
  /** The leader has proposed to shorten the time left of keys with a TTL by an outage that a majority measured. */
  | { readonly kind: 'outageCounted'; readonly outageMs: Millis }
  /** The leader has responded to a committed renewal while earlier entries were still being applied. */
  | { readonly kind: 'renewedBeforeApply' }
  /** There has been no leader for longer than an election takes. `reasons` is this node's diagnosis. */
  | { readonly kind: 'noLeader'; readonly forMs: Millis; readonly reasons: string };

/** Early warnings about a slow disk or network. */
type SlownessEvent =
  | { readonly kind: 'diskSlow'; readonly syncMs: Millis }
  /** One sync has been under way for longer than `raft.diskHungMs`. */
  | { readonly kind: 'diskHung'; readonly forMs: Millis }
  | { readonly kind: 'diskQuick' }
  /** The leader slows down writers for its own or a majority's deletion of history, or for a majority's applying. */
  | { readonly kind: 'writesHeldBack'; readonly cause: 'gc' | 'apply' }
  /** This follower accepts no more entries until it has applied some. */
  | { readonly kind: 'applyBacklogFull'; readonly unappliedBytes: number }
  /** The compacted history that waits for deletion has grown for several minutes. */
  | { readonly kind: 'gcDebtGrowing'; readonly cause: 'backup' | 'snapshot' | 'store'; readonly debtBytes: number }
  /** A call to the log, a store or the data directory has not finished after `raft.diskHungMs`. */
  | { readonly kind: 'storageCallHung'; readonly call: string; readonly forMs: Millis }
  /** A call has finished after more than `raft.diskHungMs`. */
  | { readonly kind: 'storageCallFinished'; readonly call: string; readonly tookMs: Millis }
  /** On the leader: a member responds, but does not store or apply entries. */
  | { readonly kind: 'memberUnavailable'; readonly peer: NodeId; readonly reason: string }
  | { readonly kind: 'memberAvailable'; readonly peer: NodeId }
  /** The leader's storage has made no progress for `raft.diskHungMs`, and another voter can take over. */
  | { readonly kind: 'handsOverForStore'; readonly forMs: Millis }
  /** The leader starts a transfer to a voter of higher priority. */
  | { readonly kind: 'handsOverForPriority'; readonly peer: NodeId }
  /** A busy leader has begun to route the linearizable reads of some clients to a follower. */
  | { readonly kind: 'readsSpread'; readonly peer: NodeId }
  /** The leader has taken those reads back. If it is still busy, the follower lags or does not respond. */
  | { readonly kind: 'readsReturned'; readonly peer: NodeId; readonly isLeaderBusy: boolean }
  /** The round trip exceeds a third of the minimum election timeout. */
  | {
      readonly kind: 'roundTripLong';
      readonly peer: NodeId;
      readonly roundTripMs: Millis;
      readonly electionTimeoutMsMin: Millis;
    };

/** Writes have arrived faster than the cluster applies them for several seconds. */
type WriteBacklogEvent = {
  readonly kind: 'writeBacklog';
  /** `gateway` is this node's queue of writes from the HTTP and etcd APIs. */
  readonly queue: 'leader' | 'gateway';
  readonly meanWaitMs: Millis;
  /** The busiest first. `percent` is the share of the cost, and `address` is empty for a member's own machine. */
  readonly callers: readonly { principal: string; address: string; writes: number; percent: number }[];
};

/** A request took longer than `limits.slowRequestMs`. Its phases add up to `totalMs`, apart from rounding. */
type SlowRequestEvent =
  /** Describes the oldest write of a log entry. */
  | {
      readonly kind: 'slowWrite';
      readonly operation: string;
      readonly principal: string;
      /** `unknown` if the node lost leadership first. */
      readonly outcome: 'applied' | 'unknown';
      readonly totalMs: Millis;
      /** Until the entry was proposed, which waits for the leader's previous sync. */
      readonly queueMs: Millis;
      /** Until the leader had synced the entry, or it was committed. */
      readonly fsyncMs: Millis;
      /** The further wait for a majority. */
      readonly replicationMs: Millis;
      readonly applyMs: Millis;
      /** The duration of the leader's last completed sync. */
      readonly lastSyncMs: Millis;
      /** The number of writes in the entry, and its size. */
      readonly writes: number;
      readonly bytes: number;
    }
  | {
      readonly kind: 'slowRead';
      readonly operation: string;
      readonly principal: string;
      readonly totalMs: Millis;
      readonly queueMs: Millis;
      /** Until a majority had confirmed the leader. */
      readonly replicationMs: Millis;
      /** Until this node had applied the read index. */
      readonly applyMs: Millis;
      readonly executeMs: Millis;
    };

type MembersEvent =
  /** A configuration entry was applied. */
  | {
      readonly kind: 'membersChanged';
      readonly index: LogIndex;
      readonly voters: readonly NodeId[];
      readonly learners: readonly NodeId[];
    }
  /** This node rejected a membership change request. */
  | { readonly kind: 'memberChangeRefused'; readonly code: string; readonly reason: string };

type FormatEvent =
  /** This member's state moved to a higher format level. */
  | { readonly kind: 'formatRaised'; readonly from: number; readonly to: number; readonly index: LogIndex }
  /** This node rejected a format upgrade request. */
  | {
      readonly kind: 'formatRaiseRefused';
      readonly level: number;
      readonly code: string;
      readonly reason: string;
    };

type SpaceEvent =
  /** Watches or connections use 80% of the limit `setting`. `user` has the most of them, mainly at `address`. */
  | {
      readonly kind: 'clientLimitNear';
      readonly what: 'watches' | 'connections';
      readonly used: number;
      readonly limit: number;
      readonly setting: string;
      readonly user: string;
      readonly userCount: number;
      readonly address: string;
    }
  | { readonly kind: 'diskNearlyFull'; readonly freeBytes: number }
  | { readonly kind: 'diskHasRoom'; readonly freeBytes: number }
  /**
   * The leader compacted from `fromRevision` to `revision` because `member` was short of disk space. `fromMs` and
   * `throughMs` are the wall-clock times of the period that was lost.
   */
  | {
      readonly kind: 'historyDropped';
      readonly member: NodeId;
      readonly fromRevision: number;
      readonly revision: number;
      readonly fromMs: Millis;
      readonly throughMs: Millis;
      readonly freedBytes: number;
    }
  /** The leader has compacted the history before `revision` early, because it was most of a large store. */
  | {
      readonly kind: 'historyTooLarge';
      readonly revision: number;
      readonly throughMs: Millis;
      readonly historyBytes: number;
    }
  /** A client or the leader has compacted history that is younger than `history.keepMs`. */
  | { readonly kind: 'historyCompactedEarly'; readonly revision: number; readonly throughMs: Millis }
  /** `member` is short of disk space, and the leader drops no history for it. */
  | {
      readonly kind: 'historyKept';
      readonly member: NodeId;
      readonly reason: 'notTheCause' | 'tooRecent' | 'turnedOff';
      readonly neededBytes: number;
    }
  | { readonly kind: 'storeQuotaWarning'; readonly dataBytes: number; readonly quotaBytes: number }
  | { readonly kind: 'storeQuotaExceeded'; readonly dataBytes: number; readonly quotaBytes: number }
  | { readonly kind: 'storeQuotaCleared'; readonly dataBytes: number; readonly quotaBytes: number }
  /** Reported at each disk check while there is too little space to receive a snapshot. */
  | { readonly kind: 'stagingRoomLow'; readonly freeBytes: number; readonly keptFreeBytes: number }
  | { readonly kind: 'stagingHasRoom'; readonly freeBytes: number; readonly keptFreeBytes: number };

type LinkEvent =
  | {
      readonly kind: 'peerLinkClosed';
      readonly link: LinkId;
      readonly code: string;
      readonly message: string;
    }
  /** A member connects to this node but is unreachable at its configured address. */
  | {
      readonly kind: 'memberElsewhere';
      readonly peer: NodeId;
      /** The unreachable address; `from` is the host that the member connects from. */
      readonly dialed: string;
      readonly from: string;
    }
  /** Two processes run as the same member, so its data directory was copied. */
  | { readonly kind: 'otherCopyFound'; readonly peer: NodeId; readonly address: string }
  | { readonly kind: 'peerTwice'; readonly peer: NodeId }
  /** A message carried an implausibly high term, more likely from a bit flip than from elections. */
  | { readonly kind: 'termRefused'; readonly peer: NodeId; readonly term: Term; readonly known: Term }
  /** A frame for a client could not be encoded. */
  | {
      readonly kind: 'frameNotEncoded';
      readonly link: LinkId;
      readonly frame: string;
      readonly reason: string;
    }
  /** The source of a stream (the implementation of its topic) violated the stream interface. */
  | { readonly kind: 'streamFailed'; readonly topic: string; readonly reason: string }
  | {
      readonly kind: 'clientClosed';
      readonly link: LinkId;
      readonly code: string;
      readonly message: string;
    };

/** Unsynced watchers. */
type WatchEvent =
  /** A watcher became unsynced: its client read too slowly, or events exceeded the memory limit. */
  | { readonly kind: 'watchFellBehind' }
  /** One batch of history was read for `watches` watchers, of which `caughtUp` are now synced. */
  | { readonly kind: 'historyTold'; readonly watches: number; readonly caughtUp: number };

/** Snapshot transfer, on the sending leader. */
type SnapshotSendEvent =
  | { readonly kind: 'snapshotSendBegun'; readonly peer: NodeId; readonly sendingId: number }
  /** For ten seconds, history has grown at least as fast as a snapshot was sent. */
  | {
      readonly kind: 'snapshotOutpaced';
      readonly peer: NodeId;
      readonly sentBytesPerSecond: number;
      readonly writtenBytesPerSecond: number;
    }
  /** The peer has stored the snapshot durably. */
  | {
      readonly kind: 'snapshotDelivered';
      readonly peer: NodeId;
      readonly sendingId: number;
      readonly index: LogIndex;
      readonly bytesSent: number;
    }
  | {
      readonly kind: 'snapshotSendFailed';
      readonly peer: NodeId;
      readonly sendingId: number;
      readonly bytesSent: number;
      readonly reason: string;
    };

/** Snapshot transfer, on the receiver. `peer` is the sender. */
type SnapshotReceiveEvent =
  | {
      readonly kind: 'snapshotOffered';
      readonly peer: NodeId;
      readonly sendingId: number;
      readonly index: LogIndex;
    }
  /** Reported every five seconds while a snapshot arrives. */
  | {
      readonly kind: 'snapshotProgress';
      readonly peer: NodeId;
      readonly percent: number;
      readonly leftMs: Millis | undefined;
    }
  /** The offer was declined because the local log and store already cover it. */
  | { readonly kind: 'snapshotOfferUnneeded'; readonly peer: NodeId; readonly index: LogIndex }
  | {
      readonly kind: 'snapshotReceiveFailed';
      readonly peer: NodeId;
      readonly sendingId: number;
      readonly reason: string;
    }
  | ({ readonly kind: 'snapshotArrived' } & StagedSnapshotFields)
  | ({ readonly kind: 'stagingDamaged' } & SnapshotStoreErrorFields)
  | ({ readonly kind: 'stagingHasNoRoom' } & SnapshotStoreErrorFields)
  | ({ readonly kind: 'stagingFailed' } & SnapshotStoreErrorFields)
  | { readonly kind: 'stagingNotEnded'; readonly error: string }
  | { readonly kind: 'stagingRemoved'; readonly why: 'idle' | 'unneeded' };

/** Snapshot installation, which replaces the log and the store. */
type InstallEvent =
  /** The current replica stops, and a new one follows. */
  | ({ readonly kind: 'snapshotInstalling' } & StagedSnapshotFields)
  | ({ readonly kind: 'snapshotInstalled' } & StagedSnapshotFields)
  /** The snapshot arrived, but the log has caught up in the meantime. */
  | { readonly kind: 'snapshotUnneeded'; readonly index: LogIndex }
  | { readonly kind: 'snapshotUnusable'; readonly store: string; readonly error: string }
  | { readonly kind: 'installHasNoRoom'; readonly store: string; readonly error: string }
  | { readonly kind: 'snapshotNotRemoved'; readonly error: string }
  | { readonly kind: 'unusedStoreNotRemoved'; readonly error: string };

/** A snapshot that has been received completely into the named staging store. */
interface StagedSnapshotFields {
  readonly store: string;
  readonly index: LogIndex;
  readonly term: Term;
}

export interface SnapshotStoreErrorFields {
  readonly error: string;
  /** The details of the store's error, which locate the failure. */
  readonly details: Readonly<Record<string, unknown>>;
}

export type NodeEvent =
  | BackupEvent
  | ScrubEvent
  | ProcessEvent
  | BootstrapEvent
  | FileEvent
  | CorruptionEvent
  | DivergenceEvent
  | LeadershipEvent
  | SlownessEvent
  | SlowRequestEvent
  | WriteBacklogEvent
  | MembersEvent
  | FormatEvent
  | SpaceEvent
  | LinkEvent
  | WatchEvent
  | SnapshotSendEvent
  | SnapshotReceiveEvent
  | InstallEvent
  | StorageEvent
  | TransportEvent;

export type NodeEventKind = NodeEvent['kind'];

/** The event of one kind. */
export type NodeEventByKind<K extends NodeEventKind> = Extract<NodeEvent, { readonly kind: K }>;

/** A node's environment: its access to the outside world and the sink for its events. */
export interface ServerEnv extends NodeEnv<NodeEvent> {
  /**
   * Times requests for the slow-request log, on the same scale as `clock`. The simulator leaves it out, because
   * reading its clock takes virtual time and would change the schedule.
   */
  readonly requestClock?: Pick<Clock, 'nowMs'>;
  /** Without it, a leader never spreads its reads. */
  readonly eventLoopTimes?: (() => EventLoopTimes) | undefined;
}
