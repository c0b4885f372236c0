// Copies a store into an empty one the way a snapshot does: history and tables are read, the live records and
// tombstones are derived from history, and the result is verified against the applied record's hashes.

import { defined } from '../../base/assert.js';
import type { Done } from '../../base/env.js';
import { checkKnownLevel, type Software } from '../format-level.js';
import { tablePrefixes, viewOfIdleStore } from '../pinned-view.js';
import { failureOf } from '../records/failure.js';
import { recordKinds } from '../record-kinds.js';
import { versionKey, type GcProgress, type Version } from '../records/schema.js';
import { CurrentVersions } from './current-versions.js';
import type { OrderedStore, StoreOperation, StoreRecord, StoreView } from '../store.js';
import type { TableKinds } from '../tables/index.js';
import { SnapshotReader, type ViewState } from './reader.js';
import { prepareStaging } from './staging.js';
import type { SnapshotWriter } from './writer.js';

export interface CopyPlan {
  readonly source: OrderedStore;
  readonly target: OrderedStore;
  readonly software: Software;
  readonly kinds: TableKinds;
  /**
   * Leaves out the history that was compacted, including any that reappeared after its removal. This consults
   * the source's live records; if they are wrong, the copy fails its verification.
   */
  readonly dropsCompacted: boolean;
}

/** One synced batch of the target. */
const chunkLimits = { bytesMax: 4 * 1_048_576, recordsMax: 8_192 };

/**
 * Nothing else may use either store. The target gets its applied record last, and only if the hashes match.
 * `done` gets `CORRUPT` or `PROTOCOL` if the source contradicts itself, `FORMAT`, or an error of a store.
 */
export function copyVerified(plan: CopyPlan, done: Done): void {
  new Copy(plan, done).start();
}

class Copy {
  private readonly plan: CopyPlan;
  private readonly view: StoreView;
  private readonly reader: SnapshotReader;
  private readonly done: Done;
  private writer: SnapshotWriter | undefined;
  private state: ViewState | undefined;
  private part: 'history' | 'tables' = 'history';
  /** Absent if all history is copied. */
  private compacted: { readonly end: string; readonly current: CurrentVersions } | undefined;

  constructor(plan: CopyPlan, done: Done) {
    this.plan = plan;
    this.view = viewOfIdleStore(plan.source, tablePrefixes(plan.kinds));
    this.reader = new SnapshotReader(this.view, chunkLimits, plan.kinds);
    this.done = done;
  }

  start(): void {
    const { target, software, kinds } = this.plan;
    this.reader.readApplied((error, state) => {
      if (state === undefined) return this.finish(error);
      const tooNew = failureOf(() => checkKnownLevel(state.applied.formatLevel, software, 'the store has'));
      if (tooNew !== undefined) return this.finish(tooNew);
      this.state = state;
      prepareStaging(target, { removal: this.planRemoval(state), software, kinds }, (failure, writer) => {
        this.writer = writer;
        this.next(failure);
      });
    });
  }

  /** Decides what history the target will lack. */
  private planRemoval({ applied: { compactedRevision }, removal }: ViewState): GcProgress {
    if (!this.plan.dropsCompacted || compactedRevision === 0) return removal;
    const current = new CurrentVersions(this.view, compactedRevision);
    this.compacted = { end: versionKey(compactedRevision + 1, 0), current };
    return { begun: compactedRevision, done: compactedRevision };
  }

  private readonly next: Done = (error) => {
    if (error !== undefined) return this.finish(error);
    const chunk = this.reader.take();
    if (chunk === 'fill') return this.reader.fill(this.next);
    if (chunk !== 'end' && this.part === 'history') return this.copyHistory(chunk);
    if (chunk !== 'end') return this.write((writer) => writer.takeTables(chunk), this.next);
    if (this.part === 'history') {
      this.part = 'tables';
      this.reader.beginTables();
      return this.next(undefined);
    }
    const { record } = defined(this.state, 'the state of the source');
    this.write(
      (writer) => writer.takeEnd([record]).operations,
      (failure) => this.finish(failure),
    );
  };

  private copyHistory(records: readonly StoreRecord[]): void {
    if (this.compacted === undefined) return this.write((writer) => writer.takeHistory(records), this.next);
    const { end, current } = this.compacted;
    // The reader has verified these records, so decoding does not throw.
    const old = records
      .filter(({ key }) => key < end)
      .map(({ key, value }): Version => recordKinds.version.decode(key, value));
    current.select(old, (error, versions) => {
      if (error !== undefined) return this.finish(error);
      const keptKeys = new Set(versions.map(({ modRevision, sub }) => versionKey(modRevision, sub)));
      const kept = records.filter(({ key }) => key >= end || keptKeys.has(key));
      this.write((writer) => writer.takeHistory(kept), this.next);
    });
  }

  private write(operationsOf: (writer: SnapshotWriter) => readonly StoreOperation[], done: Done): void {
    let operations: readonly StoreOperation[] = [];
    const failure = failureOf(() => {
      operations = operationsOf(defined(this.writer, 'the writer of an empty store'));
    });
    if (failure === undefined) this.plan.target.writeBatch(operations, done, true);
    else done(failure);
  }

  private finish(error: Error | undefined): void {
    this.reader.close();
    this.done(error);
  }
}
