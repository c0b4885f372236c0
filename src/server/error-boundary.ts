// The node's error boundary: wraps timer, network, store and disk callbacks. An uncaught error stops this
// node but not the process, which may host several. After the node has stopped no callback runs, so nothing
// more is written.

import type { Disk, DiskFile, DoneCallback, NetworkHandler, NodeTimers } from '../base/env.js';
import type { ClosableStore, StoreManager } from '../kv/store.js';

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

export function guardStores(stores: StoreManager, runGuarded: ErrorBoundary): StoreManager {
  return {
    open: (name, done) => {
      stores.open(name, (error, store) => {
        runGuarded(() => done(error, store === undefined ? undefined : guardStore(store, runGuarded)));
      });
    },
    list: (done) => stores.list(withErrorBoundary(runGuarded, done)),
    remove: (name, done) => stores.remove(name, withErrorBoundary(runGuarded, done)),
  };
}

function guardStore(store: ClosableStore, runGuarded: ErrorBoundary): ClosableStore {
  return {
    getSync: (key) => store.getSync(key),
    isSlow: (key) => store.isSlow?.(key) === true,
    fetchRange: (range, done) => store.fetchRange(range, withErrorBoundary(runGuarded, done)),
    fetchMany: (keys, done) => store.fetchMany(keys, withErrorBoundary(runGuarded, done)),
    writeBatch: (operations, done, isAwaited) =>
      store.writeBatch(operations, withErrorBoundary(runGuarded, done), isAwaited),
    needsRebuild: store.needsRebuild === true,
    delaysDeletions: () => store.delaysDeletions?.() === true,
    reclaimSpace: (freeBytes) => store.reclaimSpace?.(freeBytes),
    bytesOnDisk: () => store.bytesOnDisk(),
    close: (done) => store.close(withErrorBoundary(runGuarded, done)),
  };
}

export function guardDisk(disk: Disk, runGuarded: ErrorBoundary): Disk {
  return {
    openSync: (path, options) => guardFile(disk.openSync(path, options), runGuarded),
    createZeroed: (path, bytes, done) => {
      disk.createZeroed(path, bytes, (error, file) => {
        runGuarded(() => done(error, file === undefined ? undefined : guardFile(file, runGuarded)));
      });
    },
    existsSync: (path) => disk.existsSync(path),
    listSync: (directory) => disk.listSync(directory),
    makeDirectorySync: (directory) => disk.makeDirectorySync(directory),
    renameSync: (from, to) => disk.renameSync(from, to),
    removeSync: (path, options) => disk.removeSync(path, options),
    syncDirectorySync: (directory) => disk.syncDirectorySync(directory),
    syncDirectory: (directory, done) => disk.syncDirectory(directory, withErrorBoundary(runGuarded, done)),
    freeBytes: (done) => disk.freeBytes(withErrorBoundary(runGuarded, done)),
  };
}

function guardFile(file: DiskFile, runGuarded: ErrorBoundary): DiskFile {
  return {
    path: file.path,
    sizeSync: () => file.sizeSync(),
    readSync: (offset, length) => file.readSync(offset, length),
    read: (offset, length, done) => file.read(offset, length, withErrorBoundary(runGuarded, done)),
    write: (offset, parts, done: DoneCallback) => file.write(offset, parts, withErrorBoundary(runGuarded, done)),
    writeSync: (offset, bytes) => file.writeSync(offset, bytes),
    sync: (done: DoneCallback) => file.sync(withErrorBoundary(runGuarded, done)),
    syncSync: () => file.syncSync(),
    closeSync: () => file.closeSync(),
  };
}

function withErrorBoundary<A extends unknown[]>(
  runGuarded: ErrorBoundary,
  done: (...values: A) => void,
): (...values: A) => void {
  return (...values) => runGuarded(() => done(...values));
}
