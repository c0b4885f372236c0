// The in-memory view of the Raft log: the term of every entry, run-length encoded, and a bounded cache of
// recent payloads. The loop reads older payloads from disk. The log also tracks its durable index and its
// base, the last entry covered by the store, of which only the index and term are kept. It does no IO and
// knows nothing about commit or apply progress. Source: Raft dissertation §3.5, §5.1.

import { assert } from '../base/assert.js';
import type { LogEntry, LogIndex, RecoveredLog, Term, TermRun } from './types.js';

/**
 * How many evicted entries may leave a gap at the front of the cache array before the array is compacted.
 * This slack makes eviction amortized O(1).
 */
const evictedSlotsBeforeCompaction = 1_024;

export class Log {
  /** The entry just before the first one kept. It never moves back, and base.index <= durable. */
  private base: { readonly index: LogIndex; readonly term: Term };
  /** Ascending in index and in term; covers baseIndex+1 .. lastIndex without gaps. */
  private termRuns: TermRun[];
  /** From `cacheStartOffset` on: the entries lastIndex-(count-1) .. lastIndex. Slots before `cacheStartOffset` are undefined. */
  private cache: (LogEntry | undefined)[];
  private cacheStartOffset = 0;
  private cachedBytes = 0;
  private lastEntryIndex: LogIndex;
  private lastDurableIndex: LogIndex;

  /** Takes the recovered log, all of which is durable. Throws `AssertionError` if it is inconsistent. */
  constructor(recovered: RecoveredLog) {
    this.base = { index: recovered.baseIndex, term: recovered.baseTerm };
    this.termRuns = [...recovered.termRuns];
    this.cache = [...recovered.recentEntries];
    this.lastEntryIndex = recovered.lastIndex;
    this.lastDurableIndex = recovered.lastIndex;
    for (const entry of recovered.recentEntries) this.cachedBytes += entry.payload.length;
    this.checkRecovered(recovered);
  }

  /** Entries through this index have been truncated. */
  get baseIndex(): LogIndex {
    return this.base.index;
  }

  /**
   * The term of the entry at `baseIndex`. It is the prevLogTerm of the first entry (§5.1), and the last term
   * of an empty log.
   */
  get baseTerm(): Term {
    return this.base.term;
  }

  get lastIndex(): LogIndex {
    return this.lastEntryIndex;
  }

  get lastTerm(): Term {
    return this.termRuns.at(-1)?.term ?? this.baseTerm;
  }

  /** The log on disk matches this one through this index. durableIndex <= lastIndex. */
  get durableIndex(): LogIndex {
    return this.lastDurableIndex;
  }

  /** The first entry whose payload is in memory; lastIndex + 1 when none is. */
  get cacheFirstIndex(): LogIndex {
    return this.lastEntryIndex + 1 - (this.cache.length - this.cacheStartOffset);
  }

  /** Payload bytes in memory. */
  get cacheBytes(): number {
    return this.cachedBytes;
  }

  /** The term of the entry at `index`; `undefined` outside baseIndex .. lastIndex. */
  termAt(index: LogIndex): Term | undefined {
    if (index > this.lastEntryIndex || index < this.baseIndex) return undefined;
    if (index === this.baseIndex) return this.baseTerm;
    return this.termRuns[this.findTermRun(index)]?.term;
  }

  /** The entry at `index` if its payload is in memory. */
  entry(index: LogIndex): LogEntry | undefined {
    const cacheFirst = this.cacheFirstIndex;
    if (index < cacheFirst || index > this.lastEntryIndex) return undefined;
    return this.cache[this.cacheStartOffset + index - cacheFirst];
  }

  /**
   * Returns at least one entry, from `firstIndex` (which must be cached) up to `lastIndex` and within the
   * limits. The array is new, and the payloads are shared.
   */
  slice(firstIndex: LogIndex, lastIndex: LogIndex, limits: { entriesMax: number; bytesMax: number }): LogEntry[] {
    assert(
      firstIndex >= this.cacheFirstIndex && firstIndex <= this.lastEntryIndex,
      () => `entry ${firstIndex} is not in memory`,
    );
    const start = this.cacheStartOffset + firstIndex - this.cacheFirstIndex;
    const end = start + Math.min(limits.entriesMax, Math.min(lastIndex, this.lastEntryIndex) - firstIndex + 1);
    let bytes = 0;
    let stop = start;
    while (stop < end) {
      bytes += (this.cache[stop] as LogEntry).payload.length;
      if (bytes > limits.bytesMax && stop > start) break;
      stop++;
    }
    return this.cache.slice(start, stop) as LogEntry[];
  }

  /** Appends entries. They must be contiguous with the log, and their terms must not decrease. */
  append(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      assert(
        entry.index === this.lastEntryIndex + 1,
        () => `entry ${entry.index} is not contiguous with a log that ends at ${this.lastEntryIndex}`,
      );
      const lastTerm = this.lastTerm;
      assert(
        entry.term >= lastTerm,
        () => `entry ${entry.index} has term ${entry.term}, below the previous entry's term ${lastTerm}`,
      );
      // The base belongs to no run, so the first entry after it starts one even in the same term.
      const isNewRun = this.termRuns.length === 0 || entry.term > lastTerm;
      if (isNewRun) this.termRuns.push({ firstIndex: entry.index, term: entry.term });
      this.cache.push(entry);
      this.cachedBytes += entry.payload.length;
      this.lastEntryIndex = entry.index;
    }
  }

  /** Removes `firstIndex` and everything after it. */
  truncateSuffix(firstIndex: LogIndex): void {
    assert(
      firstIndex > this.baseIndex && firstIndex <= this.lastEntryIndex,
      () => `cannot truncate the log from ${firstIndex}`,
    );
    const kept = Math.max(0, firstIndex - this.cacheFirstIndex);
    for (let slot = this.cacheStartOffset + kept; slot < this.cache.length; slot++) {
      this.cachedBytes -= this.cache[slot]?.payload.length ?? 0;
    }
    this.cache.length = this.cacheStartOffset + kept;
    while ((this.termRuns.at(-1)?.firstIndex ?? 0) >= firstIndex) this.termRuns.pop();
    this.lastEntryIndex = firstIndex - 1;
    this.lastDurableIndex = Math.min(this.lastDurableIndex, this.lastEntryIndex);
  }

  /**
   * Discards all entries through `index`, which must be durable. Does nothing at or below the base. The
   * caller guarantees that the store holds their effects.
   */
  truncatePrefix(index: LogIndex): void {
    if (index <= this.base.index) return;
    assert(
      index <= this.lastDurableIndex,
      () => `cannot compact the log through ${index}: it is durable only through ${this.lastDurableIndex}`,
    );
    const term = this.termAt(index) as Term;
    const kept = index === this.lastEntryIndex ? [] : this.termRuns.slice(this.findTermRun(index + 1));
    const first = kept[0];
    if (first !== undefined) kept[0] = { firstIndex: index + 1, term: first.term };
    this.termRuns = kept;
    while (
      this.cacheStartOffset < this.cache.length &&
      (this.cache[this.cacheStartOffset] as LogEntry).index <= index
    ) {
      this.dropFirstPayload();
    }
    this.compactCache();
    this.base = { index, term };
  }

  /**
   * Marks the log durable through `index`. Precondition: the log was not truncated below `index` after the
   * WAL write that has now completed was issued.
   */
  markDurable(index: LogIndex): void {
    assert(
      index <= this.lastEntryIndex,
      () => `index ${index} cannot be durable in a log that ends at ${this.lastEntryIndex}`,
    );
    this.lastDurableIndex = Math.max(this.lastDurableIndex, index);
  }

  /**
   * The largest index at or below `index` whose term is at most `term`. If another log has `term` at `index`,
   * the two logs cannot match after the result (§5.3: back up by terms, not by entries). Terms below the base
   * are unknown, so a result below the base means only that any match lies below the base.
   */
  lastIndexAtOrBelow(index: LogIndex, term: Term): LogIndex {
    let candidate = Math.min(index, this.lastEntryIndex);
    if (candidate > this.baseIndex) {
      for (let run = this.findTermRun(candidate); run >= 0; run--) {
        const { firstIndex, term: runTerm } = this.termRuns[run] as TermRun;
        if (runTerm <= term) return candidate;
        candidate = firstIndex - 1;
      }
    }
    return candidate === this.baseIndex && this.baseTerm > term ? candidate - 1 : candidate;
  }

  /** Evicts the oldest durable payloads, none above `through`, until at most `bytesMax` remain. */
  evict(bytesMax: number, through: LogIndex = Infinity): void {
    if (this.cachedBytes <= bytesMax) return;
    while (this.cachedBytes > bytesMax) {
      const first = this.cache[this.cacheStartOffset];
      if (first === undefined || first.index > this.lastDurableIndex || first.index > through) break;
      this.dropFirstPayload();
    }
    this.compactCache();
  }

  private dropFirstPayload(): void {
    this.cachedBytes -= (this.cache[this.cacheStartOffset] as LogEntry).payload.length;
    this.cache[this.cacheStartOffset] = undefined;
    this.cacheStartOffset++;
  }

  private compactCache(): void {
    if (this.cacheStartOffset <= evictedSlotsBeforeCompaction || this.cacheStartOffset * 2 <= this.cache.length) return;
    this.cache = this.cache.slice(this.cacheStartOffset);
    this.cacheStartOffset = 0;
  }

  /** The position in `termRuns` of the run that holds `index`, which is in baseIndex+1 .. lastIndex. */
  private findTermRun(index: LogIndex): number {
    let low = 0;
    let high = this.termRuns.length - 1;
    // Nearly all lookups are for the latest term.
    if ((this.termRuns[high] as TermRun).firstIndex <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.termRuns[middle] as TermRun).firstIndex <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  private checkRecovered(recovered: RecoveredLog): void {
    assert(
      this.baseIndex >= 0 && (this.baseIndex === 0) === (this.baseTerm === 0),
      () => `a log that begins after entry ${this.baseIndex} of term ${this.baseTerm}`,
    );
    let previous: TermRun = { firstIndex: this.baseIndex, term: this.baseTerm };
    for (const [position, run] of this.termRuns.entries()) {
      const follows =
        position === 0
          ? run.firstIndex === this.baseIndex + 1 && run.term >= previous.term
          : run.firstIndex > previous.firstIndex && run.term > previous.term;
      assert(follows, () => `the recovered run of same-term entries at index ${run.firstIndex} is out of order`);
      previous = run;
    }
    assert(
      previous.firstIndex <= this.lastEntryIndex,
      'a recovered run of same-term entries begins after the end of the log',
    );
    assert(
      (this.termRuns.length === 0) === (this.lastEntryIndex === this.baseIndex),
      'the recovered terms do not cover every log entry',
    );
    let index = this.lastEntryIndex - recovered.recentEntries.length;
    assert(index >= this.baseIndex, 'more recovered entries than the log has');
    for (const entry of recovered.recentEntries) {
      index++;
      assert(
        entry.index === index && entry.term === this.termAt(index),
        () => `recovered entry ${entry.index} is not the entry ${index} of the recovered log`,
      );
    }
  }
}
