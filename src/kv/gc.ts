// Garbage collection of compacted history. Deletes every version superseded at or before the compacted
// revision, and every tombstone up to that revision. It makes one pass in revision order. Each flush writes
// `G/` records that list the versions it superseded; the collector reads those records, and scans history
// where there are none.
//
// Each node collects independently, with no effect that clients can see. It never deletes a version that is
// live at the compacted revision, and never goes beyond the compacted revision of the durable state. If a
// compaction keeps the changes of its own revision, this file treats the revision before it as the compacted
// revision.
//
// The unit of progress is a slice, which ends at a revision boundary. A large slice is written in several batches, in
// history order. The stored progress then still names the whole slice, so a crash repeats it.

import { assert } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import type { Revision } from './commands.js';
import { catchKvorumError } from './records/failure.js';
import {
  decodeTombstone,
  encodeGcProgress,
  historyPageRange,
  livePrefix,
  noGcProgress,
  parseHistoryKey,
  gcProgressKey,
  subRevisionMax,
  supersededPrefixEnd,
  tombstoneKey,
  versionKey,
  versionPrefix,
  type HistoryPosition,
  type GcProgress,
} from './records/schema.js';
import { decodeSuperseded, supersededKey, type PredecessorLink } from './records/superseded.js';
import { decodeVersion, readVersionKey } from './records/version-record.js';
import type { OrderedStore, StoreOperation, StoreRecord } from './store.js';

/** Records per fetch of `warmPageCache`. A flush waits for the fetch in progress. */
const cacheWarmupRecordsMax = 256;

/** The garbage through a revision. */
interface Slice {
  throughRevision: Revision;
  /** The deletions, and the versions that superseded another, in history order. */
  readonly versions: PredecessorLink[];
  /** The number of history records to delete. */
  recordCount: number;
  /** The keys of `G/` records that are fully processed. */
  readonly supersededKeys: ByteString[];
  /** How many of `versions` have been put into batches. */
  batchedCount: number;
  /** The share of `versions` whose batches are written. */
  deletedShare?: number;
}

/** The deletions of one write to the store. */
interface DeletionBatch {
  readonly supersededPositions: HistoryPosition[];
  readonly tombstonePositions: HistoryPosition[];
  readonly supersededKeys: readonly ByteString[];
}

export class GarbageCollector {
  private readonly store: OrderedStore;
  private readonly compactedRevision: () => Revision;
  /** The progress recorded in the store. */
  private storedProgress: GcProgress = noGcProgress;
  /** Garbage through this revision is deleted, even if the store's record does not show it yet. */
  private collectedThroughRevision: Revision = 0;
  /** The slice that is read, and not yet deleted in full. */
  private slice: Slice | undefined;
  /** The next batch of that slice, ready to be written. */
  private pendingDeletions: DeletionBatch | undefined;
  private isReadingSlice = false;
  /** Some batches of a slice are written, and others are not. No view may be captured meanwhile. */
  isMidSlice = false;
  /** The number of history records that this process has deleted. */
  deletedRecordCount = 0;
  /**
   * Records deleted per slice. A slice ends only between revisions, so it may hold more. One of more than twice this
   * size is divided into equal batches, because flushes wait for the batch in progress.
   */
  sliceRecordsMax = 8_192;

  /** `compactedRevision` returns the compacted revision of the durable state. */
  constructor(store: OrderedStore, compactedRevision: () => Revision) {
    this.store = store;
    this.compactedRevision = compactedRevision;
  }

  /** Resumes from the stored progress. The last batch may have been interrupted, so it is repeated. */
  beginPass(stored: GcProgress): void {
    this.storedProgress = stored;
    this.collectedThroughRevision = stored.doneThroughRevision;
  }

  /** History records through this revision may be missing from the store. */
  get startedThroughRevision(): Revision {
    return this.storedProgress.startedThroughRevision;
  }

  /** The garbage through this revision is deleted. */
  get collectedRevision(): Revision {
    return this.collectedThroughRevision;
  }

  /** The end of the slice that is being deleted, and the share of it that is gone. */
  get sliceProgress(): { readonly throughRevision: Revision; readonly share: number } {
    const { throughRevision = this.collectedThroughRevision, deletedShare = 0 } = this.slice ?? {};
    return { throughRevision, share: deletedShare };
  }

  /** Whether there is work to do and no batch is in progress. */
  get isCollectionDue(): boolean {
    if (this.isReadingSlice || this.pendingDeletions !== undefined) return false;
    return this.hasGarbage || this.storedProgress.doneThroughRevision !== this.storedProgress.startedThroughRevision;
  }

  /** Whether a durable compaction has left records to delete. */
  get hasGarbage(): boolean {
    return this.collectedThroughRevision < this.compactedRevision();
  }

  /** Prepares the next batch, and reads a new slice if the last one is deleted. `done` gets CORRUPT or a store error. */
  readSlice(done: DoneCallback): void {
    assert(this.isCollectionDue, 'garbage collection is not due');
    this.isReadingSlice = true;
    const finish: DoneCallback = (error) => {
      this.isReadingSlice = false;
      done(error);
    };
    if (this.slice !== undefined) return this.prepareBatch(this.slice, finish);
    const throughRevision = this.collectedThroughRevision;
    const slice: Slice = { throughRevision, versions: [], recordCount: 0, supersededKeys: [], batchedCount: 0 };
    this.readSuperseded(slice, this.compactedRevision(), (error) => {
      if (error === undefined) this.prepareBatch(slice, finish);
      else finish(error);
    });
  }

  /**
   * Returns the prepared batch. It must be written unchanged, with no other batch between this call and its
   * completion.
   */
  takeDeletions(): Iterable<StoreOperation> {
    const { slice, pendingDeletions, collectedThroughRevision } = this;
    assert(slice !== undefined && pendingDeletions !== undefined, 'no garbage collection batch was gathered');
    // `startedThroughRevision` never decreases, because a restore or an interrupted collection may have left gaps in history
    // beyond this slice.
    const startedThroughRevision = Math.max(this.storedProgress.startedThroughRevision, slice.throughRevision);
    this.storedProgress = {
      startedThroughRevision,
      doneThroughRevision: slice.recordCount === 0 ? slice.throughRevision : collectedThroughRevision,
    };
    const { store, storedProgress } = this;
    return { [Symbol.iterator]: () => deleteOperations(store, pendingDeletions, storedProgress) };
  }

  /** Records that the batch is durable. */
  onBatchWritten(): void {
    const { slice, pendingDeletions } = this;
    assert(
      slice !== undefined && pendingDeletions !== undefined,
      'a garbage collection batch completed but none was started',
    );
    this.deletedRecordCount += pendingDeletions.supersededPositions.length + pendingDeletions.tombstonePositions.length;
    this.pendingDeletions = undefined;
    this.isMidSlice = slice.batchedCount < slice.versions.length;
    slice.deletedShare = slice.batchedCount / slice.versions.length;
    if (this.isMidSlice) return;
    this.slice = undefined;
    this.collectedThroughRevision = slice.throughRevision;
  }

  private prepareBatch(slice: Slice, done: DoneCallback): void {
    const batch = takeNextBatch(slice, 2 * this.sliceRecordsMax);
    this.warmPageCache(batch.tombstonePositions, 0, (error) => {
      if (error === undefined) [this.slice, this.pendingDeletions] = [slice, batch];
      done(error);
    });
  }

  /**
   * Reads ahead the records that `deleteOperations` reads synchronously. The results are not kept,
   * because a flush may change a tombstone.
   */
  private warmPageCache(deletions: readonly HistoryPosition[], offset: number, done: DoneCallback): void {
    const isSlow = [versionPrefix, livePrefix].some((prefix) => this.store.isSlow?.(prefix) === true);
    if (offset >= deletions.length || !isSlow) return done(undefined);
    const end = offset + cacheWarmupRecordsMax;
    const storeKeys = deletions.slice(offset, end).map(({ revision, sub }) => versionKey(revision, sub));
    this.store.fetchMany(storeKeys, (error, records) => {
      const tombstoneKeys: ByteString[] = [];
      const addTombstoneKey = (record: Uint8Array | undefined, at: number): void => {
        if (record !== undefined) tombstoneKeys.push(tombstoneKey(readVersionKey(record, storeKeys[at] as ByteString)));
      };
      const failure = error ?? catchKvorumError(() => records.forEach(addTombstoneKey));
      if (failure !== undefined) return done(failure);
      this.store.fetchMany(tombstoneKeys, (tombstoneError) => {
        if (tombstoneError === undefined) this.warmPageCache(deletions, end, done);
        else done(tombstoneError);
      });
    });
  }

  /** Reads `G/` records until the slice is full. */
  private readSuperseded(slice: Slice, compacted: Revision, done: DoneCallback): void {
    if (slice.throughRevision >= compacted || slice.recordCount >= this.sliceRecordsMax) return done(undefined);
    const start = supersededKey(slice.throughRevision + 1);
    this.store.fetchRange({ start, end: supersededPrefixEnd, limit: 1, reverse: false }, (error, [record]) => {
      if (error !== undefined) return done(error);
      let listedFrom: Revision = Infinity;
      const corruption = catchKvorumError(() => {
        if (record !== undefined) listedFrom = addSupersededToSlice(slice, record, compacted);
      });
      if (corruption !== undefined) return done(corruption);
      // Earlier revisions have no `G/` record: an older release wrote them, or they came with a snapshot.
      const unlistedThrough = Math.min(listedFrom - 1, compacted);
      if (slice.throughRevision >= unlistedThrough) return this.readSuperseded(slice, compacted, done);
      this.readHistory(slice, { revision: slice.throughRevision, sub: subRevisionMax }, unlistedThrough, done);
    });
  }

  /** Scans history after `position` until the slice is full, stopping at a revision boundary. */
  private readHistory(slice: Slice, position: HistoryPosition, through: Revision, done: DoneCallback): void {
    this.store.fetchRange(historyPageRange(position, through), (error, records) => {
      if (error !== undefined) return done(error);
      let next = position;
      let isFull = false;
      const corruption = catchKvorumError(() => {
        for (const { key: storeKey, value } of records) {
          const here = parseHistoryKey(storeKey) ?? position;
          isFull = here.revision > next.revision && slice.recordCount >= this.sliceRecordsMax;
          if (isFull) return;
          next = here;
          const { revision, sub } = here;
          const { deleted, previousRevision, previousSub } = decodeVersion(value, undefined, revision, sub);
          addVersionToSlice(slice, { revision, sub, deleted, previousRevision, previousSub });
        }
      });
      if (corruption !== undefined) return done(corruption);
      slice.throughRevision = isFull ? next.revision : through;
      if (isFull || records.length === 0) done(undefined);
      else this.readHistory(slice, next, through, done);
    });
  }
}

function addVersionToSlice(slice: Slice, version: PredecessorLink): void {
  const count = Number(version.previousRevision !== 0) + Number(version.deleted);
  if (count > 0) slice.versions.push(version);
  slice.recordCount += count;
}

/** A tombstone goes together with the version before it, because a snapshot or backup rejects one without the other. */
function takeNextBatch(slice: Slice, batchRecordsMax: number): DeletionBatch {
  const { versions, recordCount, batchedCount } = slice;
  const versionsPerBatch = Math.ceil(versions.length / Math.max(1, Math.ceil(recordCount / batchRecordsMax)));
  slice.batchedCount = Math.min(versions.length, batchedCount + versionsPerBatch);
  const supersededKeys = slice.batchedCount === versions.length ? slice.supersededKeys : [];
  const batch: DeletionBatch = { supersededPositions: [], tombstonePositions: [], supersededKeys };
  for (const version of versions.slice(batchedCount, slice.batchedCount)) {
    const { previousRevision, previousSub, deleted } = version;
    if (previousRevision !== 0) batch.supersededPositions.push({ revision: previousRevision, sub: previousSub });
    if (deleted) batch.tombstonePositions.push(version);
  }
  return batch;
}

/** Adds a `G/` record to the slice unless there is a gap before it. Returns the record's first revision. */
function addSupersededToSlice(slice: Slice, { key, value }: StoreRecord, compacted: Revision): Revision {
  const { firstRevision, lastRevision, versions } = decodeSuperseded(key, value);
  if (firstRevision > slice.throughRevision + 1) return firstRevision;
  for (const version of versions) {
    if (version.revision > slice.throughRevision && version.revision <= compacted) addVersionToSlice(slice, version);
  }
  if (lastRevision <= compacted) slice.supersededKeys.push(key);
  slice.throughRevision = Math.min(lastRevision, compacted);
  return firstRevision;
}

function* deleteOperations(
  store: OrderedStore,
  { supersededPositions, tombstonePositions, supersededKeys }: DeletionBatch,
  stored: GcProgress,
): Generator<StoreOperation> {
  yield { type: 'put', key: gcProgressKey, value: encodeGcProgress(stored) };
  for (const key of supersededKeys) yield { type: 'delete', key };
  for (const { revision, sub } of tombstonePositions) {
    const storeKey = versionKey(revision, sub);
    const record = store.getSync(storeKey);
    // An earlier process deleted this record and exited before recording its progress.
    if (record === undefined) continue;
    const deletedKey = tombstoneKey(readVersionKey(record, storeKey));
    const tombstone = store.getSync(deletedKey);
    // The key may have been recreated or deleted again since.
    const isNewest = tombstone !== undefined && decodeTombstone(tombstone, deletedKey).modRevision === revision;
    if (isNewest) yield { type: 'delete', key: deletedKey };
  }
  for (const { revision, sub } of supersededPositions) yield { type: 'delete', key: versionKey(revision, sub) };
  for (const { revision, sub } of tombstonePositions) yield { type: 'delete', key: versionKey(revision, sub) };
}
