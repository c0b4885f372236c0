// Copies a store into an empty store in the same way as a snapshot transfer. It reads history and the tables,
// derives the live records and tombstones from history, and verifies the result against the hashes in the
// applied record (the store's metadata, `M/applied`).

import { assertDefined } from '../../base/assert.js';
import type { DoneCallback } from '../../base/env.js';
import { checkSupportedLevel, type FormatSupport } from '../format-level.js';
import { tablePrefixes, openIdleStoreView } from '../pinned-view.js';
import { catchKvorumError } from '../records/failure.js';
import { recordKinds } from '../record-kinds.js';
import { computePrunedRevision, versionKey, type GcProgress, type Version } from '../records/schema.js';
import { CurrentVersionFilter } from './current-versions.js';
import type { OrderedStore, StoreOperation, StoreRecord, StoreView } from '../store.js';
import type { TableKinds } from '../tables/index.js';
import { SnapshotReader, type StoreViewMetadata } from './reader.js';
import { prepareStaging } from './staging.js';
import type { SnapshotWriter } from './writer.js';

export interface StoreCopyOptions {
  readonly source: OrderedStore;
  readonly target: OrderedStore;
  readonly formatSupport: FormatSupport;
  readonly tableKinds: TableKinds;
  /**
   * If true, the copy omits compacted history, including records that reappeared after they were deleted. The
   * source's live records decide which versions to keep; if those records are wrong, the copy fails
   * verification.
   */
  readonly dropsCompacted: boolean;
}

/** The size limits of one chunk. Each chunk is written to the target as one synced batch. */
const chunkLimits = { bytesMax: 4 * 1_048_576, recordsMax: 8_192 };

/**
 * Copies the source store into the target. The caller must have exclusive use of both stores. The target's
 * applied record is written last, and only if the hashes match. `done` gets `CORRUPT` or `PROTOCOL` if the
 * source is inconsistent, `FORMAT` if its format level is unsupported, or a store error.
 */
export function copyVerified(plan: StoreCopyOptions, done: DoneCallback): void {
  new StoreCopier(plan, done).start();
}

class StoreCopier {
  private readonly options: StoreCopyOptions;
  private readonly view: StoreView;
  private readonly reader: SnapshotReader;
  private readonly done: DoneCallback;
  private writer: SnapshotWriter | undefined;
  private metadata: StoreViewMetadata | undefined;
  private phase: 'history' | 'tables' = 'history';
  /** Absent if all history is copied. */
  private compactedHistory: { readonly end: string; readonly current: CurrentVersionFilter } | undefined;

  constructor(options: StoreCopyOptions, done: DoneCallback) {
    this.options = options;
    this.view = openIdleStoreView(options.source, tablePrefixes(options.tableKinds));
    this.reader = new SnapshotReader(this.view, chunkLimits, options.tableKinds);
    this.done = done;
  }

  start(): void {
    const { target, formatSupport, tableKinds } = this.options;
    this.reader.readApplied((error, metadata) => {
      if (metadata === undefined) return this.finish(error);
      const tooNew = catchKvorumError(() =>
        checkSupportedLevel(metadata.applied.formatLevel, formatSupport, 'the store has'),
      );
      if (tooNew !== undefined) return this.finish(tooNew);
      this.metadata = metadata;
      prepareStaging(
        target,
        { gcProgress: this.planGcProgress(metadata), formatSupport, tableKinds },
        (failure, writer) => {
          this.writer = writer;
          this.copyNextChunk(failure);
        },
      );
    });
  }

  /** Decides which compacted history the copy omits, and returns the target's garbage collection progress. */
  private planGcProgress({ applied, gcProgress }: StoreViewMetadata): GcProgress {
    const pruned = computePrunedRevision(applied);
    if (!this.options.dropsCompacted || pruned === 0) return gcProgress;
    const current = new CurrentVersionFilter(this.view, pruned);
    this.compactedHistory = { end: versionKey(pruned + 1, 0), current };
    return { startedThroughRevision: pruned, doneThroughRevision: pruned };
  }

  private readonly copyNextChunk: DoneCallback = (error) => {
    if (error !== undefined) return this.finish(error);
    const chunk = this.reader.takeChunk();
    if (chunk === 'fill') return this.reader.fillBuffer(this.copyNextChunk);
    if (chunk !== 'end' && this.phase === 'history') return this.copyHistory(chunk);
    if (chunk !== 'end') return this.write((writer) => writer.addTables(chunk), this.copyNextChunk);
    if (this.phase === 'history') {
      this.phase = 'tables';
      this.reader.beginTables();
      return this.copyNextChunk(undefined);
    }
    const { appliedStoreRecord } = assertDefined(this.metadata, 'the state of the source');
    this.write(
      (writer) => writer.addFinalRecord([appliedStoreRecord]).operations,
      (failure) => this.finish(failure),
    );
  };

  private copyHistory(records: readonly StoreRecord[]): void {
    if (this.compactedHistory === undefined)
      return this.write((writer) => writer.addHistory(records), this.copyNextChunk);
    const { end, current } = this.compactedHistory;
    // The reader has verified these records, so decoding does not throw.
    const old = records
      .filter(({ key }) => key < end)
      .map(({ key, value }): Version => recordKinds.version.decode(key, value));
    current.select(old, (error, versions) => {
      if (error !== undefined) return this.finish(error);
      const keptKeys = new Set(versions.map(({ modRevision, sub }) => versionKey(modRevision, sub)));
      const kept = records.filter(({ key }) => key >= end || keptKeys.has(key));
      this.write((writer) => writer.addHistory(kept), this.copyNextChunk);
    });
  }

  private write(operationsOf: (writer: SnapshotWriter) => readonly StoreOperation[], done: DoneCallback): void {
    let operations: readonly StoreOperation[] = [];
    const failure = catchKvorumError(() => {
      operations = operationsOf(assertDefined(this.writer, 'the writer of an empty store'));
    });
    if (failure === undefined) this.options.target.writeBatch(operations, done, true);
    else done(failure);
  }

  private finish(error: Error | undefined): void {
    this.reader.close();
    this.done(error);
  }
}
