// The store into which a snapshot is received. It is opened on first use, prepared for each snapshot, and
// closed after a failure. Only one operation may run at a time: callers wait until `isBusy` is false.

import { assert, assertDefined } from '../../base/assert.js';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { FormatSupport } from '../../kv/format-level.js';
import type { GcProgress } from '../../kv/records/schema.js';
import { prepareStaging } from '../../kv/snapshot/staging.js';
import type { SnapshotWriter } from '../../kv/snapshot/writer.js';
import type { ClosableStore, StoreOperation, StoreManager } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';

export class StagingStore {
  private readonly stores: StoreManager;
  private readonly formatSupport: FormatSupport;
  private readonly currentName: () => string;
  /**
   * The open store and its name. The name is kept here because `currentName` may change while the store is
   * open.
   */
  private openStore: { readonly name: string; readonly store: ClosableStore } | undefined;
  private preparedWriter: SnapshotWriter | undefined;
  private busy = false;
  /** The source for which the open store was last prepared. */
  private sourceId: string | undefined;

  /** `currentName` names the store to open next, or to remove if none is open. */
  constructor(stores: StoreManager, formatSupport: FormatSupport, currentName: () => string) {
    this.stores = stores;
    this.formatSupport = formatSupport;
    this.currentName = currentName;
  }

  get isBusy(): boolean {
    return this.busy;
  }

  /** The size of the open store's files when last measured. */
  get bytesOnDisk(): number {
    return this.openStore?.store.bytesOnDisk() ?? 0;
  }

  /** The writer from the last `prepare`. `undefined` before that, and after the store is closed. */
  get writer(): SnapshotWriter | undefined {
    return this.preparedWriter;
  }

  /**
   * Opens the store if needed, and prepares it for a snapshot with the given garbage collection progress. Existing
   * contents that do not match that state are discarded. Fails with `CORRUPT` or a store error. Two snapshots with the
   * same `sourceId` come from one store, which has removed no history between them.
   */
  prepare(gcProgress: GcProgress, sourceId: string | undefined, done: DoneCallback): void {
    const isSameHistory = this.preparedWriter !== undefined && sourceId !== undefined && sourceId === this.sourceId;
    this.sourceId = sourceId;
    this.preparedWriter = undefined;
    const finish = this.beginOperation((error) => {
      if (error !== undefined || this.preparedWriter !== undefined) return done(error);
      this.remove((failure) => (failure === undefined ? this.prepare(gcProgress, sourceId, done) : done(failure)));
    });
    this.open((error, store) => {
      if (store === undefined) return finish(error);
      const plan = { gcProgress, isSameHistory, formatSupport: this.formatSupport, tableKinds };
      prepareStaging(store, plan, (failure, writer) => {
        this.preparedWriter = writer;
        finish(failure);
      });
    });
  }

  write(operations: readonly StoreOperation[], done: DoneCallback): void {
    const { store } = assertDefined(this.openStore, 'the staging store');
    store.writeBatch(operations, this.beginOperation(done), true);
  }

  /** Closes the store if it is open, keeps it on disk, and passes its name to `done`. */
  close(done: (error: Error | undefined, name: string) => void): void {
    const { openStore } = this;
    const name = openStore?.name ?? this.currentName();
    this.openStore = undefined;
    this.preparedWriter = undefined;
    const finish = this.beginOperation((error) => done(error, name));
    if (openStore === undefined) finish(undefined);
    else openStore.store.close(finish);
  }

  /** Closes the store if it is open, and removes it. */
  remove(done: DoneCallback): void {
    this.close((_error, name) => this.stores.remove(name, this.beginOperation(done)));
  }

  /** Removes an unused staging store from disk. `removed` is true if there was one. */
  removeLeftOver(done: (error: Error | undefined, removed: boolean) => void): void {
    const finish = this.beginOperation(() => undefined);
    this.stores.list((error, names) => {
      finish(undefined);
      if (error !== undefined || !names.includes(this.currentName())) return done(error, false);
      this.remove((failure) => done(failure, failure === undefined));
    });
  }

  private open(done: (error: Error | undefined, store: ClosableStore | undefined) => void): void {
    if (this.openStore !== undefined) return done(undefined, this.openStore.store);
    const name = this.currentName();
    this.stores.open(name, (error, store) => {
      if (store !== undefined) this.openStore = { name, store };
      done(error ?? missingStoreError(store, name), store);
    });
  }

  private beginOperation(done: DoneCallback): DoneCallback {
    assert(!this.busy, 'two concurrent operations on the staging store');
    this.busy = true;
    return (error) => {
      this.busy = false;
      done(error);
    };
  }
}

function missingStoreError(store: ClosableStore | undefined, name: string): KvorumError | undefined {
  return store === undefined ? new KvorumError('DISK', `the store ${name} was not opened`) : undefined;
}
