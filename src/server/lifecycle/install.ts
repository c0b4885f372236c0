// Replaces the node's store and log with a fully received snapshot, without a restart. "If existing log entry
// has same index and term as snapshot's last included entry, retain log entries following it"; otherwise
// "discard the entire log" (Figure 13 of the paper, §7). In the second case a new log is created next to the
// old one, and one file switches both store and log (storage/data-dir/current.ts), so a crash leaves either
// the old pair or the new pair.
//
// The replica stops only after the new store has been opened and checked and all disk space has been
// allocated. Its hard state never goes backwards.

import { assert, assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import type { Raft } from '../../raft/raft.js';
import { stateAfterSnapshotInstall } from '../../raft/snapshot.js';
import type { HardState, LogIndex, NodeId, Term } from '../../raft/types.js';
import {
  clearLog,
  commitCurrentFile,
  nextLogName,
  prepareCurrentFile,
  stagingStoreName,
  type CurrentFile,
} from '../../storage/data-dir/current.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';
import type { SnapshotFrame } from '../../wire/snapshots/frames.js';
import { createReplacementLog, openLog } from './data-dir.js';
import { openStore, type OpenedStore, type StorageOptions } from './storage.js';
import type { NewStorage } from './repair.js';
import { receiveWindowBytes } from '../snapshots/receive-window.js';
import { SnapshotReceiver, type StagedSnapshot } from '../snapshots/receiver.js';
import { StagingSpace } from '../snapshots/staging-space.js';

/** The parts of the running state that an install needs. */
export interface InstallTarget {
  readonly bootstrap: BootstrapRecord;
  readonly currentFile: CurrentFile;
  readonly replica: { readonly raft: Raft; readonly hardState: HardState };
}

/** The node that installs the snapshot. */
export interface InstallHost {
  /** The node is stopping, so no install may begin. */
  isStopping(): boolean;
  installTarget(): InstallTarget;
  send(peer: NodeId, frame: SnapshotFrame): boolean;
  /** Delays the node's shutdown until `onInstallEnded`. */
  onStarted(): void;
  /** Stops the replica and closes its log and store, then passes its final hard state to `done`. */
  endReplica(done: ReplicaEndCallback): void;
  /**
   * Called when the install has ended. `storage` is the new store and log, or `undefined` if the replica
   * continues unchanged. Calls `released` after cleanup.
   */
  onInstallEnded(storage: NewStorage | undefined, released: () => void): void;
}

/** After a full disk, snapshots and repairs are retried only after this delay. */
export const noSpacePauseMs = 2_000;

/** Receives snapshots one at a time and installs those that the node needs. */
export class SnapshotInstaller {
  readonly receiver: SnapshotReceiver;
  private readonly options: StorageOptions;
  private readonly host: InstallHost;

  constructor(options: StorageOptions, host: InstallHost) {
    this.options = options;
    this.host = host;
    const { clock, timers, report } = options.env;
    const space = new StagingSpace(options.env, options.config.wal.segmentBytes);
    this.receiver = new SnapshotReceiver({
      stores: options.stores,
      formatSupport: options.formatSupport,
      clock,
      timers,
      report,
      windowBytes: receiveWindowBytes(options.config.raft.entryCacheBytesMax),
      hasSpace: () => space.hasSpace(),
      stagingName: () => stagingStoreName(host.installTarget().currentFile),
      isNeeded: (index, term) => this.isSnapshotNeeded(index, term),
      send: (peer, frame) => host.send(peer, frame),
      onStaged: (snapshot, released) => this.install(snapshot, released),
    });
  }

  /**
   * A snapshot is not needed if its index is committed locally, or "if existing log entry has same index and
   * term as snapshot's last included entry" (Figure 13). The local log and store then cover it.
   */
  private isSnapshotNeeded(index: LogIndex, term: Term): boolean {
    const { raft } = this.host.installTarget().replica;
    return index > raft.commitIndex && raft.termAt(index) !== term;
  }

  private install(staged: StagedSnapshot, released: () => void): void {
    const { host } = this;
    // The node is stopping. The staging store, which holds the received snapshot, is left for the next start.
    if (host.isStopping()) return;
    host.onStarted();
    const { bootstrap, currentFile, replica } = host.installTarget();
    const replaced: ReplacedReplica = {
      bootstrap,
      currentFile,
      isSnapshotNeeded: (index: LogIndex, term: Term) => this.isSnapshotNeeded(index, term),
      hardState: () => replica.hardState,
      end: (done: ReplicaEndCallback) => {
        this.report('snapshotInstalling', staged);
        host.endReplica(done);
      },
    };
    const { timers } = this.options.env;
    installSnapshot(this.options, replaced, staged, (error, outcome) => {
      if (outcome === undefined) throw error ?? new KvorumError('INTERNAL', 'the snapshot install returned no result');
      switch (outcome.kind) {
        case 'installed':
          this.report('snapshotInstalled', staged);
          return host.onInstallEnded(outcome.storage, released);
        case 'discarded':
          return host.onInstallEnded(undefined, released);
        case 'noSpace':
          return host.onInstallEnded(undefined, () => void timers.set(noSpacePauseMs, released));
        default:
          return assertNever(outcome);
      }
    });
  }

  private report(kind: 'snapshotInstalling' | 'snapshotInstalled', staged: StagedSnapshot): void {
    const { storeName: store, index, term } = staged;
    this.options.env.report({ kind, store, index, term });
  }
}

type InstallCallback = (error: Error | undefined, outcome: InstallOutcome | undefined) => void;
type ReplicaEndCallback = (error: Error | undefined, hardState: HardState | undefined) => void;

/** What an install needs of the replica that it replaces. */
export interface ReplacedReplica {
  readonly bootstrap: BootstrapRecord;
  readonly currentFile: CurrentFile;
  /** Whether the entry with this index and term is neither in the local log nor already committed. */
  isSnapshotNeeded(index: LogIndex, term: Term): boolean;
  /** The replica's current hard state. */
  hardState(): HardState;
  end(done: ReplicaEndCallback): void;
}

/**
 * Unless the snapshot was installed, the replica continues unchanged and the staging store has been removed.
 */
export type InstallOutcome =
  /** `storage` is the new store and log, which are in use from now on. */
  | { readonly kind: 'installed'; readonly storage: NewStorage }
  /** The snapshot was not needed or not usable. */
  | { readonly kind: 'discarded' }
  /** The disk has no space for the new log. */
  | { readonly kind: 'noSpace' };

/**
 * Installs a staged snapshot if it is still needed. The replica keeps running until every step that may fail
 * harmlessly is done: the store is open and all disk space is allocated. An error, passed to `done` or
 * thrown, stops the node; examples are a store that cannot be closed and a replica that lost a write.
 */
export function installSnapshot(
  options: StorageOptions,
  replaced: ReplacedReplica,
  staged: StagedSnapshot,
  done: InstallCallback,
): void {
  const { stores } = options;
  const { storeName, index, term } = staged;
  const { report } = options.env;
  const discard = (kind: 'discarded' | 'noSpace' = 'discarded'): void => {
    stores.remove(storeName, (error) => {
      // Any remains are reused by the next snapshot or removed at the next start.
      if (error !== undefined) report({ kind: 'snapshotNotRemoved', error: error.message });
      done(undefined, { kind });
    });
  };
  const discardUnneeded = (): void => {
    report({ kind: 'snapshotUnneeded', index });
    discard();
  };
  if (!replaced.isSnapshotNeeded(index, term)) {
    discardUnneeded();
    return;
  }
  openStore(options, storeName, (error, opened) => {
    if (opened === undefined) {
      // A bad staging store does not affect the data in use.
      if (!KvorumError.is(error)) {
        done(error, undefined);
        return;
      }
      report({ kind: 'snapshotUnusable', store: storeName, error: error.message });
      discard(isNoSpace(error) ? 'noSpace' : 'discarded');
      return;
    }
    const { appliedIndex, appliedTerm } = opened.stateMachine;
    assert(
      appliedIndex === index && appliedTerm === term,
      `the store ${storeName} has applied index ${appliedIndex}, expected ${index}`,
    );
    const close = (then: () => void): void => {
      opened.store.close((closeError) => (closeError === undefined ? then() : done(closeError, undefined)));
    };
    // The replica kept running while the store was opened, and may have caught up.
    if (!replaced.isSnapshotNeeded(index, term)) close(discardUnneeded);
    else replaceStorage(options, replaced, staged, opened, done, () => close(() => discard('noSpace')));
  });
}

/** Calls `onNoSpace` if the disk is full. Nothing has changed then, and the replica continues. */
function replaceStorage(
  options: StorageOptions,
  replaced: ReplacedReplica,
  { storeName, index, term }: StagedSnapshot,
  openedStore: OpenedStore,
  done: InstallCallback,
  onNoSpace: () => void,
): void {
  const { bootstrap, currentFile } = replaced;
  const { disk, report } = options.env;
  const makeLog = (promised: HardState): string => {
    const { hardState } = stateAfterSnapshotInstall(promised, { index, term, senderTerm: term });
    return createReplacementLog(options, bootstrap, currentFile, hardState, { index, term });
  };
  const next = { store: storeName, log: nextLogName(currentFile), catchingUp: currentFile.catchingUp };
  const before = replaced.hardState();
  try {
    makeLog(before);
    prepareCurrentFile(disk, next);
  } catch (error) {
    if (!isNoSpace(error)) throw error;
    clearLog(disk, next.log);
    report({ kind: 'installHasNoRoom', store: storeName, error: (error as Error).message });
    onNoSpace();
    return;
  }
  replaced.end((error, promised) => {
    if (promised === undefined) {
      done(error, undefined);
      return;
    }
    // A stopping replica should not change its hard state. If it did, the new log must preserve the change.
    if (!isSameHardState(promised, before)) makeLog(promised);
    commitCurrentFile(disk);
    const storage = { currentFile: next, openedStore, log: openLog(options, bootstrap, next, index) };
    done(undefined, { kind: 'installed', storage });
  });
}

function isSameHardState(a: HardState, b: HardState): boolean {
  return a.currentTerm === b.currentTerm && a.votedFor === b.votedFor && a.commitIndex === b.commitIndex;
}
