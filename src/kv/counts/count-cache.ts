// The count cache: what this node knows about the number of keys in ranges, so that a count need not scan its
// range (reading/count.ts). It is derived from scans and writes, is never stored, and never affects a result.

import { lowerBound, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import type { Version } from '../records/schema.js';
import { IntervalCounts, type KeyInterval } from './interval-counts.js';
import { KeyJournal } from './key-journal.js';

/**
 * The memory of the current counts, and again of all past counts. The journal gets half as much. With short keys
 * that is 15,000 intervals, and 16,000 creations and deletions.
 */
const bytesMax = 2 * 1_048_576;
/** This gives intervals of 256 keys with `bytesMax`. Small caches get small ones, which tests can fill. */
const cacheBytesPerKeyInInterval = 8_192;
/** About this many paged listings at different past revisions can be in progress without recounting. */
const pastRevisionsMax = 256;
/** A past revision that this many lookups have not used belongs to a listing that has probably ended. */
const lookupsUntilRevisionIdle = 16 * pastRevisionsMax;
/** The most keys that are kept of the last page, in intervals. A larger interval is rare. */
const pageIntervalsMax = 2;

interface PastCounts {
  readonly counts: IntervalCounts;
  /** The value of `lookupCount` at the last use. */
  readonly lookupCountAtLastUse: number;
}

/** All keys of an interval at a revision, in ascending order. */
interface PageKeys extends KeyInterval {
  readonly revision: Revision;
  readonly keys: readonly ByteString[];
}

export class CountCache {
  /** The counts after the last write, which may belong to a partly applied entry. Writes update them. */
  readonly current: IntervalCounts;
  readonly journal: KeyJournal;
  readonly keysPerIntervalMin: number;
  private readonly bytesMax: number;
  /** Counts at revisions that are too old for the journal, least recently used first. They never change. */
  private readonly pastCounts = new Map<Revision, PastCounts>();
  private lookupCount = 0;
  private lastPage: PageKeys | undefined;

  /** `cacheBytesMax` is the store's total cache budget. 0 disables the cache. */
  constructor(cacheBytesMax: number) {
    this.bytesMax = Math.min(bytesMax, cacheBytesMax);
    this.keysPerIntervalMin = Math.max(2, Math.floor(this.bytesMax / cacheBytesPerKeyInInterval));
    this.current = new IntervalCounts(this.keysPerIntervalMin);
    this.journal = new KeyJournal(this.bytesMax / 2);
  }

  /** The estimated memory of the cache. */
  get bytes(): number {
    return this.current.bytes + this.journal.bytes + this.pastCountsBytes();
  }

  onWrite({ key, deleted, version, modRevision }: Version): void {
    if (!deleted && version > 1) return;
    const change = deleted ? -1 : 1;
    this.current.add(key, change);
    this.journal.add(key, change, modRevision);
  }

  /** The counts at a past revision, which are empty at first. */
  countsAtPastRevision(revision: Revision): IntervalCounts {
    const counts = this.pastCounts.get(revision)?.counts ?? new IntervalCounts(this.keysPerIntervalMin);
    this.pastCounts.delete(revision);
    this.pastCounts.set(revision, { counts, lookupCountAtLastUse: ++this.lookupCount });
    if (this.pastCounts.size > pastRevisionsMax) this.evictPastRevision();
    return counts;
  }

  /** Records the keys that a span has after the last write, in ascending order. */
  recordCurrentCounts(span: KeyInterval, keys: readonly ByteString[]): void {
    this.current.record(span, keys);
    while (this.current.bytes > this.bytesMax) this.current.shrink();
  }

  /** Records the keys that a span had at a revision, in ascending order. */
  recordPastCounts(revision: Revision, span: KeyInterval, keys: readonly ByteString[]): void {
    this.countsAtPastRevision(revision).record(span, keys);
    while (this.pastCountsBytes() > this.bytesMax) {
      // Listings are interleaved, so evicting one that is in progress would make each of their pages count anew.
      const all = [...this.pastCounts.values()];
      if (this.lookupCount - (all[0]?.lookupCountAtLastUse ?? 0) > lookupsUntilRevisionIdle) this.evictPastRevision();
      else all.reduce((a, b) => (a.counts.bytes >= b.counts.bytes ? a : b)).counts.shrink();
    }
  }

  /**
   * Keeps the first keys of an ascending page that began at `start`. The etcd API counts the same range next, and
   * that count would otherwise scan them again, up to the first whole interval.
   */
  recordPage(revision: Revision, start: ByteString, records: readonly { readonly key: ByteString }[]): void {
    if (this.bytesMax === 0 || records.length < this.keysPerIntervalMin) return;
    const keys = records.slice(0, pageIntervalsMax * this.keysPerIntervalMin).map(({ key }) => key);
    this.lastPage = { revision, start, end: `${keys.at(-1)}\x00`, keys };
  }

  /** The number of keys in `span` at the revision, if the last page covers it. */
  countInLastPage(revision: Revision, span: KeyInterval): number | undefined {
    const page = this.lastPage;
    if (page?.revision !== revision || span.start < page.start || span.end > page.end) return undefined;
    return lowerBound(page.keys, span.end) - lowerBound(page.keys, span.start);
  }

  private evictPastRevision(): void {
    const [leastRecentlyUsed = 0] = this.pastCounts.keys();
    this.pastCounts.delete(leastRecentlyUsed);
  }

  private pastCountsBytes(): number {
    let sum = 0;
    for (const { counts } of this.pastCounts.values()) sum += counts.bytes;
    return sum;
  }
}
