// The parts of a replica that the space manager uses.

import type { NodeId } from '../../base/env.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { OrderedStore } from '../../kv/store.js';
import type { Raft } from '../../raft/raft.js';
import type { LogIndex } from '../../raft/types.js';
import type { Wal } from '../../storage/wal/wal.js';
import type { ServerEnv } from '../events.js';
import type { StorageCalls } from '../resources/storage-calls.js';
import type { GcObstacle, SpaceConfig, SpaceFrame } from './core/io.js';

export interface SpaceContext {
  readonly env: ServerEnv;
  readonly nodeId: NodeId;
  readonly config: SpaceConfig;
  readonly raft: Raft;
  readonly wal: Wal;
  readonly stateMachine: StateMachine;
  readonly store: OrderedStore;
  readonly storageCalls: Pick<StorageCalls, 'oldest'>;
  readonly peers: { sendSpaceFrame(peer: NodeId, frame: SpaceFrame): void };
  readonly loop: { truncatePrefix(index: LogIndex): void };
  status(): { readonly dbBytes: number };
  scheduleFlush(): void;
}

/** The manager's constructor calls none of this. */
export interface SpaceHost {
  gcObstacle(): GcObstacle | undefined;
  snapshots(): { readonly pinsHistory: boolean; readonly pinnedIndex: LogIndex | undefined };
  isResponding(voter: NodeId): boolean;
  findVoterWithSpace(): NodeId | undefined;
  transferLeadership(to: NodeId | undefined): void;
  resumeApplying(): void;
}
