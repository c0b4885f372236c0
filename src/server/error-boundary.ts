// The node's error boundary: wraps timer, network, store and disk callbacks. An uncaught error stops this
// node but not the process, which may host several. After the node has stopped no callback runs, so nothing
// more is written. Every storage call passes through here, so this is also where they are timed.

import type { Disk, DiskFile, NetworkHandler, NodeTimers } from '../base/env.js';
import type { ClosableStore, StoreManager } from '../kv/store.js';
import { untimedCalls, type StorageCallTimer } from './resources/storage-calls.js';

/** Runs `run` unless the node has stopped, and stops the node if it throws. */
export type ErrorBoundary = (run: () => void) => void;

export function guardTimers(timers: NodeTimers, runGuarded: ErrorBoundary): NodeTimers {
  return {
    set: (delayMs, callback) => timers.set(delayMs, () => runGuarded(callback)),
    clear: (handle) => timers.clear(handle),
    defer: (callback) => timers.defer(() => runGuarded(callback)),
    atTickEnd: (callback) => timers.atTickEnd(() => runGuarded(callback)),
  };
}

export function guardNetwork(handler: NetworkHandler, runGuarded: ErrorBoundary): NetworkHandler {
  return {
    onPeerDialed: withErrorBoundary(runGuarded, (link, peer) => handler.onPeerDialed(link, peer)),
    onPeerUnreachable: withErrorBoundary(runGuarded, (peer) => handler.onPeerUnreachable(peer)),
    onPeerAccepted: withErrorBoundary(runGuarded, (link) => handler.onPeerAccepted(link)),
    onClientAccepted: withErrorBoundary(runGuarded, (link) => handler.onClientAccepted(link)),
    onClientDrained: withErrorBoundary(runGuarded, (link) => handler.onClientDrained(link)),
    onMessage: withErrorBoundary(runGuarded, (link, message) => handler.onMessage(link, message)),
    onClosed: withErrorBoundary(runGuarded, (link) => handler.onClosed(link)),
  };
}

export function guardStores(
  stores: StoreManager,
  runGuarded: ErrorBoundary,
  calls: StorageCallTimer = untimedCalls,
): StoreManager {
  const call = guardedCaller(runGuarded, calls);
  return {
    open: (name, done) =>
      call<[Error | undefined, ClosableStore | undefined]>(
        'opening of',
        `the store ${name}`,
        (end, onProgress) => stores.open(name, end, onProgress),
        (error, store) => done(error, store && guardStore(store, `the store ${name}`, runGuarded, calls)),
      ),
    list: (done) => call('listing of', 'the stores', (end) => stores.list(end), done),
    remove: (name, done) => call('removal of', `the store ${name}`, (end) => stores.remove(name, end), done),
  };
}

function guardStore(
  store: ClosableStore,
  name: string,
  runGuarded: ErrorBoundary,
  calls: StorageCallTimer,
): ClosableStore {
  const call = guardedCaller(runGuarded, calls);
  return {
    getSync: (key) => calls.timeBlocking('read of', name, () => store.getSync(key)),
    isSlow: (key) => store.isSlow?.(key) === true,
    fetchRange: (range, done) => call('read of', name, (end) => store.fetchRange(range, end), done),
    fetchMany: (keys, done) => call('read of', name, (end) => store.fetchMany(keys, end), done),
    writeBatch: (operations, done, isAwaited) =>
      call('batch write to', name, (end) => store.writeBatch(operations, end, isAwaited), done),
    needsRebuild: store.needsRebuild === true,
    delaysDeletions: () => store.delaysDeletions?.() === true,
    reclaimSpace: (freeBytes) => store.reclaimSpace?.(freeBytes),
    isReclaimingSpace: () => store.isReclaimingSpace?.() === true,
    bytesOnDisk: () => store.bytesOnDisk(),
    close: (done) => call('closing of', name, (end) => store.close(end), done),
  };
}

export function guardDisk(disk: Disk, runGuarded: ErrorBoundary, calls: StorageCallTimer = untimedCalls): Disk {
  const call = guardedCaller(runGuarded, calls);
  return {
    openSync: (path, options) =>
      guardFile(
        calls.timeBlocking('opening of', path, () => disk.openSync(path, options)),
        runGuarded,
        calls,
      ),
    createZeroed: (path, bytes, done) =>
      call<[Error | undefined, DiskFile | undefined]>(
        'creation of',
        path,
        (end, onProgress) => disk.createZeroed(path, bytes, end, onProgress),
        (error, file) => done(error, file && guardFile(file, runGuarded, calls)),
      ),
    existsSync: (path) => calls.timeBlocking('listing of', path, () => disk.existsSync(path)),
    listSync: (path) => calls.timeBlocking('listing of', directoryName(path), () => disk.listSync(path)),
    makeDirectorySync: (path) =>
      calls.timeBlocking('creation of', directoryName(path), () => disk.makeDirectorySync(path)),
    renameSync: (from, to) => calls.timeBlocking('renaming of', from, () => disk.renameSync(from, to)),
    removeSync: (path, options) => calls.timeBlocking('removal of', path, () => disk.removeSync(path, options)),
    syncDirectorySync: (path) => calls.timeBlocking('sync of', directoryName(path), () => disk.syncDirectorySync(path)),
    syncDirectory: (path, done) => call('sync of', directoryName(path), (end) => disk.syncDirectory(path, end), done),
    freeBytes: (done) => call('free space check of', directoryName('.'), (end) => disk.freeBytes(end), done),
  };
}

function guardFile(file: DiskFile, runGuarded: ErrorBoundary, calls: StorageCallTimer): DiskFile {
  const call = guardedCaller(runGuarded, calls);
  const { path } = file;
  return {
    path,
    sizeSync: () => calls.timeBlocking('read of', path, () => file.sizeSync()),
    readSync: (offset, length) => calls.timeBlocking('read of', path, () => file.readSync(offset, length)),
    read: (offset, length, done) => call('read of', path, (end) => file.read(offset, length, end), done),
    write: (offset, parts, done) => call('write to', path, (end) => file.write(offset, parts, end), done),
    writeIfSmall: (offset, parts) =>
      calls.timeBlocking('write to', path, () => file.writeIfSmall?.(offset, parts) === true),
    writeSync: (offset, bytes) => calls.timeBlocking('write to', path, () => file.writeSync(offset, bytes)),
    sync: (done) => call('sync of', path, (end) => file.sync(end), done),
    syncSync: () => calls.timeBlocking('sync of', path, () => file.syncSync()),
    closeSync: () => calls.timeBlocking('closing of', path, () => file.closeSync()),
  };
}

function directoryName(path: string): string {
  return path === '.' ? 'the data directory' : `the directory ${path}`;
}

/** Returns a function that starts a timed call whose callback runs inside the error boundary. */
function guardedCaller(runGuarded: ErrorBoundary, calls: StorageCallTimer): StorageCallTimer['time'] {
  return (action, target, start, done) => calls.time(action, target, start, withErrorBoundary(runGuarded, done));
}

function withErrorBoundary<A extends unknown[]>(
  runGuarded: ErrorBoundary,
  done: (...values: A) => void,
): (...values: A) => void {
  return (...values) => runGuarded(() => done(...values));
}
