// Prepares a staging store to resume receiving a snapshot. Wherever a crash interrupted it, the store is left
// with history through some position and its content hash, but no table records and no applied record.
//
// The recorded position is trusted only if the store's last history record confirms it. A transfer is not
// resumed if the new sender has garbage-collected different records than the previous one.

import type { Done } from '../../base/env.js';
import type { Software } from '../format-level.js';
import { failureOf } from '../records/failure.js';
import {
  appliedKey,
  corrupt,
  decodeApplied,
  decodeRemoval,
  decodeStaging,
  encodeStaging,
  folderRange,
  historyEnd,
  historyPage,
  placeOf,
  removalKey,
  stagingKey,
  subMax,
  tombstoneRange,
  type HistoryPlace,
  type RemovalRecord,
  type StagingRecord,
} from '../records/schema.js';
import { SnapshotWriter } from './writer.js';
import type { OrderedStore, StoreOperation, StoreRecord } from '../store.js';
import { orderedKinds, type TableKinds } from '../tables/index.js';
import type { TableKind } from '../tables/table.js';

const nothing: HistoryPlace = { revision: 0, sub: 0 };

/** Records deleted per batch. A session record can be 61 KB, and range reads include the values. */
const pageRecords = 64;

/** Describes the snapshot that the store will receive. */
export interface StagingPlan {
  /** The garbage collection progress of the incoming history. */
  readonly removal: RemovalRecord;
  readonly software: Software;
  readonly kinds: TableKinds;
}

/**
 * Prepares a store for a snapshot, and passes `done` the writer that resumes it. `done` gets neither a writer
 * nor an error if the received and incoming history were garbage-collected differently; the snapshot must
 * then restart in an empty store. The caller must have exclusive use of the store. Fails with `CORRUPT` if
 * the store is inconsistent, or with a store error.
 */
export function prepareStaging(
  store: OrderedStore,
  plan: StagingPlan,
  done: (error: Error | undefined, writer: SnapshotWriter | undefined) => void,
): void {
  store.fetchMany([stagingKey, appliedKey, removalKey], (error, [staging, applied, removal]) => {
    if (error !== undefined) return done(error, undefined);
    let told: Told | undefined;
    const failure = failureOf(() => {
      told = toldBy(staging, applied, removal);
    });
    if (failure !== undefined) return done(failure, undefined);
    // Ignore later records, which an interrupted batch left behind.
    store.fetchRange(historyEnd(told), (rangeError, records) => {
      if (rangeError !== undefined) return done(rangeError, undefined);
      let found: StagingRecord | undefined;
      const damage = failureOf(() => {
        found = borneOut(told, records[0], plan.removal);
      });
      if (found === undefined) done(damage, undefined);
      else if (!goesOn(found, plan.removal)) done(undefined, undefined);
      else begin(store, found, plan, done);
    });
  });
}

/**
 * A transfer can resume if both histories lack the same records, or all removed records precede the resume
 * position. Then no incoming record refers to one that is unexpectedly missing.
 */
function goesOn({ revision, removal }: StagingRecord, { begun, done }: RemovalRecord): boolean {
  const isSame = removal.begun === begun && removal.done === done && begun === done;
  return isSame || revision === 0 || Math.max(removal.begun, begun) < revision;
}

function begin(
  store: OrderedStore,
  staging: StagingRecord,
  { software, kinds }: StagingPlan,
  done: (error: Error | undefined, writer: SnapshotWriter | undefined) => void,
): void {
  // Delete the applied record first, so that a crash cannot leave it with incomplete tables.
  const operations: StoreOperation[] = [
    { type: 'put', key: stagingKey, value: encodeStaging(staging) },
    { type: 'delete', key: appliedKey },
    { type: 'delete', key: removalKey },
  ];
  store.writeBatch(operations, (error) => {
    if (error !== undefined) return done(error, undefined);
    removeBehind(store, staging, (leftError) => {
      if (leftError !== undefined) return done(leftError, undefined);
      removeTables(store, [...orderedKinds(kinds)], (failure) => {
        if (failure !== undefined) return done(failure, undefined);
        store.fetchRange(tombstoneRange('', undefined, 1, false), (readError, { length }) => {
          if (readError !== undefined) done(readError, undefined);
          else done(undefined, new SnapshotWriter(store, staging, length > 0, software, kinds));
        });
      });
    });
  });
}

/**
 * The position through which the store claims to hold history. `isWhole` means through the end of that
 * revision.
 */
interface Told extends StagingRecord {
  readonly isWhole: boolean;
}

function toldBy(
  staging: Uint8Array | undefined,
  applied: Uint8Array | undefined,
  removal: Uint8Array | undefined,
): Told | undefined {
  if (staging !== undefined) return { ...decodeStaging(staging), isWhole: false };
  if (applied === undefined) return undefined;
  // The snapshot was received in full, but the node stopped before installing it.
  const { revision, contentHigh, contentLow, compactedRevision } = decodeApplied(applied);
  const content = { contentHigh, contentLow };
  return {
    revision,
    sub: subMax,
    ...content,
    removal: decodeRemoval(removal),
    compactedRevision,
    isWhole: true,
  };
}

/**
 * Checks the recorded position against `last`, the last history record, and throws CORRUPT if they disagree.
 * An empty store adopts `removal` from the incoming history.
 */
function borneOut(
  told: Told | undefined,
  last: StoreRecord | undefined,
  removal: RemovalRecord,
): StagingRecord {
  const place = last === undefined ? nothing : placeOf(last.key);
  if (place === undefined) throw corrupt(last?.key ?? '', 'is not a history record');
  const empty = { ...nothing, contentHigh: 0, contentLow: 0, removal, compactedRevision: 0, isWhole: false };
  const { isWhole, ...staging } = told === undefined || told.revision === 0 ? empty : told;
  const { revision, sub } = staging;
  if (revision === place.revision && (isWhole || sub === place.sub)) return { ...staging, sub: place.sub };
  // The sender had garbage-collected the last records.
  const isRemoved = sub === subMax && place.revision < revision && revision <= staging.removal.begun;
  if (isRemoved) return staging;
  const there = `${place.revision}.${place.sub}`;
  throw corrupt(stagingKey, `refers to position ${revision}.${sub}, but history ends at ${there}`);
}

/**
 * Deletes the leftovers of an interrupted batch. They would otherwise remain if the next sender has collected
 * them.
 */
function removeBehind(store: OrderedStore, place: HistoryPlace, done: Done): void {
  store.fetchRange(historyPage(place, Number.MAX_SAFE_INTEGER - 1), (error, records) => {
    if (error !== undefined || records.length === 0) return done(error);
    const operations = records.map(({ key }): StoreOperation => ({ type: 'delete', key }));
    store.writeBatch(operations, (writeError) => {
      if (writeError !== undefined) done(writeError);
      else removeBehind(store, place, done);
    });
  });
}

/** Deletes all table records, so that tables from different views never mix. */
function removeTables(store: OrderedStore, left: TableKind[], done: Done): void {
  const [kind] = left;
  if (kind === undefined) return done(undefined);
  store.fetchRange(folderRange(kind.record.keys, '', pageRecords), (error, records) => {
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
