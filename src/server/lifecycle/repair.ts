// Gives a member with a corrupt log or store new storage to restart from: its intact local data, and a hard
// state that covers every vote it may have forgotten (recovery-rule.ts). The node switches to the new storage
// only once that storage is durable, so after a crash the corruption is found again.

import { KvorumError } from '../../base/errors.js';
import type { Term } from '../../raft/types.js';
import {
  commitCurrentFile,
  prepareCurrentFile,
  stagingStoreName,
  type CurrentFile,
} from '../../storage/data-dir/current.js';
import { clearCorruptionMarker, type Corruption } from '../../storage/data-dir/corruption-marker.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import type { LogBase } from '../../storage/wal/wal.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';
import { bootstrapTerm, createReplacementLog, openLog, type OpenedLog } from './data-dir.js';
import { openStore, type OpenedStore, type StorageOptions } from './storage.js';

export interface RepairRequest {
  readonly bootstrap: BootstrapRecord;
  readonly currentFile: CurrentFile;
  readonly corruption: Corruption;
  /** Present when the store is intact. */
  readonly openedStore: OpenedStore | undefined;
  /** An upper bound on the term of any forgotten vote that helped to elect a leader. */
  readonly termFloor: Term;
}

/** The store and log that are in use from now on. */
export interface NewStorage {
  readonly currentFile: CurrentFile;
  readonly openedStore: OpenedStore;
  readonly log: OpenedLog;
}

/**
 * `done` gets `DISK` on an I/O error. If the disk was full (storage/disk/errno.ts), nothing has changed
 * and the call can be retried.
 */
export function repairStorage(
  options: StorageOptions,
  request: RepairRequest,
  done: (error: Error | undefined, storage: NewStorage | undefined) => void,
): void {
  const { currentFile, openedStore } = request;
  if (openedStore !== undefined) {
    const next = prepareRepair(options, request, currentFile.store, openedStore);
    if (next instanceof KvorumError) done(next, undefined);
    else done(undefined, commitRepair(options, request, next, openedStore));
    return;
  }
  const { stores } = options;
  const name = stagingStoreName(currentFile);
  // The staging store may hold a partial snapshot, and the new store must start empty.
  stores.remove(name, (removeError) => {
    if (removeError !== undefined) {
      done(removeError, undefined);
      return;
    }
    openStore(options, name, (error, empty) => {
      if (empty === undefined) {
        done(error, undefined);
        return;
      }
      const next = prepareRepair(options, request, name, empty);
      if (next instanceof KvorumError) empty.store.close((closeError) => done(closeError ?? next, undefined));
      else done(undefined, commitRepair(options, request, next, empty));
    });
  });
}

/** Allocates all disk space for the new storage, or returns the out-of-space error. */
function prepareRepair(
  options: StorageOptions,
  { bootstrap, currentFile, termFloor }: RepairRequest,
  store: string,
  opened: OpenedStore,
): CurrentFile | KvorumError {
  const { disk } = options.env;
  const { appliedIndex: index, appliedTerm: term } = opened.stateMachine;
  const base: LogBase | undefined = index > 0 ? { index, term } : undefined;
  // Recording a vote for itself keeps this node from voting for another one in that term.
  const currentTerm = Math.max(termFloor, base?.term ?? bootstrapTerm);
  const hardState = { currentTerm, votedFor: options.nodeId, commitIndex: base?.index ?? 1 };
  try {
    const log = createReplacementLog(options, bootstrap, currentFile, hardState, base);
    const next: CurrentFile = { store, log, catchingUp: true };
    prepareCurrentFile(disk, next);
    return next;
  } catch (error) {
    if (!KvorumError.is(error) || !isNoSpace(error)) throw error;
    return error;
  }
}

/** Switches to the prepared storage. */
function commitRepair(
  options: StorageOptions,
  { bootstrap }: RepairRequest,
  next: CurrentFile,
  openedStore: OpenedStore,
): NewStorage {
  const { disk } = options.env;
  commitCurrentFile(disk);
  clearCorruptionMarker(disk);
  return {
    currentFile: next,
    openedStore,
    log: openLog(options, bootstrap, next, openedStore.stateMachine.appliedIndex),
  };
}

/** The error to stop with when no peer can supply the corrupt data. */
export function unrepairableError(corruption: Corruption, isMember: boolean): KvorumError {
  const why = isMember ? 'the cluster has no other member' : 'this node is not a member of a cluster yet';
  return new KvorumError(
    'CORRUPT',
    `${corruption.message}; no peer can repair the damaged data because ${why}: restore the data directory, or replace the node`,
    { details: { ...corruption } },
  );
}
