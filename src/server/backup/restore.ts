// Builds a new store from a backup. A partial store is never valid, because the record that holds the applied
// index is written last. A partial store is removed on failure, or by the next attempt.

import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { BackupDecoder, type BackupPart } from '../../backup/decoder.js';
import type { BackupHeader } from '../../backup/header.js';
import type { AccessChange } from '../../kv/access/model.js';
import type { FormatSupport } from '../../kv/format-level.js';
import type { LeasedKeyCounts, RestorePlan } from '../../kv/backup/types.js';
import { RestoreWriter, type RestoredState } from '../../kv/backup/writer.js';
import type { ClosableStore, StoreManager } from '../../kv/store.js';
import { PipelinedWriter } from './pipelined-writer.js';

export interface RestoreOptions {
  readonly stores: StoreManager;
  /** The store to create. An existing store of this name is removed. */
  readonly storeName: string;
  readonly formatSupport: FormatSupport;
  /** The current wall-clock time on this machine. */
  readonly wallTimeMs: number;
  /** The memory of one write batch. Default 16 MiB. */
  readonly batchBytesMax?: number;
  /** Allows a salvaged backup. Default `false`. */
  readonly acceptDataLoss?: boolean;
  /** Replaces the backup's users and roles, and enables access control. */
  readonly initialAccess?: readonly AccessChange[] | undefined;
  /** The newest revision of an earlier restore, if it is known. Otherwise only the clock separates two restores. */
  readonly issuedRevision?: number | undefined;
  /** Default: the whole backup, with the default rule for revisions. */
  readonly plan?: RestorePlan | undefined;
  /** Supplies the next bytes of the backup, or `undefined` at its end. */
  read(done: (error: Error | undefined, bytes: Uint8Array | undefined) => void): void;
}

/** A closed, durable store that holds the state at `index`. A new cluster can start from it. */
export interface RestoredStore extends RestoredState {
  readonly storeName: string;
  /** Identifies the source cluster, whose clients must not mistake the new cluster for it. */
  readonly header: BackupHeader;
  readonly leasedKeyCounts: LeasedKeyCounts;
}

type RestoreCallback = (error: Error | undefined, restored: RestoredStore | undefined) => void;

const batchBytesDefault = 16 * 1_048_576;

/**
 * `done` receives `CORRUPT` for a corrupt or incomplete backup, `FORMAT` for one from newer software, and any
 * error of `read` or the stores.
 */
export function restoreStore(options: RestoreOptions, done: RestoreCallback): void {
  const { stores, storeName } = options;
  stores.remove(storeName, (removeError) => {
    if (removeError !== undefined) return done(removeError, undefined);
    stores.open(storeName, (openError, store) => {
      if (store === undefined) done(openError, undefined);
      else new RestoreRun(options, store, done).readNext();
    });
  });
}

/** Throws `CONFIG` for a salvaged backup, unless the operator accepts its losses. */
export function checkDataLossAccepted({ salvage }: BackupHeader, acceptDataLoss = false): void {
  if (salvage === undefined || acceptDataLoss) return;
  throw new KvorumError(
    'CONFIG',
    `the backup was salvaged from a corrupt data directory and is incomplete (lost: ${salvage.lost.join('; ')}): use a complete backup, or add --accept-data-loss`,
  );
}

class RestoreRun {
  private readonly options: RestoreOptions;
  private readonly store: ClosableStore;
  private readonly batches: PipelinedWriter;
  private readonly done: RestoreCallback;
  private readonly decoder = new BackupDecoder();
  private header: BackupHeader | undefined;
  private writer: RestoreWriter | undefined;

  constructor(options: RestoreOptions, store: ClosableStore, done: RestoreCallback) {
    this.options = options;
    this.store = store;
    this.batches = new PipelinedWriter(store);
    this.done = done;
  }

  readNext(): void {
    this.options.read((error, bytes) => {
      if (error !== undefined) this.fail(error);
      else if (bytes === undefined) this.runOrFail(() => this.end());
      else this.applyParts(this.decoder.push(bytes));
    });
  }

  private applyParts(parts: Iterator<BackupPart>): void {
    const { batchBytesMax = batchBytesDefault } = this.options;
    this.runOrFail(() => {
      for (let next = parts.next(); next.done !== true; next = parts.next()) {
        this.applyPart(next.value);
        if ((this.writer?.batchBytes ?? 0) < batchBytesMax) continue;
        this.writeBatch(() => this.applyParts(parts));
        return;
      }
      this.readNext();
    });
  }

  private applyPart(part: BackupPart): void {
    if (part.kind === 'header') {
      const { wallTimeMs, formatSupport, initialAccess, issuedRevision, plan } = this.options;
      checkDataLossAccepted(part.header, this.options.acceptDataLoss);
      this.header = part.header;
      this.writer = new RestoreWriter(
        this.batches,
        part.header,
        wallTimeMs,
        formatSupport,
        initialAccess,
        issuedRevision,
        plan,
      );
    } else if (part.kind !== 'end') {
      this.writer?.addPart(part);
    }
  }

  private end(): void {
    this.decoder.end();
    const { writer, header } = this;
    if (writer === undefined || header === undefined) throw new KvorumError('INTERNAL', 'the backup has no header');
    if (writer.settleLeases()) {
      this.writeBatch(() => this.runOrFail(() => this.end()));
      return;
    }
    const state = writer.end();
    this.writeLastBatch(() => {
      const { storeName } = this.options;
      this.store.close((error) => {
        if (error === undefined)
          this.done(undefined, { ...state, storeName, header, leasedKeyCounts: writer.leasedKeyCounts });
        else this.done(error, undefined);
      });
    });
  }

  private writeLastBatch(then: () => void): void {
    this.writeBatch(() => this.batches.drain((error) => (error === undefined ? then() : this.fail(error))));
  }

  /** Calls `then` while the batch is still being written. */
  private writeBatch(then: () => void): void {
    const operations = this.writer?.takeBatch() ?? [];
    const done: DoneCallback = (error) => (error === undefined ? then() : this.fail(error));
    this.batches.write(operations, done);
  }

  /**
   * A `KvorumError` means a bad backup and fails the restore. Any other exception is a bug and propagates.
   */
  private runOrFail(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.fail(error);
    }
  }

  /** Removes the partial store and reports the original error, even if the cleanup fails too. */
  private fail(error: Error): void {
    const removed: DoneCallback = () => this.done(error, undefined);
    this.batches.drain(() => this.store.close(() => this.options.stores.remove(this.options.storeName, removed)));
  }
}
