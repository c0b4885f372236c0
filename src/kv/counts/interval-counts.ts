// The number of keys in disjoint intervals of the key space. Intervals come from scans, and may be merged or
// dropped at any time: what no interval covers is scanned again.

import type { ByteString } from '../../base/bytes.js';
import { partitionPoint } from '../../base/collections.js';
import type { KeySpan } from '../commands.js';

/** Sorts after every key, because no byte has this value. It ends an interval that has no upper bound. */
export const afterAllKeys = '\u0100';

export interface KeyInterval {
  readonly start: ByteString;
  /** Exclusive. */
  readonly end: ByteString;
}

export function toKeyInterval({ start, end = afterAllKeys }: KeySpan): KeyInterval {
  return { start, end };
}

export function toKeySpan({ start, end }: KeyInterval): KeySpan {
  return { start, end: end === afterAllKeys ? undefined : end };
}

interface CountedInterval extends KeyInterval {
  count: number;
}

/** The estimated memory of an interval, in addition to the bytes of its bounds. */
const intervalOverheadBytes = 112;

export class IntervalCounts {
  /** The estimated memory of all intervals. */
  bytes = 0;
  /** In ascending order. */
  private intervals: CountedInterval[] = [];
  private readonly keysPerIntervalMin: number;
  /** The number of keys in a new interval. It rises when more keys are counted than small intervals can cover. */
  private keysPerInterval: number;

  constructor(keysPerIntervalMin: number) {
    this.keysPerIntervalMin = keysPerIntervalMin;
    this.keysPerInterval = keysPerIntervalMin;
  }

  /** Records that a key was created (1) or deleted (-1). */
  add(key: ByteString, change: number): void {
    if (this.intervals.length === 0) return;
    const interval = this.intervals[this.firstEndingAfter(key)];
    if (interval !== undefined && interval.start <= key) interval.count += change;
  }

  /** The longest first part of `span` that consists of whole intervals, with its count. It may be empty. */
  countedPart(span: KeyInterval): Readonly<CountedInterval> {
    let end = span.start;
    let count = 0;
    const to = this.firstEndingAfter(span.end);
    for (let at = this.firstEndingAfter(end); at < to; at++) {
      const interval = this.intervals[at] as CountedInterval;
      if (interval.start !== end) break;
      count += interval.count;
      end = interval.end;
    }
    return { start: span.start, end, count };
  }

  /**
   * The first part of `span` to scan, if its `countedPart` is empty. The part includes small intervals, because
   * one fetch across them costs less than a fetch for each gap between them.
   */
  partToScan(span: KeyInterval): KeyInterval {
    const { start } = span;
    for (let at = this.firstEndingAfter(start); ; at++) {
      const interval = this.intervals[at];
      if (interval === undefined || interval.start >= span.end) return span;
      if (interval.start <= start) return interval.end < span.end ? { start, end: interval.end } : span;
      if (2 * interval.count >= this.keysPerIntervalMin) return { start, end: interval.start };
    }
  }

  /**
   * Records all the keys of a span, given in ascending order, in place of the intervals that overlap it. A span
   * inside an interval of normal size is ignored: it is cheap to scan, and each page of a listing has another.
   */
  record(span: KeyInterval, keys: readonly ByteString[]): void {
    const { intervals, keysPerInterval } = this;
    const from = this.firstEndingAfter(span.start);
    const first = intervals[from];
    const isInside = first !== undefined && first.start <= span.start && span.end <= first.end;
    if (isInside && first.count <= 2 * keysPerInterval) return;
    const added: CountedInterval[] = [];
    for (let at = 0, { start } = span; start !== span.end; at += keysPerInterval) {
      const end = keys[at + keysPerInterval] ?? span.end;
      added.push({ start, end, count: Math.min(keysPerInterval, keys.length - at) });
      start = end;
    }
    const to = partitionPoint(intervals, ({ start }) => start < span.end);
    this.bytes += totalBytes(added) - totalBytes(intervals.splice(from, to - from, ...added));
  }

  /**
   * Frees at least a quarter of the memory. It merges adjacent intervals, and if that is not enough drops those
   * with the fewest keys, which are the cheapest to scan again.
   */
  shrink(): void {
    const bytesMax = 0.75 * this.bytes;
    const keyCount = this.intervals.reduce((sum, { count }) => sum + count, 0);
    // Any two neighbors then have more than three times the mean, so at most two thirds of a long run remain.
    this.keysPerInterval = Math.max(this.keysPerIntervalMin, Math.ceil((3 * keyCount) / this.intervals.length));
    const merged = mergeAdjacent(this.intervals, this.keysPerInterval);
    this.bytes = totalBytes(merged);
    const dropped = new Set<CountedInterval>();
    for (const interval of merged.toSorted((a, b) => a.count - b.count)) {
      if (this.bytes <= bytesMax) break;
      dropped.add(interval);
      this.bytes -= totalBytes([interval]);
    }
    this.intervals = merged.filter((interval) => !dropped.has(interval));
  }

  private firstEndingAfter(key: ByteString): number {
    return partitionPoint(this.intervals, ({ end }) => end <= key);
  }
}

function mergeAdjacent(intervals: readonly CountedInterval[], keysMax: number): CountedInterval[] {
  const merged: CountedInterval[] = [];
  for (const interval of intervals) {
    const last = merged.at(-1);
    if (last?.end === interval.start && last.count + interval.count <= keysMax) {
      merged[merged.length - 1] = { start: last.start, end: interval.end, count: last.count + interval.count };
    } else merged.push(interval);
  }
  return merged;
}

function totalBytes(intervals: readonly KeyInterval[]): number {
  return intervals.reduce((sum, { start, end }) => sum + intervalOverheadBytes + start.length + end.length, 0);
}
