// The node's lifecycle states as a union, so that the fields of one state cannot be read in another. Only
// `lifecycle.ts` creates states and moves between them.
//
// `opening` leads to `forming`, `recovering` or `running`. `forming` leads to `running` after bootstrap, and
// `recovering` after a repair. A snapshot install replaces one `running` state with another.

import { assertNever } from '../../base/assert.js';
import type { CurrentFile } from '../../storage/data-dir/current.js';
import type { Wal } from '../../storage/wal/wal.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';
import { stateFormatLevel } from '../replica/format-level.js';
import type { Replica } from '../replica/replica.js';
import type { SnapshotStats } from '../snapshots/stats.js';
import type { Bootstrapper } from './bootstrap.js';
import type { LocalIdentity } from '../cluster/identity.js';
import type { SnapshotInstaller } from './install.js';
import type { OpenedStore } from './storage.js';
import type { RecoveryWait } from './recovery-wait.js';

export type LifecycleState = OpeningState | BootstrappingState | RecoveringState | RunningState;

/** The data directory is being read. The node has no identity yet and accepts no peers. */
export interface OpeningState {
  readonly kind: 'opening';
  /** The defaults of a new directory, until `current.json` has been read. */
  readonly currentFile: CurrentFile;
}

/** Not part of a cluster yet. */
export interface BootstrappingState {
  readonly kind: 'forming';
  readonly localIdentity: LocalIdentity;
  readonly currentFile: CurrentFile;
  readonly openedStore: OpenedStore;
  readonly bootstrapper: Bootstrapper;
}

/** The log or store is corrupt, and the node is waiting for its peers to respond. */
export interface RecoveringState {
  readonly kind: 'recovering';
  readonly localIdentity: LocalIdentity;
  readonly bootstrap: BootstrapRecord;
  readonly currentFile: CurrentFile;
  /** `undefined` if the store is corrupt. */
  readonly openedStore: OpenedStore | undefined;
  readonly recoveryWait: RecoveryWait;
}

/** A replica runs on one store and one log. Replacing them creates a new `RunningState`. */
export interface RunningState {
  readonly kind: 'running';
  readonly localIdentity: LocalIdentity;
  readonly bootstrap: BootstrapRecord;
  /** The names of the store and log in use. Updated when the replica has caught up after a repair. */
  currentFile: CurrentFile;
  readonly openedStore: OpenedStore;
  readonly wal: Wal;
  readonly replica: Replica;
  /** Created with the first replica of the process and shared by later ones. */
  readonly installer: SnapshotInstaller;
  /** A received snapshot is about to replace the log, so the log's contents are obsolete. */
  isInstalling: boolean;
  /** Snapshot bytes sent by earlier replicas of this process. */
  readonly earlierSnapshotStats: Pick<SnapshotStats, 'bytesSent'>;
}

/** The open store; `undefined` while it is being opened or is corrupt. */
export function findOpenStore(state: LifecycleState): OpenedStore | undefined {
  return state.kind === 'opening' ? undefined : state.openedStore;
}

/** The format level of this node's state, as far as it is known. */
export function findFormatLevel({
  bootstrap,
  openedStore,
}: Pick<RecoveringState, 'bootstrap' | 'openedStore'>): number {
  return stateFormatLevel(bootstrap, openedStore?.stateMachine);
}

/** The bootstrap configuration of the node's cluster; `undefined` if it belongs to none yet. */
export function findBootstrapRecord(state: LifecycleState): BootstrapRecord | undefined {
  switch (state.kind) {
    case 'opening':
    case 'forming':
      return undefined;
    case 'recovering':
    case 'running':
      return state.bootstrap;
    default:
      return assertNever(state);
  }
}
