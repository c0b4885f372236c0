// The stack of memtables over the store. It holds what is applied but not yet known to be durable. Entries go
// into the active memtable, and a flush freezes that memtable into one batch.
//
// A fetch (an asynchronous range read of the store) may miss a batch that was not yet durable when the fetch
// started. A flushed memtable is therefore kept until all such fetches have ended. Memtables are dropped
// oldest first; otherwise an older one would hide newer data.

import { assert } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import type { KeyRecord, KeySpan, Revision } from './commands.js';
import {
  decodeLive,
  decodeTombstone,
  liveKey,
  tombstoneKey,
  versionKey,
  withoutPrefix,
  type LatestKeyMeta,
  type HistoryPosition,
  type Version,
} from './records/schema.js';
import { CountCache } from './counts/count-cache.js';
import { toKeyInterval } from './counts/interval-counts.js';
import { KeyCache } from './key-cache.js';
import { PointReader, stopIfSlow, type Lookup, type SlowRead } from './point-reader.js';
import { KeyIndex } from './key-index/key-index.js';
import { ReadAhead } from './key-index/read-ahead.js';
import { compareKeys, Memtable } from './memtable.js';
import type { OrderedStore, StoreRecord } from './store.js';
import { decodeVersion, toKeyRecord, verifyAgainstLatestMeta } from './records/version-record.js';

/** The most keys that are remembered as absent. With keys of the largest size, they take 2 MiB. */
const absentKeysMax = 512;
/** The key index takes its memory from the key cache, up to this fraction of their budget. */
const keyIndexFractionMax = 2 / 3;
/** A longer slice belongs to a bulk write, which would evict many pages for keys that it is about to delete. */
const indexedSliceKeysMax = 1_024;
/** With more deletions since a scan's revision, its slice is cheaper to fetch from the store. */
const restoredKeysMax = 4_096;

/**
 * Identifies an open fetch, and keeps in memory the memtables that the fetch may need. A hold is released
 * once the fetched records have been merged.
 */
export type FetchPin = number;

/** The newest state of a key within a range. */
export interface KeyWithLatestMeta {
  readonly key: ByteString;
  readonly latestMeta: LatestKeyMeta;
  /** The full version, with its value and the link to its predecessor, if a memtable has it. */
  readonly version: Version | undefined;
}

export interface MergeResult {
  /** The part of the span for which the candidates are complete: its start, or its end for a reverse scan. */
  readonly coveredSpan: KeySpan;
  /** In ascending order, even for a reverse scan. Includes tombstones. */
  readonly candidates: KeyWithLatestMeta[];
}

/** What remains of a span to be scanned after a slice. */
export function spanAfterSlice(span: KeySpan, { coveredSpan }: MergeResult, reverse: boolean): KeySpan {
  if (reverse) return { start: span.start, end: coveredSpan.start };
  return coveredSpan.end === undefined ? { start: '', end: '' } : { start: coveredSpan.end, end: span.end };
}

/**
 * A merged view of the active memtable, the one being flushed, those pinned by open fetches, and the store.
 */
export class Memtables {
  readonly countCache: CountCache;
  readonly keyIndex: KeyIndex;
  readonly readAhead: ReadAhead;
  /** The work that the ranges of commands have done in the key index since one of them last yielded. */
  keysTakenSinceYield = 0;
  /** Every synchronous read of the store goes through it. */
  readonly reader: PointReader;
  private readonly spareBlocks: Buffer[] = [];
  private activeMemtable = new Memtable(this.spareBlocks);
  private frozenMemtable: Memtable | undefined;
  /** All memtables, newest first: active, frozen, then durable. */
  private readonly memtables: Memtable[] = [this.activeMemtable];
  /**
   * For each durable memtable, oldest first: the number of the first hold that was opened after the memtable
   * became durable, and so does not need it.
   */
  private readonly firstPinAfterFlush: FetchPin[] = [];
  private readonly openPins = new Set<FetchPin>();
  private nextPinId: FetchPin = 1;
  private readonly keyCache: KeyCache;
  /**
   * Keys that were recently found to have neither a record nor a tombstone. A transaction looks up a new key
   * both to plan and to write it, and each miss costs two store reads.
   */
  private readonly absentKeys = new Set<ByteString>();
  private readonly absentKeyLimit: number;

  /** `cacheBytesMax` is the memory budget for cached keys and values. */
  constructor(store: OrderedStore, cacheBytesMax: number) {
    this.reader = new PointReader(store);
    this.keyCache = new KeyCache(cacheBytesMax);
    this.keyIndex = new KeyIndex(keyIndexFractionMax * cacheBytesMax, (bytes) => this.keyCache.cede(bytes));
    this.readAhead = new ReadAhead(store, this);
    this.countCache = new CountCache(cacheBytesMax);
    this.absentKeyLimit = cacheBytesMax === 0 ? 0 : absentKeysMax;
  }

  get active(): Memtable {
    return this.activeMemtable;
  }

  get frozen(): Memtable | undefined {
    return this.frozenMemtable;
  }

  /** The number of durable memtables pinned by open fetches. */
  get pinnedCount(): number {
    return this.firstPinAfterFlush.length;
  }

  /** Memory used by the key cache and the key index and, as an estimate, by all memtables. */
  get memoryBytes(): Record<'keys' | 'groups', number> {
    const keys = this.keyCache.usedBytes + this.keyIndex.allocatedBytes;
    return { keys, groups: this.memtables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) };
  }

  /** Adds a version or a tombstone to the active memtable. */
  add(version: Version): void {
    this.activeMemtable.add(version);
    this.absentKeys.delete(version.key);
    const isIndexed = !version.deleted && this.keyIndex.covers(version.key);
    if (!isIndexed || this.keyCache.has(version.key)) this.keyCache.set(version.key, version);
    this.keyIndex.onWrite(version);
    this.countCache.onWrite(version);
  }

  /**
   * Call before a fetch that will be merged with the memtables. Until `releasePin`, it pins every memtable
   * that the fetch may miss in the store.
   */
  acquirePin(): FetchPin {
    const hold = this.nextPinId++;
    this.openPins.add(hold);
    return hold;
  }

  releasePin(hold: FetchPin): void {
    assert(this.openPins.delete(hold), `memtable hold ${hold} does not exist or was already released`);
    this.dropUnpinnedMemtables();
  }

  /**
   * Fetches the slow records that the lookups need, and keeps them until the returned function is called. `done`
   * is never called before this returns. A fetched head cannot become stale meanwhile: the hold keeps every later
   * write in the memtables, which are read first.
   */
  prefetch(lookups: readonly Lookup[], done: DoneCallback): () => void {
    const hold = this.acquirePin();
    const discardRecords = this.reader.prefetch(lookups, done);
    return () => {
      discardRecords();
      this.releasePin(hold);
    };
  }

  /** Freezes the active memtable and starts a new one. No flush may be in progress. */
  freeze(): Memtable {
    assert(this.frozenMemtable === undefined, 'cannot freeze a memtable while a flush is in progress');
    this.frozenMemtable = this.activeMemtable;
    this.activeMemtable = new Memtable(this.spareBlocks);
    this.memtables.unshift(this.activeMemtable);
    return this.frozenMemtable;
  }

  /** Records that the frozen memtable's batch is durable. */
  markFlushed(): void {
    assert(this.frozenMemtable !== undefined, 'a flush completed but no memtable was frozen');
    this.firstPinAfterFlush.push(this.nextPinId);
    this.frozenMemtable = undefined;
    this.dropUnpinnedMemtables();
  }

  /** The key's latest version or tombstone in any memtable. */
  versionInMemory(key: ByteString): Version | undefined {
    for (const memtable of this.memtables) {
      const version = memtable.newestVersion(key);
      if (version !== undefined) return version;
    }
    return undefined;
  }

  /**
   * The key's head, which is its latest state without the value: its live record, its tombstone, or
   * `undefined` if it has neither. Reads the store at most twice.
   */
  latestMeta(key: ByteString): LatestKeyMeta | undefined {
    return stopIfSlow(this.tryLatestMeta(key));
  }

  /** See `PointReader.tryGet`. */
  tryLatestMeta(key: ByteString): LatestKeyMeta | undefined | SlowRead {
    const cached = this.keyCache.get(key);
    if (cached !== undefined) return cached;
    const indexed = this.keyIndex.get(key);
    if (typeof indexed === 'object') return indexed;
    if (indexed === 'absent' || this.absentKeys.has(key)) return undefined;
    const head = this.latestMetaInMemory(key) ?? this.latestMetaInStore(key, indexed === 'unknown');
    // Repeated lookups would make a key that is used once look like part of the working set.
    if (head === 'slow' || this.reader.isPrefetching) return head;
    if (head !== undefined) this.keyCache.set(key, head);
    else if (this.absentKeyLimit > 0) {
      if (this.absentKeys.size === this.absentKeyLimit) this.absentKeys.clear();
      this.absentKeys.add(key);
    }
    return head;
  }

  /** The record for a live `head` that was just looked up. Throws CORRUPT. See `PointReader.tryGet`. */
  tryReadRecord(key: ByteString, head: LatestKeyMeta): KeyRecord | SlowRead {
    const cached = this.cachedRecord(key, head);
    if (cached !== undefined) return cached;
    const version = this.tryReadVersion(key, head.modRevision, head.sub);
    if (version === 'slow') return version;
    const found = verifyAgainstLatestMeta(head, version);
    this.cacheValue(key, head, found.value);
    return toKeyRecord(found);
  }

  /** The newest record of a key, if the cache has its value. */
  getCached(key: ByteString): KeyRecord | undefined {
    const head = this.keyCache.get(key);
    return head === undefined ? undefined : this.cachedRecord(key, head);
  }

  /** Caches a fetched and verified value, unless the key has been written since. */
  cacheFetched({ key, modRevision, sub, value }: Version): void {
    const head = this.keyCache.get(key) ?? this.keyIndex.get(key);
    if (typeof head === 'string') return;
    if (head.modRevision === modRevision && head.sub === sub) this.cacheValue(key, head, value);
  }

  /** A version in history, from memory or the store. Throws CORRUPT if there is none. */
  readVersion(key: ByteString, revision: Revision, sub: number): Version {
    return stopIfSlow(this.tryReadVersion(key, revision, sub));
  }

  /**
   * The oldest revision in memory, or `undefined` if there is none. All later revisions are in memory too.
   */
  get oldestRevisionInMemory(): Revision | undefined {
    return this.memtables.findLast(({ firstRevision }) => firstRevision !== undefined)?.firstRevision;
  }

  /**
   * The oldest revision that is not yet durable, or `undefined` if there is none. Its memtable and all later
   * ones stay available to any fetch that starts now.
   */
  get oldestUnflushedRevision(): Revision | undefined {
    return this.frozenMemtable?.firstRevision ?? this.activeMemtable.firstRevision;
  }

  /** Versions in memory that are newer than `revision`, the newest first. */
  *versionsAfter(revision: Revision): Generator<Version> {
    for (const memtable of this.memtables) yield* memtable.versionsAfter(revision);
  }

  /** The first `limit` versions in memory after `position` and through revision `through`, in order. */
  versionsAfterPosition(position: HistoryPosition, through: Revision, limit: number): Version[] {
    const versions: Version[] = [];
    for (const memtable of this.memtables.toReversed()) {
      memtable.collectVersions(position, through, limit - versions.length, versions);
    }
    return versions;
  }

  versionAtInMemory(revision: Revision, sub: number): Version | undefined {
    for (const memtable of this.memtables) {
      if (revision >= (memtable.firstRevision ?? Infinity)) return memtable.versionAt(revision, sub);
    }
    return undefined;
  }

  /**
   * Like a fetch and its `merge`, from the key index. The candidates include every key that existed at `revision`, but
   * no older tombstones. Returns `undefined` if the slice must be fetched.
   */
  sliceFromIndex(span: KeySpan, limit: number, reverse: boolean, revision: Revision): MergeResult | undefined {
    const { journal } = this.countCache;
    const slice = this.keyIndex.slice(
      span,
      limit,
      reverse,
      revision < journal.completeAfterRevision ? revision : Infinity,
    );
    if (slice === undefined || slice.deletedRevision <= revision) return slice;
    const { coveredSpan } = slice;
    const deletedKeys = journal.findDeletedKeys(revision, toKeyInterval(coveredSpan));
    if (deletedKeys === undefined || deletedKeys.length > restoredKeysMax) return undefined;
    const candidates: KeyWithLatestMeta[] = slice.candidates;
    for (const key of deletedKeys) {
      const version = this.versionInMemory(key);
      if (version === undefined) return undefined;
      // Otherwise the key has been created again, and the index has it.
      if (version.deleted) candidates.push({ key, latestMeta: version, version });
    }
    return { coveredSpan, candidates: candidates.sort((a, b) => compareKeys(a.key, b.key)) };
  }

  /**
   * Merges the memtables over fetched live-key (`L/`) records and, where needed, tombstone (`T/`) records, to
   * give the latest state of the keys in a span. Both fetches must use the same limit and direction, and the
   * caller must have opened a hold before them. The result is offered to the key index.
   */
  merge(
    span: KeySpan,
    limit: number,
    reverse: boolean,
    live: readonly StoreRecord[],
    tombstones: readonly StoreRecord[],
  ): MergeResult {
    const memory = this.keysInMemory(span, limit, reverse);
    const liveAscending = reverse ? live.toReversed() : live;
    const tombstonesAscending = reverse ? tombstones.toReversed() : tombstones;
    // A source that reached its limit may have more keys beyond its last one.
    let coveredSpan = span;
    if (memory.length === limit) coveredSpan = truncateSpan(coveredSpan, reverse ? memory[0] : memory.at(-1), reverse);
    for (const records of [live, tombstones]) {
      const last = records.at(-1);
      if (last !== undefined && records.length >= limit) {
        coveredSpan = truncateSpan(coveredSpan, withoutPrefix(last.key), reverse);
      }
    }
    const candidates = this.mergeCoveredSpan(coveredSpan, memory, liveAscending, tombstonesAscending);
    if (candidates.length <= indexedSliceKeysMax) this.keyIndex.offer(coveredSpan, candidates);
    return { coveredSpan, candidates };
  }

  /** A head that the key index has enters the key cache only with its value. */
  private cacheValue(key: ByteString, head: LatestKeyMeta, value: Uint8Array): void {
    const isNew = !this.keyCache.has(key) && !this.reader.isPrefetching;
    if (isNew && this.keyIndex.covers(key)) this.keyCache.set(key, head);
    this.keyCache.setValue(key, head, value);
  }

  private cachedRecord(key: ByteString, head: LatestKeyMeta): KeyRecord | undefined {
    const { createRevision, modRevision, version, leaseId } = head;
    const value = this.keyCache.getValue(key, head);
    return value === undefined ? undefined : { key, value, createRevision, modRevision, version, leaseId };
  }

  private mergeCoveredSpan(
    covered: KeySpan,
    memory: readonly ByteString[],
    live: readonly StoreRecord[],
    tombstones: readonly StoreRecord[],
  ): KeyWithLatestMeta[] {
    const candidates: KeyWithLatestMeta[] = [];
    let atMemory = 0;
    let atLive = 0;
    let atTombstone = 0;
    for (;;) {
      const memoryKey = memory[atMemory];
      const liveRecord = live[atLive];
      const tombstone = tombstones[atTombstone];
      const liveKeyOnly = liveRecord === undefined ? undefined : withoutPrefix(liveRecord.key);
      const tombstoneKeyOnly = tombstone === undefined ? undefined : withoutPrefix(tombstone.key);
      const key = minKey(memoryKey, minKey(liveKeyOnly, tombstoneKeyOnly));
      if (key === undefined || (covered.end !== undefined && key >= covered.end)) return candidates;
      if (key === memoryKey) atMemory++;
      if (key === liveKeyOnly) atLive++;
      if (key === tombstoneKeyOnly) atTombstone++;
      if (key < covered.start) continue;
      const version = key === memoryKey ? this.versionInMemory(key) : undefined;
      if (version !== undefined) {
        candidates.push({ key, latestMeta: version, version });
      } else if (key === liveKeyOnly && liveRecord !== undefined) {
        candidates.push({ key, latestMeta: decodeLive(liveRecord.value, liveRecord.key), version: undefined });
      } else if (tombstone !== undefined) {
        candidates.push({ key, latestMeta: decodeTombstone(tombstone.value, tombstone.key), version: undefined });
      }
    }
  }

  /** The key's latest state in any memtable. */
  latestMetaInMemory(key: ByteString): LatestKeyMeta | undefined {
    for (const memtable of this.memtables) {
      const head = memtable.latestMeta(key);
      if (head !== undefined) return head;
    }
    return undefined;
  }

  private tryReadVersion(key: ByteString, revision: Revision, sub: number): Version | SlowRead {
    const version = this.versionAtInMemory(revision, sub);
    if (version !== undefined) return version;
    const record = this.reader.tryGet(versionKey(revision, sub));
    return record === 'slow' ? record : decodeVersion(record, key, revision, sub);
  }

  private latestMetaInStore(key: ByteString, mayBeLive: boolean): LatestKeyMeta | undefined | SlowRead {
    const storeKey = liveKey(key);
    const record = mayBeLive ? this.reader.tryGet(storeKey) : undefined;
    if (record === 'slow') return record;
    if (record !== undefined) return decodeLive(record, storeKey);
    const deletedKey = tombstoneKey(key);
    const tombstone = this.reader.tryGet(deletedKey);
    return tombstone === undefined || tombstone === 'slow' ? tombstone : decodeTombstone(tombstone, deletedKey);
  }

  /**
   * The first (or last, if `reverse`) `limit` distinct keys of a span in any memtable, in ascending order.
   */
  keysInMemory(span: KeySpan, limit: number, reverse: boolean): ByteString[] {
    const keys: ByteString[] = [];
    for (const memtable of this.memtables) memtable.collectKeys(span, limit, reverse, keys);
    keys.sort(compareKeys);
    let distinct = 0;
    for (const key of keys) {
      if (distinct === 0 || keys[distinct - 1] !== key) keys[distinct++] = key;
    }
    keys.length = distinct;
    if (distinct <= limit) return keys;
    return reverse ? keys.slice(distinct - limit) : keys.slice(0, limit);
  }

  private dropUnpinnedMemtables(): void {
    let oldestHold = this.nextPinId;
    for (const hold of this.openPins) {
      // Holds are numbered upwards and a Set keeps their order, so the first one is the oldest.
      oldestHold = hold;
      break;
    }
    while ((this.firstPinAfterFlush[0] ?? Infinity) <= oldestHold) {
      this.firstPinAfterFlush.shift();
      this.memtables.pop()?.release();
    }
  }
}

function truncateSpan(span: KeySpan, last: ByteString | undefined, reverse: boolean): KeySpan {
  if (last === undefined) return span;
  if (reverse) return last > span.start ? { start: last, end: span.end } : span;
  // The smallest string after `last`.
  const end = `${last}\x00`;
  return span.end === undefined || end < span.end ? { start: span.start, end } : span;
}

function minKey(a: ByteString | undefined, b: ByteString | undefined): ByteString | undefined {
  if (a === undefined) return b;
  if (b === undefined) return a;
  return a < b ? a : b;
}
