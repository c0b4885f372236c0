// Opens a member's storage: its store and its log, which are opened together and replaced together by a
// snapshot install or a repair. One file names those in use (storage/data-dir/current.ts). Corruption is
// distinguished from other errors here, but not repaired.

import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { StateMachine } from '../../kv/state-machine.js';
import type { ClosableStore, StoreManager } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';
import { stagingStoreName, type CurrentFile } from '../../storage/data-dir/current.js';
import { corruptionFromError, type Corruption } from '../../storage/data-dir/corruption-marker.js';
import type { ServerEnv } from '../events.js';
import { openDataDirLog, type BootOptions, type DataDirMetadata, type OpenedLog } from './data-dir.js';
import { mustRebuildStore, rebuildStore } from './store-rebuild.js';

/** An open store and the state machine loaded from it. */
export interface OpenedStore {
  readonly store: ClosableStore;
  readonly stateMachine: StateMachine;
}

export interface StorageOptions extends BootOptions {
  readonly stores: StoreManager;
}

export type OpenedStorage =
  /** Without a log the node was never part of a cluster. */
  | { readonly kind: 'open'; readonly openedStore: OpenedStore; readonly log: OpenedLog | undefined }
  /** If the store is corrupt, it is closed and `opened` is `undefined`. */
  | { readonly kind: 'corrupt'; readonly corruption: Corruption; readonly openedStore: OpenedStore | undefined };

/**
 * Opens the store and the log. A store that an older release has opened is first rebuilt under another name,
 * so `done` also gets the names now in use. Corruption is passed as a result, any other failure as an error.
 * Errors thrown by `done` are not caught.
 */
export function openStorage(
  options: StorageOptions,
  directory: DataDirMetadata,
  done: (error: Error | undefined, opened: OpenedStorage | undefined, current: CurrentFile) => void,
): void {
  const { currentFile, corruption } = directory;
  const finish = (error: Error | undefined, opened: OpenedStorage | undefined): void =>
    done(error, opened, currentFile);
  if (corruption?.what === 'store') {
    finish(undefined, { kind: 'corrupt', corruption, openedStore: undefined });
    return;
  }
  const loaded = (error: Error | undefined, openedStore: OpenedStore | undefined): void => {
    if (openedStore === undefined) classifyOpenFailure(error, currentFile, undefined, finish);
    else if (corruption !== undefined) finish(undefined, { kind: 'corrupt', corruption, openedStore });
    else openCurrentLog(options, directory, openedStore, finish);
  };
  options.stores.open(currentFile.store, (openError, store) => {
    if (store === undefined) return loaded(openError ?? notOpenedError(currentFile.store), undefined);
    // A node that is not a member yet skips the rebuild: it serves no reads, and it has no `current.json`
    // through which to switch to a rebuilt store.
    if (directory.record?.state !== 'formed' || !mustRebuildStore(store)) return loadStore(options, store, loaded);
    rebuildStore(options, currentFile, store, (error, rebuilt) => {
      if (rebuilt === undefined) loaded(error, undefined);
      else openStorage(options, { ...directory, currentFile: rebuilt }, done);
    });
  });
}

/**
 * Opens a store and loads its state machine, closing the store if that fails. `FORMAT` means that its format
 * level is too new for this software.
 */
export function openStore(
  options: Pick<StorageOptions, 'stores' | 'formatSupport' | 'config'>,
  name: string,
  done: (error: Error | undefined, opened: OpenedStore | undefined) => void,
): void {
  options.stores.open(name, (openError, store) => {
    if (store === undefined) done(openError ?? notOpenedError(name), undefined);
    else loadStore(options, store, done);
  });
}

/** Like `openStore`, for a store that is already open. */
export function loadStore(
  { formatSupport, config }: Pick<StorageOptions, 'formatSupport' | 'config'>,
  store: ClosableStore,
  done: (error: Error | undefined, opened: OpenedStore | undefined) => void,
): void {
  const stateMachine = new StateMachine(store, formatSupport, tableKinds, config.store.cacheBytesMax);
  stateMachine.load((loadError) => {
    if (loadError === undefined) done(undefined, { store, stateMachine });
    else store.close(() => done(loadError, undefined));
  });
}

function notOpenedError(name: string): KvorumError {
  return new KvorumError('INTERNAL', `the store ${name} was not opened`);
}

/**
 * Removes all stores, one at a time, except the one in use and the staging store, which receives snapshots. A
 * failure is logged, and the next start retries.
 */
export function removeUnusedStores(env: ServerEnv, stores: StoreManager, current: CurrentFile, done: () => void): void {
  const failed = (error: Error): void => {
    env.report({ kind: 'unusedStoreNotRemoved', error: error.message });
    done();
  };
  stores.list((error, names) => {
    if (error !== undefined) {
      failed(error);
      return;
    }
    const kept = [current.store, stagingStoreName(current)];
    const unused = names.filter((name) => !kept.includes(name));
    const removed: DoneCallback = (removeError) => {
      const next = unused.shift();
      if (removeError !== undefined) failed(removeError);
      else if (next === undefined) done();
      else stores.remove(next, removed);
    };
    removed(undefined);
  });
}

function openCurrentLog(
  options: StorageOptions,
  directory: DataDirMetadata,
  openedStore: OpenedStore,
  done: (error: Error | undefined, opened: OpenedStorage | undefined) => void,
): void {
  let log: OpenedLog | undefined;
  try {
    log = openDataDirLog(options, directory, openedStore.stateMachine);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    classifyOpenFailure(error, directory.currentFile, openedStore, done);
    return;
  }
  done(undefined, { kind: 'open', openedStore, log });
}

function classifyOpenFailure(
  error: Error | undefined,
  current: CurrentFile,
  openedStore: OpenedStore | undefined,
  done: (error: Error | undefined, opened: OpenedStorage | undefined) => void,
): void {
  const corruption = corruptionFromError(error, current);
  if (corruption === undefined) done(error, undefined);
  else done(undefined, { kind: 'corrupt', corruption, openedStore });
}
