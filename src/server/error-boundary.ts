// The node's error boundary: wraps timer, network, store and disk callbacks. An uncaught error stops this
// node but not the process, which may host several. After the node has stopped no callback runs, so nothing
// more is written.

import type { Disk, DiskFile, Done, NetworkHandler, NodeTimers } from '../base/env.js';
import type { OpenStore, Stores } from '../kv/store.js';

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
    onPeerDialed: guarded(runGuarded, (link, peer) => handler.onPeerDialed(link, peer)),
    onPeerUnreachable: guarded(runGuarded, (peer) => handler.onPeerUnreachable(peer)),
    onPeerAccepted: guarded(runGuarded, (link) => handler.onPeerAccepted(link)),
    onClientAccepted: guarded(runGuarded, (link) => handler.onClientAccepted(link)),
    onClientDrained: guarded(runGuarded, (link) => handler.onClientDrained(link)),
    onMessage: guarded(runGuarded, (link, message) => handler.onMessage(link, message)),
    onClosed: guarded(runGuarded, (link) => handler.onClosed(link)),
  };
}

export function guardStores(stores: Stores, runGuarded: ErrorBoundary): Stores {
  return {
    open: (name, done) => {
      stores.open(name, (error, store) => {
        runGuarded(() => done(error, store === undefined ? undefined : guardStore(store, runGuarded)));
      });
    },
    list: (done) => stores.list(guarded(runGuarded, done)),
    remove: (name, done) => stores.remove(name, guarded(runGuarded, done)),
  };
}

function guardStore(store: OpenStore, runGuarded: ErrorBoundary): OpenStore {
  return {
    getSync: (key) => store.getSync(key),
    fetchRange: (range, done) => store.fetchRange(range, guarded(runGuarded, done)),
    fetchMany: (keys, done) => store.fetchMany(keys, guarded(runGuarded, done)),
    writeBatch: (operations, done, isAwaited) => store.writeBatch(operations, guarded(runGuarded, done), isAwaited),
    needsRebuild: store.needsRebuild === true,
    reclaimSpace: (freeBytes) => store.reclaimSpace?.(freeBytes),
    bytesOnDisk: () => store.bytesOnDisk(),
    close: (done) => store.close(guarded(runGuarded, done)),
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
    syncDirectory: (directory, done) => disk.syncDirectory(directory, guarded(runGuarded, done)),
    freeBytes: (done) => disk.freeBytes(guarded(runGuarded, done)),
  };
}

function guardFile(file: DiskFile, runGuarded: ErrorBoundary): DiskFile {
  return {
    path: file.path,
    sizeSync: () => file.sizeSync(),
    readSync: (offset, length) => file.readSync(offset, length),
    read: (offset, length, done) => file.read(offset, length, guarded(runGuarded, done)),
    write: (offset, parts, done: Done) => file.write(offset, parts, guarded(runGuarded, done)),
    writeSync: (offset, bytes) => file.writeSync(offset, bytes),
    sync: (done: Done) => file.sync(guarded(runGuarded, done)),
    syncSync: () => file.syncSync(),
    closeSync: () => file.closeSync(),
  };
}

function guarded<A extends unknown[]>(runGuarded: ErrorBoundary, done: (...values: A) => void): (...values: A) => void {
  return (...values) => runGuarded(() => done(...values));
}
