// Counts the keys of a range at one revision. It adds up the intervals of the count cache and the pages of the key
// index, scans only the parts that they do not cover, and caches what it scans. A recent revision uses the current
// counts, less the changes since then, and a scan for them reads keys only. An older revision has counts of its own.

import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import type { Revision } from '../commands.js';
import type { CountCache } from '../counts/count-cache.js';
import { toKeyInterval, toKeySpan, type KeyInterval } from '../counts/interval-counts.js';
import { compareKeys } from '../memtable.js';
import { liveRange, withoutPrefix } from '../records/schema.js';
import { totalRecordBytes, type StoreRecord } from '../store.js';
import { wasCompactedDuringRead, sliceKeysMax } from './pages.js';
import { findRevisionError } from './reads.js';
import { isOneKey, scan, type Throttle, type ScanSource } from './scan.js';

export interface CountQuery {
  readonly start: ByteString;
  /** Exclusive; `undefined`: to the last key. */
  readonly end: ByteString | undefined;
  /** 0 means the current revision. */
  readonly revision: Revision;
  /** Counting may stop once it has found more keys than this. Default: no limit. */
  readonly countMax?: number | undefined;
}

/** The number of keys at a revision. */
export interface CountResult {
  readonly revision: Revision;
  readonly count: number;
}

/** All keys of an interval, in ascending order. */
interface Slice extends KeyInterval {
  readonly keys: readonly ByteString[];
}

/** The limits of one slice of keys, which takes about a millisecond of the event loop. */
const intervalsPerSlice = 16;
const bytesPerSliceMax = 524_288;
const scanBatchBytes = 1_048_576;

/** See `StateMachine.count`. */
export function countKeys(
  source: ScanSource,
  query: CountQuery,
  throttle: Throttle,
  done: (error: Error | undefined, counted: CountResult) => void,
): void {
  const revision = query.revision === 0 ? source.newestRevision() : query.revision;
  const counter: KeyCounter = new KeyCounter(source, revision, query, throttle, (error) => {
    if (wasCompactedDuringRead(query, error)) countKeys(source, query, throttle, done);
    else done(error, { revision, count: counter.count });
  });
  if (isOneKey(query)) counter.countOneKey();
  else counter.countRestLater();
}

class KeyCounter {
  count = 0;
  private readonly source: ScanSource;
  private readonly cache: CountCache;
  private readonly revision: Revision;
  private readonly throttle: Throttle;
  private readonly done: DoneCallback;
  private readonly keysPerSliceMax: number;
  private readonly countMax: number;
  /** The part of the span that is not counted yet. */
  private uncountedSpan: KeyInterval;

  constructor(source: ScanSource, revision: Revision, query: CountQuery, throttle: Throttle, done: DoneCallback) {
    this.source = source;
    this.cache = source.memtables.countCache;
    this.revision = revision;
    this.throttle = throttle;
    this.done = done;
    this.keysPerSliceMax = intervalsPerSlice * this.cache.keysPerIntervalMin;
    this.countMax = query.countMax ?? Infinity;
    this.uncountedSpan = toKeyInterval(query);
  }

  /** Counts a span of one key, which needs only a point read. */
  countOneKey(): void {
    this.scanAtRevision(this.uncountedSpan, (error, { keys }) => {
      this.count = keys.length;
      this.done(error);
    });
  }

  countRestLater(): void {
    this.throttle((aborted) => (aborted === undefined ? this.countRest() : this.done(aborted)), 0);
  }

  private isComplete(): boolean {
    return this.uncountedSpan.start >= this.uncountedSpan.end || this.count > this.countMax;
  }

  /** Adds the cached intervals with which the rest begins, and then the indexed pages or one scanned slice. */
  private countRest(): void {
    const { source, cache, revision } = this;
    const rejection = findRevisionError(revision, source.newestRevision(), source.compactedRevision());
    if (rejection !== undefined) return this.done(rejection);
    const isRecent = this.isRevisionCoveredByJournal();
    const counts = isRecent ? cache.current : cache.countsAtPastRevision(revision);
    const counted = counts.countedPart(this.uncountedSpan);
    if (isRecent) this.countSpanFromCurrentCount(counted, counted.count);
    else this.countSpan(counted, counted.count);
    if (this.isComplete()) return this.done(undefined);
    const part = counts.partToScan(this.uncountedSpan);
    const countInPage = cache.countInLastPage(revision, part);
    if (countInPage !== undefined) {
      this.countSpan(part, countInPage);
      this.countRestLater();
    } else if (!isRecent) this.countPastSlice(part);
    else if (!this.countIndexedPart()) this.countCurrentSlice(part);
    else if (this.isComplete()) this.done(undefined);
    else this.countRestLater();
  }

  /** Returns whether the key index has the start of the rest. */
  private countIndexedPart(): boolean {
    const indexed = this.source.memtables.keyIndex.countedPart(this.uncountedSpan);
    this.countSpanFromCurrentCount(indexed, indexed.count);
    return indexed.end !== indexed.start;
  }

  private countCurrentSlice(part: KeyInterval): void {
    const { store, memtables } = this.source;
    const { start, end } = toKeySpan(part);
    const range = { ...liveRange(start, end, this.keysPerSliceMax, false), bytesMax: bytesPerSliceMax, keysOnly: true };
    const hold = memtables.acquirePin();
    store.fetchRange(range, (error, stored) => {
      if (error === undefined) {
        // No write may come between the merge and the caching, because it would be missing from the counts.
        const slice = this.mergeWithMemtables(part, stored);
        this.cache.recordCurrentCounts(slice, slice.keys);
        // If the journal has moved past the revision during the fetch, the slice is counted again.
        if (this.isRevisionCoveredByJournal()) this.countSpanFromCurrentCount(slice, slice.keys.length);
      }
      memtables.releasePin(hold);
      if (error === undefined) this.countRestLater();
      else this.done(error);
    });
    memtables.readAhead.onMiss({ start, end });
  }

  /** The first keys of `part` after the last write. `stored` are its first live-key (`L/`) records. */
  private mergeWithMemtables(part: KeyInterval, stored: readonly StoreRecord[]): Slice {
    const { memtables } = this.source;
    const { start } = part;
    const storedKeys = stored.map(({ key }) => withoutPrefix(key));
    const isFull = stored.length >= this.keysPerSliceMax || totalRecordBytes(stored) >= bytesPerSliceMax;
    let end = isFull ? `${storedKeys.at(-1)}\x00` : part.end;
    const written = memtables.keysInMemory({ start, end }, this.keysPerSliceMax, false);
    if (written.length === 0) return { start, end, keys: storedKeys };
    if (written.length === this.keysPerSliceMax) end = `${written.at(-1)}\x00`;
    const writtenSet = new Set(written);
    const unchanged = storedKeys.filter((key) => key < end && !writtenSet.has(key));
    const live = written.filter((key) => memtables.latestMetaInMemory(key)?.deleted === false);
    return { start, end, keys: unchanged.concat(live).sort(compareKeys) };
  }

  private countPastSlice(part: KeyInterval): void {
    this.scanAtRevision(part, (error, slice) => {
      if (error !== undefined) return this.done(error);
      this.cache.recordPastCounts(this.revision, slice, slice.keys);
      this.countSpan(slice, slice.keys.length);
      this.countRestLater();
    });
  }

  /** Reads the first keys that `part` had at the revision. */
  private scanAtRevision(part: KeyInterval, done: (error: Error | undefined, slice: Slice) => void): void {
    const { source, revision, throttle } = this;
    const keys: ByteString[] = [];
    let { end } = part;
    let bytes = 0;
    const visit = (key: ByteString): boolean => {
      const isFull = keys.length === this.keysPerSliceMax || bytes >= bytesPerSliceMax;
      if (isFull) end = key;
      else keys.push(key);
      bytes += key.length;
      return !isFull;
    };
    const plan = { span: toKeySpan(part), reverse: false, revision, requiredData: 'nothing', throttle } as const;
    const limits = { sliceKeysMax, batchBytesMax: scanBatchBytes };
    scan(source, { ...plan, ...limits }, visit, (error) => done(error, { start: part.start, end, keys }));
  }

  private isRevisionCoveredByJournal(): boolean {
    return this.revision >= this.cache.journal.completeAfterRevision;
  }

  /** Counts the first part of the rest, given the number of its keys after the last write. */
  private countSpanFromCurrentCount(part: KeyInterval, currentCount: number): void {
    this.countSpan(part, currentCount - this.cache.journal.keyCountChangeSince(this.revision, part));
  }

  private countSpan(part: KeyInterval, count: number): void {
    this.count += count;
    this.uncountedSpan = { start: part.end, end: this.uncountedSpan.end };
  }
}
