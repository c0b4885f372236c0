// Prepares a staging store, the store into which a snapshot is received, to resume the transfer. Wherever a
// crash interrupted the transfer, preparation leaves the store with history through some position and the
// content hash of that history, but with no table records and no applied record (`M/applied`).
//
// The recorded position is trusted only if the store's last history record confirms it. A transfer is not
// resumed if the new sender has garbage-collected different records than the previous one.

import type { DoneCallback } from '../../base/env.js';
import type { FormatSupport } from '../format-level.js';
import { catchKvorumError } from '../records/failure.js';
import {
  appliedKey,
  corruptRecordError,
  decodeApplied,
  decodeGcProgress,
  decodeStaging,
  encodeStaging,
  prefixRange,
  lastHistoryRecordRange,
  historyPageRange,
  parseHistoryKey,
  gcProgressKey,
  stagingKey,
  subRevisionMax,
  tombstoneRange,
  type HistoryPosition,
  type GcProgress,
  type StagingRecord,
} from '../records/schema.js';
import { SnapshotWriter } from './writer.js';
import type { OrderedStore, StoreOperation, StoreRecord } from '../store.js';
import { orderedKinds, type TableKinds } from '../tables/index.js';
import type { TableKind } from '../tables/table.js';

const startPosition: HistoryPosition = { revision: 0, sub: 0 };

/** Records deleted per batch. A session record can be 61 KB, and range reads include the values. */
const pageRecordsMax = 64;

/** Describes the snapshot that the store will receive. */
export interface StagingOptions {
  /** The garbage collection progress of the incoming history. */
  readonly gcProgress: GcProgress;
  /** The incoming history has exactly the gaps of the history that the store last received. Default `false`. */
  readonly isSameHistory?: boolean;
  readonly formatSupport: FormatSupport;
  readonly tableKinds: TableKinds;
}

/**
 * Prepares a store for a snapshot, and passes `done` the writer that resumes it. `done` gets neither a writer
 * nor an error if the received and incoming history were garbage-collected differently; the snapshot must
 * then restart in an empty store. The caller must have exclusive use of the store. Fails with `CORRUPT` if
 * the store is inconsistent, or with a store error.
 */
export function prepareStaging(
  store: OrderedStore,
  plan: StagingOptions,
  done: (error: Error | undefined, writer: SnapshotWriter | undefined) => void,
): void {
  store.fetchMany([stagingKey, appliedKey, gcProgressKey], (error, [staging, applied, gcProgress]) => {
    if (error !== undefined) return done(error, undefined);
    let recorded: RecordedProgress | undefined;
    const failure = catchKvorumError(() => {
      recorded = readProgress(staging, applied, gcProgress);
    });
    if (failure !== undefined) return done(failure, undefined);
    // Ignore later records, which an interrupted batch left behind.
    store.fetchRange(lastHistoryRecordRange(recorded), (rangeError, records) => {
      if (rangeError !== undefined) return done(rangeError, undefined);
      let found: StagingRecord | undefined;
      const corruption = catchKvorumError(() => {
        found = verifyProgress(recorded, records[0], plan.gcProgress);
      });
      if (found === undefined) done(corruption, undefined);
      else if (plan.isSameHistory !== true && !canResume(found, plan.gcProgress)) done(undefined, undefined);
      else beginStaging(store, found, plan, done);
    });
  });
}

/**
 * A transfer can resume if both histories lack the same records, or all removed records precede the resume
 * position. Then no incoming record refers to one that is unexpectedly missing.
 */
function canResume(
  { revision, gcProgress }: StagingRecord,
  { startedThroughRevision, doneThroughRevision }: GcProgress,
): boolean {
  const isSame =
    gcProgress.startedThroughRevision === startedThroughRevision &&
    gcProgress.doneThroughRevision === doneThroughRevision &&
    startedThroughRevision === doneThroughRevision;
  return isSame || revision === 0 || Math.max(gcProgress.startedThroughRevision, startedThroughRevision) < revision;
}

function beginStaging(
  store: OrderedStore,
  staging: StagingRecord,
  { formatSupport, tableKinds }: StagingOptions,
  done: (error: Error | undefined, writer: SnapshotWriter | undefined) => void,
): void {
  // Delete the applied record first, so that a crash cannot leave it with incomplete tables.
  const operations: StoreOperation[] = [
    { type: 'put', key: stagingKey, value: encodeStaging(staging) },
    { type: 'delete', key: appliedKey },
    { type: 'delete', key: gcProgressKey },
  ];
  store.writeBatch(operations, (error) => {
    if (error !== undefined) return done(error, undefined);
    removeHistoryAfter(store, staging, (leftError) => {
      if (leftError !== undefined) return done(leftError, undefined);
      removeTables(store, [...orderedKinds(tableKinds)], (failure) => {
        if (failure !== undefined) return done(failure, undefined);
        store.fetchRange(tombstoneRange('', undefined, 1, false), (readError, { length }) => {
          let writer: SnapshotWriter | undefined;
          const create = (): void => {
            writer = new SnapshotWriter(store, staging, length > 0, formatSupport, tableKinds);
          };
          const writerError = readError ?? catchKvorumError(create);
          done(writerError, writer);
        });
      });
    });
  });
}

/**
 * The position through which the store claims to hold history. `isComplete` means through the end of that
 * revision.
 */
interface RecordedProgress extends StagingRecord {
  readonly isComplete: boolean;
}

function readProgress(
  staging: Uint8Array | undefined,
  applied: Uint8Array | undefined,
  gcProgress: Uint8Array | undefined,
): RecordedProgress | undefined {
  if (staging !== undefined) return { ...decodeStaging(staging), isComplete: false };
  if (applied === undefined) return undefined;
  // The snapshot was received in full, but the node stopped before installing it.
  const { revision, contentHashHigh, contentHashLow, compactedRevision } = decodeApplied(applied);
  const content = { contentHashHigh, contentHashLow };
  return {
    revision,
    sub: subRevisionMax,
    ...content,
    gcProgress: decodeGcProgress(gcProgress),
    compactedRevision,
    isComplete: true,
  };
}

/**
 * Checks the recorded position against `last`, the last history record, and throws CORRUPT if they disagree.
 * An empty store adopts `gcProgress` from the incoming history.
 */
function verifyProgress(
  recorded: RecordedProgress | undefined,
  last: StoreRecord | undefined,
  gcProgress: GcProgress,
): StagingRecord {
  const position = last === undefined ? startPosition : parseHistoryKey(last.key);
  if (position === undefined) throw corruptRecordError(last?.key ?? '', 'is not a history record');
  const empty = {
    ...startPosition,
    contentHashHigh: 0,
    contentHashLow: 0,
    gcProgress,
    compactedRevision: 0,
    isComplete: false,
  };
  const { isComplete, ...staging } = recorded === undefined || recorded.revision === 0 ? empty : recorded;
  const { revision, sub } = staging;
  if (revision === position.revision && (isComplete || sub === position.sub)) return { ...staging, sub: position.sub };
  // The sender had garbage-collected the last records.
  const isRemoved =
    sub === subRevisionMax && position.revision < revision && revision <= staging.gcProgress.startedThroughRevision;
  if (isRemoved) return staging;
  const actual = `${position.revision}.${position.sub}`;
  throw corruptRecordError(stagingKey, `refers to position ${revision}.${sub}, but history ends at ${actual}`);
}

/**
 * Deletes the history records that an interrupted batch left behind. If the next sender has garbage-collected
 * those records, nothing would overwrite or remove them.
 */
function removeHistoryAfter(store: OrderedStore, position: HistoryPosition, done: DoneCallback): void {
  store.fetchRange(historyPageRange(position, Number.MAX_SAFE_INTEGER - 1), (error, records) => {
    if (error !== undefined || records.length === 0) return done(error);
    const operations = records.map(({ key }): StoreOperation => ({ type: 'delete', key }));
    store.writeBatch(operations, (writeError) => {
      if (writeError !== undefined) done(writeError);
      else removeHistoryAfter(store, position, done);
    });
  });
}

/** Deletes all table records, so that tables from different views never mix. */
function removeTables(store: OrderedStore, left: TableKind[], done: DoneCallback): void {
  const [kind] = left;
  if (kind === undefined) return done(undefined);
  store.fetchRange(prefixRange(kind.recordKind.keyOrPrefix, '', pageRecordsMax), (error, records) => {
    if (error !== undefined) return done(error);
    if (records.length === 0) {
      left.shift();
      removeTables(store, left, done);
      return;
    }
    const operations = records.map(({ key }): StoreOperation => ({ type: 'delete', key }));
    store.writeBatch(operations, (writeError) => {
      if (writeError !== undefined) return done(writeError);
      removeTables(store, left, done);
    });
  });
}
