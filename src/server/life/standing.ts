// The node's lifecycle states as a union, so that the fields of one state cannot be read in another. Only
// `life.ts` creates states and moves between them.
//
// `opening` leads to `forming`, `recovering` or `running`. `forming` leads to `running` after bootstrap, and
// `recovering` after a repair. A snapshot install replaces one `running` state with another.

import { assertNever } from '../../base/assert.js';
import type { Current } from '../../storage/folder/current.js';
import type { Wal } from '../../storage/wal/wal.js';
import type { Formation } from '../../wire/commands/entry-codec.js';
import { levelOfState } from '../replica/format-level.js';
import type { Replica } from '../replica/replica.js';
import type { SnapshotFigures } from '../snapshots/figures.js';
import type { FirstStart } from './forming.js';
import type { OwnIdentity } from '../cluster/identity.js';
import type { Installer } from './install.js';
import type { OpenedStore } from './pair.js';
import type { RecoveryWait } from './recovery-wait.js';

export type Standing = Opening | Forming | Recovering | Running;

/** The data directory is being read. The node has no identity yet and accepts no peers. */
export interface Opening {
  readonly kind: 'opening';
  /** The defaults of a new directory, until `current.json` has been read. */
  readonly current: Current;
}

/** Not part of a cluster yet. */
export interface Forming {
  readonly kind: 'forming';
  readonly own: OwnIdentity;
  readonly current: Current;
  readonly opened: OpenedStore;
  readonly firstStart: FirstStart;
}

/** The log or store is corrupt, and the node is waiting for its peers to respond. */
export interface Recovering {
  readonly kind: 'recovering';
  readonly own: OwnIdentity;
  readonly formation: Formation;
  readonly current: Current;
  /** `undefined` if the store is corrupt. */
  readonly opened: OpenedStore | undefined;
  readonly wait: RecoveryWait;
}

/** A replica runs on one store and one log. Replacing them creates a new `Running`. */
export interface Running {
  readonly kind: 'running';
  readonly own: OwnIdentity;
  readonly formation: Formation;
  /** Changes when the replica has caught up. */
  current: Current;
  readonly opened: OpenedStore;
  readonly wal: Wal;
  readonly replica: Replica;
  /** Created with the first replica of the process and shared by later ones. */
  readonly installer: Installer;
  /** A received snapshot is about to replace the log, so the log's contents are obsolete. */
  isInstalling: boolean;
  /** Snapshot bytes sent by earlier replicas of this process. */
  readonly sentBefore: Pick<SnapshotFigures, 'bytesSent'>;
}

/** The open store; `undefined` while it is being opened or is corrupt. */
export function storeOf(standing: Standing): OpenedStore | undefined {
  return standing.kind === 'opening' ? undefined : standing.opened;
}

/** The format level of this node's state, as far as it is known. */
export function formatLevelOf({ formation, opened }: Pick<Recovering, 'formation' | 'opened'>): number {
  return levelOfState(formation, opened?.stateMachine);
}

/** The bootstrap configuration of the node's cluster; `undefined` if it belongs to none yet. */
export function formationOf(standing: Standing): Formation | undefined {
  switch (standing.kind) {
    case 'opening':
    case 'forming':
      return undefined;
    case 'recovering':
    case 'running':
      return standing.formation;
    default:
      return assertNever(standing);
  }
}
