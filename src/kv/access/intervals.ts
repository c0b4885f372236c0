// Key ranges for access control: turns a role's grants into the key ranges that they cover, and merges those
// ranges into sorted intervals.

import { prefixEnd, type ByteString } from '../../base/bytes.js';
import type { KeySpan } from '../commands.js';
import { reservedSpan, type Grant } from './model.js';

/** The smallest possible key, since keys are never empty. */
const firstKey = '\0';

/** The ranges that a grant covers: none, one, or the two around the reserved keys. */
export function coveredSpans(grant: Grant): KeySpan[] {
  const end = grant.form === 'range' ? grant.end : grantEnd(grant);
  const { start } = grant;
  if (start <= firstKey && end === undefined) return [{ start: '', end }];
  const whole = { start: start === firstKey ? '' : start, end };
  if (start.startsWith(reservedSpan.start) || !overlaps(whole, reservedSpan)) return [whole];
  const before = { start: whole.start, end: reservedSpan.start };
  return end === undefined || end > reservedSpan.end ? [before, { start: reservedSpan.end, end }] : [before];
}

export function overlaps(a: KeySpan, b: KeySpan): boolean {
  return (b.end === undefined || a.start < b.end) && (a.end === undefined || b.start < a.end);
}

function grantEnd({ form, start }: Grant): ByteString | undefined {
  return form === 'key' ? `${start}\0` : prefixEnd(start);
}

/** A union of key ranges. */
export class IntervalSet {
  /** Sorted. No interval overlaps or touches the next. */
  private readonly starts: ByteString[] = [];
  private readonly ends: (ByteString | undefined)[] = [];
  private lastMatchIndex = -1;

  /** Reorders `spans`. */
  constructor(spans: KeySpan[]) {
    const { starts, ends } = this;
    spans.sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0));
    for (const { start, end } of spans) {
      const lastEnd = ends.at(-1);
      if (starts.length > 0 && lastEnd === undefined) break;
      if (lastEnd === undefined || start > lastEnd) {
        starts.push(start);
        ends.push(end);
      } else if (end === undefined || end > lastEnd) {
        ends[ends.length - 1] = end;
      }
    }
  }

  get size(): number {
    return this.starts.length;
  }

  /** The intervals, in key order. */
  spans(): KeySpan[] {
    return this.starts.map((start, at) => ({ start, end: this.ends[at] }));
  }

  /** Whether every key of the range lies in the union. An empty range is always covered. */
  covers({ start, end }: KeySpan): boolean {
    const at = this.findLastStartingAtOrBefore(start);
    if (at >= 0) {
      const coveredEnd = this.ends[at];
      if (coveredEnd === undefined || (end !== undefined && end <= coveredEnd)) return true;
    }
    return end !== undefined && (end <= start || end === firstKey);
  }

  /** Like `covers` for the range of one key. */
  has(key: ByteString): boolean {
    // A service's keys mostly lie in one interval, so the last match usually saves the search.
    if (this.intervalContains(this.lastMatchIndex, key)) return true;
    this.lastMatchIndex = this.findLastStartingAtOrBefore(key);
    return this.intervalContains(this.lastMatchIndex, key) || key === '';
  }

  private intervalContains(at: number, key: ByteString): boolean {
    if (at < 0) return false;
    const end = this.ends[at];
    return (this.starts[at] as ByteString) <= key && (end === undefined || key < end);
  }

  /** The position of the last interval that starts at or before the key, or -1. */
  private findLastStartingAtOrBefore(key: ByteString): number {
    const { starts } = this;
    let low = 0;
    let high = starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((starts[middle] as ByteString) <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
