// Builds a store from a snapshot. A snapshot is a store's history (`V/` records) in ascending order, then its
// table records, then its applied record (the applied index, revision and hashes). The heads, which hold the
// latest state of each live (`L/`) or deleted (`T/`) key, are not sent: they are derived from history,
// exactly as the state machine would have written them.
//
// Each record must continue the history so far: revisions are consecutive and each version links to its
// predecessor, except in the garbage-collected part, which ends at a known revision. The snapshot is accepted
// only if the live records and the tables match the hashes in its applied record.

import { assert } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { kvLimits, type Revision } from '../commands.js';
import { dataGrowthBytes } from '../data-size.js';
import { checkSupportedLevel, type FormatSupport } from '../format-level.js';
import { noSkipLinks, selectSkipLinks, placeholderHeadLinks, type SkipLink } from '../records/skip-list.js';
import {
  appliedKey,
  decodeApplied,
  decodeLive,
  decodeTombstone,
  encodeLive,
  encodeGcProgress,
  encodeStaging,
  encodeTombstone,
  liveKey,
  parseHistoryKey,
  computePrunedRevision,
  gcProgressKey,
  stagingKey,
  tombstoneKey,
  type AppliedRecord,
  type LatestKeyMeta,
  type HistoryPosition,
  type StagingRecord,
  type Version,
} from '../records/schema.js';
import { putSizeOperation, readSavedSize, sizeKey } from '../records/size-record.js';
import { isNextPosition, mayFollowRevisionGap } from '../revision-gaps.js';
import { ContentHash, formatHashHex } from '../state-hash.js';
import type { OrderedStore, StoreOperation, StoreRecord } from '../store.js';
import { findTableKind, orderedKinds, type TableKinds } from '../tables/index.js';
import { hashTableRecord, type TableKind } from '../tables/table.js';
import { decodeVersion, withHeadLinks } from '../records/version-record.js';

/** A snapshot that has arrived in full. */
export interface CompletedSnapshot {
  readonly applied: AppliedRecord;
  readonly operations: readonly StoreOperation[];
}

/** The pending changes of one call. They are discarded if any of its records is rejected. */
interface PendingBatch {
  readonly changesByKey: Map<ByteString, KeyChange>;
  readonly contentHash: ContentHash;
  compactedRevision: Revision;
}

/** A key that a batch changes: its stored state before the batch, and its new head. */
export interface KeyChange {
  readonly previousLatestMeta: LatestKeyMeta | undefined;
  latestMeta: LatestKeyMeta;
}

/**
 * Converts snapshot records into batches for a staging store. Each batch must be written before the next
 * call. A call that throws has changed nothing. It throws `PROTOCOL` for unexpected records, and `CORRUPT` if
 * the staging store or the sender's store is corrupt.
 */
export class SnapshotWriter {
  private readonly store: Pick<OrderedStore, 'getSync'>;
  private readonly formatSupport: FormatSupport;
  private readonly tableKinds: readonly TableKind[];
  private readonly contentHash = new ContentHash();
  private readonly tablesHash = new ContentHash();
  private historyPosition: HistoryPosition;
  private readonly gcProgress: StagingRecord['gcProgress'];
  /** A lower bound of the compacted revision at the time the received records were written. */
  private compactedRevision: Revision;
  /** Whether the staging store has any tombstones. */
  private hasTombstones: boolean;
  /** The key of the last table record; `undefined` while history is being received. */
  private lastTableKey: ByteString | undefined;
  /** The size of the live keys and values so far; `undefined` if an older release began the transfer. */
  private dataBytes: number | undefined;
  private hasEnded = false;

  /** `staging` describes the store, which must hold no table records. */
  constructor(
    store: Pick<OrderedStore, 'getSync'>,
    staging: StagingRecord,
    hasTombstones: boolean,
    formatSupport: FormatSupport,
    kinds: TableKinds,
  ) {
    const saved = readSavedSize(store.getSync(sizeKey), staging);
    if (staging.revision === 0) this.dataBytes = 0;
    else if (saved?.isCurrent === true) this.dataBytes = saved.dataBytes;
    this.store = store;
    this.formatSupport = formatSupport;
    this.tableKinds = orderedKinds(kinds);
    this.historyPosition = { revision: staging.revision, sub: staging.sub };
    this.gcProgress = staging.gcProgress;
    this.compactedRevision = staging.compactedRevision;
    this.hasTombstones = hasTombstones;
    this.contentHash.set(staging.contentHashHigh, staging.contentHashLow);
  }

  /** The position of the last history record received. */
  get position(): HistoryPosition {
    return this.historyPosition;
  }

  /** Accepts `V/` records in ascending order, starting directly after `position`. */
  addHistory(records: readonly StoreRecord[]): StoreOperation[] {
    assert(!this.hasEnded, 'history records arrived after the end of the snapshot');
    if (this.lastTableKey !== undefined)
      throw unexpectedRecordError(
        records[0]?.key ?? '',
        'arrived after the table records, but history must come first',
      );
    const operations: StoreOperation[] = [];
    const contentHash = new ContentHash();
    contentHash.set(this.contentHash.high, this.contentHash.low);
    const pending: PendingBatch = { changesByKey: new Map(), contentHash, compactedRevision: this.compactedRevision };
    let position = this.historyPosition;
    for (const { key, value } of records) {
      const version = decodeNextVersion(position, key, value, this.gcProgress.startedThroughRevision);
      position = { revision: version.modRevision, sub: version.sub };
      this.setLatestMeta(pending, version, key);
      operations.push({ type: 'put', key, value });
    }
    for (const [key, change] of pending.changesByKey) {
      pushLatestMetaOperations(operations, key, change);
      this.hasTombstones ||= change.latestMeta.deleted;
      if (this.dataBytes !== undefined)
        this.dataBytes += dataGrowthBytes(key, change.previousLatestMeta, change.latestMeta);
    }
    this.historyPosition = position;
    this.compactedRevision = pending.compactedRevision;
    this.contentHash.set(contentHash.high, contentHash.low);
    if (this.dataBytes !== undefined) operations.push(putSizeOperation(this.dataBytes, contentHash));
    operations.push({ type: 'put', key: stagingKey, value: encodeStaging(this.stagingRecord()) });
    return operations;
  }

  /** Accepts table records in ascending order. All must come from the same state of the sender's store. */
  addTables(records: readonly StoreRecord[]): StoreOperation[] {
    assert(!this.hasEnded, 'table records arrived after the end of the snapshot');
    const operations: StoreOperation[] = [];
    const sum = new ContentHash();
    let last = this.lastTableKey ?? '';
    for (const { key, value } of records) {
      const kind = findTableKind(this.tableKinds, key);
      if (kind === undefined) throw unexpectedRecordError(key, 'belongs to no table that this version knows');
      if (key <= last) throw unexpectedRecordError(key, 'is out of order: table records must be ascending');
      decodeReceived(key, () => kind.recordKind.decode(key, value));
      sum.add(...hashTableRecord(key, value));
      operations.push({ type: 'put', key, value });
      last = key;
    }
    this.lastTableKey = last;
    this.tablesHash.add(sum.high, sum.low);
    return operations;
  }

  /**
   * Accepts the applied record, which must come from the same state of the sender's store as the tables and
   * the end of history. Throws `CORRUPT`, with `details.expected` and `details.found`, if the received
   * records do not match the applied record, and `FORMAT` if its format level is unsupported.
   */
  addFinalRecord(records: readonly StoreRecord[]): CompletedSnapshot {
    const [record] = records;
    if (record === undefined || records.length !== 1 || record.key !== appliedKey) {
      throw unexpectedRecordError(record?.key ?? '', 'cannot end a snapshot: expected exactly one applied record');
    }
    const applied = decodeReceived(appliedKey, () => decodeApplied(record.value));
    checkSupportedLevel(applied.formatLevel, this.formatSupport, 'the snapshot has');
    let what = 'content hash';
    let expected = formatHashHex(applied.contentHashHigh, applied.contentHashLow);
    let found = formatHashHex(this.contentHash.high, this.contentHash.low);
    if (expected === found) {
      what = 'table hash';
      expected = formatHashHex(applied.tablesHashHigh, applied.tablesHashLow);
      found = formatHashHex(this.tablesHash.high, this.tablesHash.low);
    }
    const { revision } = this.historyPosition;
    const isRaised = applied.revision > revision && mayFollowRevisionGap(applied.revision);
    const isComplete = applied.revision === revision || this.isCollectedThrough(applied.revision) || isRaised;
    if (!isComplete || expected !== found) {
      throw new KvorumError(
        'CORRUPT',
        `the snapshot at index ${applied.appliedIndex} was rejected: it declares revision ${applied.revision} and ${what} ${expected}, but its records have revision ${revision} and ${found}`,
        { details: { expected, found } },
      );
    }
    const compacted = Math.max(this.compactedRevision, this.gcProgress.startedThroughRevision);
    if (
      applied.compactedRevision < compacted ||
      computePrunedRevision(applied) < this.gcProgress.startedThroughRevision
    ) {
      // This sender lags behind an earlier sender of the history.
      throw unexpectedRecordError(
        appliedKey,
        `is compacted through ${applied.compactedRevision}, but the history already received is compacted through ${compacted}`,
      );
    }
    this.hasEnded = true;
    const operations: StoreOperation[] = [
      { type: 'delete', key: stagingKey },
      { type: 'put', key: appliedKey, value: record.value },
    ];
    if (this.gcProgress.startedThroughRevision > 0) {
      operations.push({ type: 'put', key: gcProgressKey, value: encodeGcProgress(this.gcProgress) });
    }
    return { applied, operations };
  }

  private stagingRecord(): StagingRecord {
    const { historyPosition, gcProgress, compactedRevision, contentHash } = this;
    return {
      ...historyPosition,
      contentHashHigh: contentHash.high,
      contentHashLow: contentHash.low,
      gcProgress,
      compactedRevision,
    };
  }

  /** Whether the sender may have garbage-collected all remaining history through `revision`. */
  private isCollectedThrough(revision: Revision): boolean {
    return revision > this.historyPosition.revision && revision <= this.gcProgress.startedThroughRevision;
  }

  /** Makes `version` the head of its key and updates the content hash. */
  private setLatestMeta(pending: PendingBatch, version: Version, storeKey: ByteString): void {
    const { changesByKey, contentHash } = pending;
    const { key, deleted, historyLength } = version;
    const known = changesByKey.get(key);
    const previousLatestMeta = known === undefined ? this.readStoredLatestMeta(version) : known.previousLatestMeta;
    const replaced = known === undefined ? previousLatestMeta : known.latestMeta;
    const headLinks = this.headLinksBefore(pending, version, replaced);
    const isContinued =
      headLinks !== undefined &&
      this.hasSameLinks(version.skipLinks, selectSkipLinks(historyLength, headLinks)) &&
      !(deleted && (replaced === undefined || replaced.deleted));
    if (!isContinued) {
      const from = `${version.previousRevision}.${version.previousSub}`;
      throw new KvorumError(
        'CORRUPT',
        `snapshot record ${formatStoreKey(storeKey)} replaces ${from}, but the latest version of its key is ${replaced?.modRevision ?? 0}.${replaced?.sub ?? 0}: the received data or the sender's store is damaged`,
      );
    }
    if (replaced !== undefined && !replaced.deleted) contentHash.subtract(replaced.hashHigh, replaced.hashLow);
    if (!deleted) contentHash.add(version.hashHigh, version.hashLow);
    const latestMeta = withHeadLinks(version, headLinks);
    if (known === undefined) changesByKey.set(key, { previousLatestMeta, latestMeta });
    else known.latestMeta = latestMeta;
  }

  /**
   * The head links (skip-list links, see records/skip-list.ts) of the head that `version` replaces. Returns
   * `undefined` if the version does not link to that head and compaction does not explain the difference.
   */
  private headLinksBefore(
    pending: PendingBatch,
    version: Version,
    replaced: LatestKeyMeta | undefined,
  ): readonly SkipLink[] | undefined {
    const { previousRevision, previousSub, previousValueBytes, historyLength } = version;
    if (previousRevision === 0) {
      if (historyLength !== 1 || previousSub !== 0 || previousValueBytes !== 0) return undefined;
      if (replaced === undefined) return noSkipLinks;
      // The tombstone was already compacted when this version was written.
      if (!replaced.deleted) return undefined;
      pending.compactedRevision = Math.max(pending.compactedRevision, replaced.modRevision);
      return noSkipLinks;
    }
    if (replaced === undefined) {
      // The predecessor was garbage-collected, as a superseded version or as a tombstone.
      const isCreation = version.createRevision === version.modRevision;
      const { startedThroughRevision } = this.gcProgress;
      const isRemoved =
        version.modRevision <= startedThroughRevision || (isCreation && previousRevision <= startedThroughRevision);
      return isRemoved ? placeholderHeadLinks(historyLength - 1) : undefined;
    }
    const isNext =
      previousRevision === replaced.modRevision &&
      previousSub === replaced.sub &&
      previousValueBytes === replaced.valueBytes &&
      historyLength === replaced.historyLength + 1;
    return isNext ? replaced.headLinks : undefined;
  }

  /** Compares skip links, ignoring any that either side has cleared because of compaction. */
  private hasSameLinks(found: readonly SkipLink[], expected: readonly SkipLink[]): boolean {
    return (
      found.length === expected.length &&
      found.every(({ revision, sub, valueBytes }, i) => {
        const link = expected[i];
        if (revision === 0 || link?.revision === 0) return true;
        return revision === link?.revision && sub === link.sub && valueBytes === link.valueBytes;
      })
    );
  }

  /** The state of a key before the batch. */
  private readStoredLatestMeta({ key, previousRevision }: Version): LatestKeyMeta | undefined {
    // A version without a predecessor creates its key, so the store can hold at most a compacted tombstone
    // for that key.
    if (previousRevision !== 0) {
      const live = this.store.getSync(liveKey(key));
      if (live !== undefined) return decodeLive(live, liveKey(key));
    }
    if (!this.hasTombstones) return undefined;
    const tombstone = this.store.getSync(tombstoneKey(key));
    return tombstone === undefined ? undefined : decodeTombstone(tombstone, tombstoneKey(key));
  }
}

/** Decodes and validates a version, which must directly follow `position`. */
function decodeNextVersion(
  position: HistoryPosition,
  storeKey: ByteString,
  value: Uint8Array,
  removedThrough: Revision,
): Version {
  const here = parseHistoryKey(storeKey);
  if (here === undefined) throw unexpectedRecordError(storeKey, 'is not a history record');
  if (!isNextPosition(position, here, removedThrough)) {
    throw unexpectedRecordError(storeKey, `does not directly follow ${position.revision}.${position.sub}`);
  }
  const version = decodeReceived(storeKey, () => decodeVersion(value, undefined, here.revision, here.sub));
  if (version.key.length > kvLimits.keyBytesMax || version.valueBytes > kvLimits.largeValueBytesMax) {
    throw unexpectedRecordError(storeKey, `has ${version.key.length} bytes of key and ${version.valueBytes} of value`);
  }
  const isEmpty = version.valueBytes + version.createRevision + version.version + version.leaseId === 0;
  if (version.deleted && !isEmpty) throw unexpectedRecordError(storeKey, 'is a tombstone but has value fields');
  return version;
}

/** Appends the operations that store a key's head. A key has `L/` or `T/`, never both. */
export function pushLatestMetaOperations(
  operations: StoreOperation[],
  key: ByteString,
  { previousLatestMeta, latestMeta }: KeyChange,
): void {
  if (latestMeta.deleted) {
    if (previousLatestMeta?.deleted === false) operations.push({ type: 'delete', key: liveKey(key) });
    operations.push({ type: 'put', key: tombstoneKey(key), value: encodeTombstone(latestMeta) });
  } else {
    operations.push({ type: 'put', key: liveKey(key), value: encodeLive(latestMeta) });
    if (previousLatestMeta?.deleted === true) operations.push({ type: 'delete', key: tombstoneKey(key) });
  }
}

/**
 * Converts `CORRUPT` to `PROTOCOL`, because a bad record from the network does not mean that this store is
 * corrupt.
 */
function decodeReceived<T>(storeKey: ByteString, decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    if (!KvorumError.is(error, 'CORRUPT')) throw error;
    const message = `snapshot record ${formatStoreKey(storeKey)} cannot be read: ${error.message}`;
    throw new KvorumError('PROTOCOL', message, { cause: error });
  }
}

function unexpectedRecordError(storeKey: ByteString, what: string): KvorumError {
  return new KvorumError('PROTOCOL', `snapshot record ${formatStoreKey(storeKey)} ${what}`);
}

/** Formats a store key for messages. */
function formatStoreKey(storeKey: ByteString): string {
  const position = parseHistoryKey(storeKey);
  return position === undefined ? JSON.stringify(storeKey.slice(0, 100)) : `V/${position.revision}.${position.sub}`;
}
