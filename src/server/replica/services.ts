// Defines the interfaces between a replica and the services that run on it (requests, watches, backups,
// membership): what the services may call, and which notifications they receive. The node constructs the
// services.

import type { NodeId } from '../../base/env.js';
import type { KvorumError } from '../../base/errors.js';
import type { CommandResult } from '../../kv/commands.js';
import type { ConfirmedRead } from '../../raft/io.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { Availability } from './availability/availability.js';
import type { StoreQuota } from '../resources/store-quota.js';
import type { ProposedEntries } from './applier.js';
import type { ClusterClock } from './cluster-clock.js';
import type { ReplicaContext } from './context.js';
import type { SpaceManager } from '../space/manager.js';
import type { WriteGate } from '../space/write-gate.js';
import type { ReadBarrier } from './read-barrier.js';
import type { StoreWriter } from './store-writer.js';

/** The parts of a replica that services may use. A service's constructor must not step the Raft core. */
export interface ReplicaHandle {
  readonly context: ReplicaContext;
  readonly availability: Pick<
    Availability,
    'assess' | 'isSlower' | 'missingLinks' | 'hasReached' | 'probeStore' | 'onProbeMissed'
  >;
  readonly clusterClock: Pick<ClusterClock, 'nextEntryTimes'>;
  readonly readBarrier: Pick<ReadBarrier, 'await' | 'freshness'>;
  readonly writer: Pick<StoreWriter, 'flushSoon' | 'openView'>;
  readonly writeGate: Pick<WriteGate, 'admit' | 'admitQuiet' | 'isLimited'>;
  readonly space: Pick<
    SpaceManager,
    'plan' | 'delayBackup' | 'checkWrite' | 'hasLogSpaceForDeletes' | 'freeBytes' | 'shortageMessage'
  >;
  readonly quota: Pick<StoreQuota, 'checkWrite' | 'growthBytesMax' | 'usage' | 'shortageMessage'>;
  /** The first ReadIndex request id for client reads. The replica's own requests use separate id ranges. */
  readonly firstReadIndexRequestId: number;
  /** Whether the log is syncing. `ReplicaServices.onLogIdle` follows. */
  isLogBusy(): boolean;
  /** Whether the leader lease allows a read without a ReadIndex round. */
  holdsLeaderLease(): boolean;
  /** Whether this node leads, is not transferring leadership, and has not diverged. */
  acceptsWrites(): boolean;
  /** The `NOT_LEADER` error, which names the leader or explains why there is none. */
  notLeaderError(): KvorumError;
}

/** The notifications that a replica sends to its services. All are synchronous. */
export interface ReplicaServices {
  readonly proposedEntries: ProposedEntries;
  /** One entry was applied, with these results for its commands. */
  onEntryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void;
  /** The state machine has applied everything through `index`. The Raft core has not been notified yet. */
  onStateAdvanced(index: LogIndex): void;
  /** The core has been notified of what `onStateAdvanced` reported. */
  onRaftNotifiedOfApply(): void;
  /** More of the applied state is in the store. */
  onStoreWritten(): void;
  /** The peer has applied the log through `index`. */
  onPeerApplied(peer: NodeId, index: LogIndex): void;
  confirmReads(reads: readonly ConfirmedRead[]): void;
  failReads(requestIds: readonly number[]): void;
  onLogIdle(): void;
  /** This node's term as leader has ended. `dropWrites` follows. */
  onLeadershipEnded(): void;
  /** This node will not learn the outcome of the pending writes. */
  dropWrites(): void;
  /** Called once per heartbeat interval. */
  tick(): void;
  /** The state must not be read any more. May be called more than once. */
  halt(): void;
}
