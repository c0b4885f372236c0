// For backups and store copies, determines which versions were current at a fixed (pinned) revision while the
// store keeps changing. For a key that was written after that revision, the lookup follows the key's chain of
// versions backwards. The chain is cut if the key was deleted, the deletion was compacted, and the key was
// created again. For such keys the lookup starts from the deletion record instead, which is still in history
// because garbage collection is suspended.

import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../commands.js';
import { catchKvorumError } from '../records/failure.js';
import { oldestLinkAfter } from '../records/skip-list.js';
import {
  appliedKey,
  corruptRecordError,
  decodeApplied,
  decodeLive,
  decodeTombstone,
  historyPageRange,
  liveKey,
  subRevisionMax,
  tombstoneKey,
  versionKey,
  type LatestKeyMeta,
  type HistoryPosition,
  type Version,
} from '../records/schema.js';
import { decodeVersion, firstLinkToward } from '../records/version-record.js';
import { recordKinds } from '../record-kinds.js';
import type { StoreView } from '../store.js';

/**
 * The bytes of newer versions that may be read in one event-loop tick. The chain of the current key is always
 * finished, so a tick may read more.
 */
const tickBytesMax = 262_144;
/** The fixed cost that each read counts against `tickBytesMax`, in addition to the bytes read. */
const readCostBytes = 512;
/** Bounds `laterDeletedVersionKeys` to about 200 MB. */
const laterDeletedVersionsMax = 4_000_000;

export class CurrentVersionFilter {
  private readonly view: StoreView;
  private readonly revision: Revision;
  /**
   * The store keys of versions that were current at the pinned revision, and whose key was deleted at or
   * before the history position `scannedPosition`.
   */
  private readonly laterDeletedVersionKeys = new Set<ByteString>();
  private scannedPosition: HistoryPosition;
  private bytesThisTick = 0;

  /** All history after `revision` must stay in the store. */
  constructor(view: StoreView, revision: Revision) {
    this.view = view;
    this.revision = revision;
    this.scannedPosition = { revision, sub: subRevisionMax };
  }

  /**
   * Selects the versions that were current at the pinned revision. All `versions` must be at or below that
   * revision. `done` may be called synchronously, and gets `CORRUPT`, `OVERLOADED` or an error from the view.
   */
  select(versions: readonly Version[], done: (error: Error | undefined, current: Version[]) => void): void {
    const revisions = new Map<ByteString, Revision | 'cut'>();
    const resolve = ({ key }: Version): void => {
      if (!revisions.has(key)) revisions.set(key, this.newestRevision(key));
    };
    // Comparing revisions is enough, because no revision writes a key twice.
    const isCurrent = ({ key, modRevision, sub }: Version): boolean => {
      const found = revisions.get(key);
      return found === 'cut' ? this.laterDeletedVersionKeys.has(versionKey(modRevision, sub)) : found === modRevision;
    };
    const values = versions.filter(({ deleted }) => !deleted);
    const finish: DoneCallback = (error) => done(error, error === undefined ? values.filter(isCurrent) : []);
    const resolved: DoneCallback = (error) => {
      if (error === undefined && [...revisions.values()].includes('cut')) this.scanDeletions(finish);
      else finish(error);
    };
    const resolveAll: DoneCallback = (error) =>
      error === undefined ? this.forEachWithYield(values, resolve, resolved) : finish(error);
    const headKeys = values.map(({ key }) => liveKey(key));
    if (this.view.warmPageCache === undefined) resolveAll(undefined);
    else this.view.warmPageCache(headKeys, resolveAll);
  }

  /**
   * Returns the revision of the key's newest version or deletion as of the pinned revision. Returns 0 if the
   * store has no record of the key, and `'cut'` if the key's chain ends before reaching the pinned revision.
   */
  private newestRevision(key: ByteString): Revision | 'cut' {
    const head = this.readLatestMeta(key);
    if (head === undefined) return 0;
    if (head.modRevision <= this.revision) return head.modRevision;
    const { revision } = this.findVersionAtRevision(key, firstLinkToward(head, this.revision));
    return revision === 0 ? 'cut' : revision;
  }

  private readLatestMeta(key: ByteString): LatestKeyMeta | undefined {
    const live = this.readLatestMetaIfLive(key);
    if (live !== undefined) return live;
    const tombstone = this.view.getLatest(tombstoneKey(key));
    if (tombstone !== undefined) return decodeTombstone(tombstone, tombstoneKey(key));
    // The batch in progress may have replaced the tombstone between the two reads.
    return this.readLatestMetaIfLive(key);
  }

  private readLatestMetaIfLive(key: ByteString): LatestKeyMeta | undefined {
    const record = this.view.getLatest(liveKey(key));
    return record === undefined ? undefined : decodeLive(record, liveKey(key));
  }

  /**
   * Follows a key's chain backwards to the first position at or below the pinned revision. The result has
   * revision 0 if the chain ends before that.
   */
  private findVersionAtRevision(key: ByteString, from: HistoryPosition): HistoryPosition {
    let position = from;
    while (position.revision > this.revision) {
      const record = this.view.getLatest(versionKey(position.revision, position.sub));
      const version = decodeVersion(record, key, position.revision, position.sub);
      this.bytesThisTick += readCostBytes + key.length + version.valueBytes;
      position = oldestLinkAfter(version.skipLinks, this.revision) ?? previousPosition(version);
    }
    return position;
  }

  /**
   * Scans history for deletions, up to the store's compacted revision. Later deletions cannot have cut a
   * chain.
   */
  private scanDeletions(done: DoneCallback): void {
    let compacted = 0;
    const failure = catchKvorumError(() => {
      const record = this.view.getLatest(appliedKey);
      if (record === undefined) throw corruptRecordError(appliedKey, 'is missing');
      compacted = decodeApplied(record).compactedRevision;
    });
    if (failure === undefined) this.scanThrough(compacted, done);
    else done(failure);
  }

  private scanThrough(through: Revision, done: DoneCallback): void {
    if (through < this.scannedPosition.revision) return done(undefined);
    this.view.fetchRange(historyPageRange(this.scannedPosition, through), (error, records) => {
      if (error !== undefined || records.length === 0) return done(error);
      this.forEachWithYield(
        records,
        ({ key, value }) => this.trackDeletion(recordKinds.version.decode(key, value)),
        (failure) => (failure === undefined ? this.scanThrough(through, done) : done(failure)),
      );
    });
  }

  private trackDeletion(version: Version): void {
    this.scannedPosition = { revision: version.modRevision, sub: version.sub };
    if (!version.deleted) return;
    const { revision, sub } = this.findVersionAtRevision(version.key, previousPosition(version));
    if (revision !== 0) this.laterDeletedVersionKeys.add(versionKey(revision, sub));
    if (this.laterDeletedVersionKeys.size <= laterDeletedVersionsMax) return;
    const message = `more than ${laterDeletedVersionsMax} keys were deleted and compacted during the backup; retry it`;
    throw new KvorumError('OVERLOADED', message);
  }

  /** Yields to the event loop whenever the walks have read `tickBytesMax`. */
  private forEachWithYield<T>(items: readonly T[], visit: (item: T) => void, done: DoneCallback): void {
    let next = 0;
    this.bytesThisTick = 0;
    const failure = catchKvorumError(() => {
      while (next < items.length && this.bytesThisTick < tickBytesMax) visit(items[next++] as T);
    });
    if (failure !== undefined || next === items.length) return done(failure);
    this.view.fetchRange({ start: '', end: '', limit: 1, reverse: false }, (error) => {
      if (error === undefined) this.forEachWithYield(items.slice(next), visit, done);
      else done(error);
    });
  }
}

function previousPosition({ previousRevision, previousSub }: Version): HistoryPosition {
  return { revision: previousRevision, sub: previousSub };
}
