// Manages the LevelDB stores of a data directory: `db`, and `db-2`, `db-3` … for stores received as
// snapshots. A store is renamed before it is removed, because LevelDB would open a half-removed store as if
// the missing files had been empty. Directory entries are synced before an operation completes, because
// LevelDB syncs only its own directory.

import { existsSync } from 'node:fs';
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ClosableStore, StoreManager } from '../../kv/store.js';
import { openLevelStore, openFilesMax, type LevelStore } from './store.js';
import { DescriptorReserve } from '../disk/descriptors.js';
import { syncDirectoryAt } from '../disk/node-disk.js';
import { clearOpenAttempts } from './crash-marker.js';
import {
  readUncleanExits,
  recordStoreClosed,
  recordStoreInUse,
  uncleanExitsBeforeVerification,
} from './unclean-exits.js';

interface TrackedStore {
  readonly name: string;
  readonly openPromise: Promise<LevelStore>;
  /** Set once closing starts. The directory is unlocked when it resolves. */
  closePromise: Promise<void> | undefined;
}

export interface LevelStoreManagerOptions {
  /** Defaults to a new instance. The caller closes the one that it passes. */
  readonly descriptors?: DescriptorReserve;
  /** The number of tables that each store keeps open. Default `openFilesMax`. */
  readonly filesMax?: number;
  /** Called before all tables of a store are verified because of repeated unclean exits. */
  readonly onFullVerification?: (store: string) => void;
  /** Tests replace this to inject failures. */
  readonly syncDirectory?: typeof syncDirectoryAt;
}

const storeNamePattern = /^db(-[1-9]\d*)?$/;
const removedStorePattern = /^db(-[1-9]\d*)?\.removed$/;

export class LevelStoreManager implements StoreManager {
  private readonly dataDirectory: string;
  /** The stores that are opening, open or closing. */
  private readonly trackedStores = new Set<TrackedStore>();
  private readonly descriptors: DescriptorReserve;
  private readonly filesMax: number;
  private readonly onFullVerification: LevelStoreManagerOptions['onFullVerification'];
  private readonly syncDirectory: typeof syncDirectoryAt;

  /** `dataDirectory` exists, and this process holds its lock (storage/data-dir/lock.ts). */
  constructor(dataDirectory: string, options: LevelStoreManagerOptions = {}) {
    this.dataDirectory = dataDirectory;
    this.descriptors = options.descriptors ?? new DescriptorReserve();
    this.filesMax = options.filesMax ?? openFilesMax;
    this.onFullVerification = options.onFullVerification;
    this.syncDirectory = options.syncDirectory ?? syncDirectoryAt;
  }

  open(
    name: string,
    done: (error: Error | undefined, store: ClosableStore | undefined) => void,
    onProgress?: () => void,
  ): void {
    // A store of the same name that is still closing holds the directory lock.
    const closing = [...this.trackedStores].filter((other) => other.name === name).map((other) => other.closePromise);
    const opened: TrackedStore = {
      name,
      openPromise: this.openDurably(name, closing, onProgress),
      closePromise: undefined,
    };
    this.trackedStores.add(opened);
    opened.openPromise.then(
      (store) => setImmediate(done, undefined, this.trackStore(opened, store)),
      (error: unknown) => {
        this.trackedStores.delete(opened);
        setImmediate(done, asError(error), undefined);
      },
    );
  }

  list(done: (error: Error | undefined, names: readonly string[]) => void): void {
    this.listAndRemoveLeftovers().then(
      (names) => setImmediate(done, undefined, names),
      (error: unknown) => setImmediate(done, this.storeError('list the stores in', error), []),
    );
  }

  remove(name: string, done: DoneCallback): void {
    this.removeAtomically(name).then(
      () => setImmediate(done, undefined),
      (error: unknown) => setImmediate(done, this.storeError(`remove the store ${name} in`, error)),
    );
  }

  /** Closes the stores that a stopped node left open, and waits for those already closing. */
  async closeAll(): Promise<void> {
    for (const opened of [...this.trackedStores]) {
      const store = await opened.openPromise.catch(() => undefined);
      if (store !== undefined) await this.closeOnce(opened, store);
    }
  }

  private trackStore(opened: TrackedStore, store: LevelStore): ClosableStore {
    return {
      getSync: (key) => store.getSync(key),
      isSlow: (key) => store.isSlow(key),
      fetchRange: (range, done) => store.fetchRange(range, done),
      fetchMany: (keys, done) => store.fetchMany(keys, done),
      writeBatch: (operations, done, isAwaited) => store.writeBatch(operations, done, isAwaited),
      needsRebuild: store.needsRebuild,
      delaysDeletions: () => store.delaysDeletions(),
      reclaimSpace: (freeBytes) => store.reclaimSpace(freeBytes),
      isReclaimingSpace: () => store.reclaimer.isReclaiming,
      bytesOnDisk: () => store.bytesOnDisk(),
      close: (done) => {
        this.closeOnce(opened, store).then(
          () => setImmediate(done, undefined),
          (error: unknown) => setImmediate(done, asError(error)),
        );
      },
    };
  }

  private closeOnce(opened: TrackedStore, store: LevelStore): Promise<void> {
    opened.closePromise ??= closeStore(store)
      .then(() => recordStoreClosed(join(this.dataDirectory, opened.name)))
      .finally(() => this.trackedStores.delete(opened));
    return opened.closePromise;
  }

  private async openDurably(
    name: string,
    closing: readonly (Promise<void> | undefined)[],
    onProgress: (() => void) | undefined,
  ): Promise<LevelStore> {
    // Ignore close errors. LevelDB reports it if the directory is still locked.
    await Promise.allSettled(closing);
    const directory = join(this.dataDirectory, name);
    const isNew = !existsSync(directory);
    const uncleanExits = await readUncleanExits(directory);
    const verifiesAllTables = uncleanExits >= uncleanExitsBeforeVerification;
    if (verifiesAllTables) this.onFullVerification?.(name);
    const store = await openLevelStore(directory, {
      verifiesAllTables,
      descriptors: this.descriptors,
      filesMax: this.filesMax,
      onProgress,
    });
    try {
      if (isNew) await this.syncDataDirectory();
    } catch (error) {
      await closeStore(store).catch(() => undefined);
      throw error;
    }
    await recordStoreInUse(directory, verifiesAllTables ? 0 : uncleanExits);
    return store;
  }

  private async listAndRemoveLeftovers(): Promise<string[]> {
    const list = (): Promise<string[]> => readdir(this.dataDirectory);
    const names = await this.descriptors.retryAsync('list the stores', list);
    // Finish removals that a crash interrupted after the rename.
    for (const name of names) if (removedStorePattern.test(name)) await this.removeDirectory(name);
    return names.filter((name) => storeNamePattern.test(name)).sort();
  }

  private async removeAtomically(name: string): Promise<void> {
    clearOpenAttempts(join(this.dataDirectory, name));
    const removed = `${name}.removed`;
    await this.removeDirectory(removed);
    if (!existsSync(join(this.dataDirectory, name))) return;
    await rename(join(this.dataDirectory, name), join(this.dataDirectory, removed));
    await this.syncDataDirectory();
    await this.removeDirectory(removed);
  }

  private async removeDirectory(name: string): Promise<void> {
    const remove = (): Promise<void> => rm(join(this.dataDirectory, name), { recursive: true, force: true });
    await this.descriptors.retryAsync(`remove ${name}`, remove);
  }

  private syncDataDirectory(): Promise<void> {
    return new Promise((resolve, reject) => {
      const done: DoneCallback = (error) => (error === undefined ? resolve() : reject(error));
      this.syncDirectory(this.dataDirectory, '.', done, this.descriptors);
    });
  }

  private storeError(action: string, cause: unknown): KvorumError {
    if (KvorumError.is(cause)) return cause;
    const { message, code } = asError(cause) as NodeJS.ErrnoException;
    const details = { path: this.dataDirectory, errno: code ?? message };
    return new KvorumError('DISK', `cannot ${action} ${this.dataDirectory}: ${message}`, { details, cause });
  }
}

function closeStore(store: LevelStore): Promise<void> {
  return new Promise((resolve, reject) => {
    store.close((error) => (error === undefined ? resolve() : reject(error)));
  });
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
