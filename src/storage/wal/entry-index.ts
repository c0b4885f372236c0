// The in-memory index of the WAL: its bounds, its terms, and a sparse map from entries to segment offsets. It
// holds no payloads. Recovery must report an invalid file and a running node must never write one, so both
// validate each change with a `check…` method, which describes what would be wrong.
//
// A mark is the offset of one entry's frame. Between two marks, the live entries lie in one segment in
// ascending order, and the first entry after a truncation or segment start always has a mark. A read that
// walks from one mark up to the next mark's index therefore never meets a truncated entry, since truncated
// entries have the next mark's index or a higher one.

import type { LogIndex, Term, TermRun } from '../../raft/types.js';

export interface EntryLocation {
  readonly index: LogIndex;
  /** Number of the segment. */
  readonly segmentNumber: number;
  /** The offset of the entry's frame in the segment file. */
  readonly offset: number;
  /** Payload bytes plus 64 bytes per entry, from this mark to the next, including truncated entries. */
  entryBytes: number;
  /** The sum of `entryBytes` of all earlier marks, including those that were dropped. */
  readonly precedingBytes: number;
}

/** A new mark is set when an entry begins this many bytes after the last one. */
const locationSpacingBytes = 64 * 1024;
const entryOverheadBytes = 64;

export class WalIndex {
  /** Last entry removed by `truncatePrefix`, and its term. Entries above it are readable. */
  baseIndex: LogIndex;
  baseTerm: Term;
  /** Last entry of the log; `baseIndex` or more once recovery is over. */
  lastIndex: LogIndex;
  /** Term of `lastIndex`; 0 when it is not known (below the oldest segment that still exists). */
  lastTerm: Term;
  /** The first index whose term and position are known. */
  private firstKnownIndex: LogIndex;
  /** Ascending; covers firstKnownIndex .. lastIndex. */
  private knownTermRuns: TermRun[] = [];
  /** Ascending by index. Empty when no entry is known. */
  private sparseEntryLocations: EntryLocation[] = [];
  /** Forces a mark on the next entry. */
  private mustRecordNextLocation = true;

  /** Creates an index that knows no entries yet. The next entry is `lastIndex + 1`. */
  constructor(lastIndex: LogIndex, lastTerm: Term, baseIndex: LogIndex, baseTerm: Term) {
    this.baseIndex = baseIndex;
    this.baseTerm = baseTerm;
    this.lastIndex = lastIndex;
    this.lastTerm = lastTerm;
    this.firstKnownIndex = lastIndex + 1;
  }

  get termRuns(): readonly TermRun[] {
    return this.knownTermRuns;
  }

  /** The term of an entry, or `undefined` if it is unknown. */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.baseIndex) return this.baseTerm;
    if (index > this.lastIndex) return undefined;
    return this.knownTermRuns[lastAtOrBelow(this.knownTermRuns, index, (run) => run.firstIndex)]?.term;
  }

  checkEntry(index: LogIndex, term: Term): string | undefined {
    if (index !== this.lastIndex + 1) return `entry ${index} is not contiguous with the last entry, ${this.lastIndex}`;
    if (term < this.lastTerm)
      return `entry ${index} of term ${term} follows an entry of the higher term ${this.lastTerm}`;
    return undefined;
  }

  appendEntry(index: LogIndex, term: Term, payloadBytes: number, segmentNumber: number, offset: number): void {
    const lastRun = this.knownTermRuns.at(-1);
    if (lastRun?.term !== term) this.knownTermRuns.push({ firstIndex: index, term });
    let mark = this.sparseEntryLocations.at(-1);
    if (this.mustRecordNextLocation || mark === undefined || offset - mark.offset >= locationSpacingBytes) {
      const precedingBytes = mark === undefined ? 0 : mark.precedingBytes + mark.entryBytes;
      mark = { index, segmentNumber, offset, entryBytes: 0, precedingBytes };
      this.sparseEntryLocations.push(mark);
      this.mustRecordNextLocation = false;
    }
    mark.entryBytes += payloadBytes + entryOverheadBytes;
    this.lastIndex = index;
    this.lastTerm = term;
  }

  checkTruncateSuffix(index: LogIndex, commitIndex: LogIndex): string | undefined {
    if (index <= commitIndex) return `cannot truncate from entry ${index}: entries up to ${commitIndex} are committed`;
    if (index <= this.baseIndex) return `cannot truncate from entry ${index}: the log begins after ${this.baseIndex}`;
    if (index > this.lastIndex + 1) return `cannot truncate from entry ${index}: the last entry is ${this.lastIndex}`;
    return undefined;
  }

  /** Forgets the entries from `index` on. */
  truncateSuffix(index: LogIndex): void {
    while ((this.knownTermRuns.at(-1)?.firstIndex ?? 0) >= index) this.knownTermRuns.pop();
    while ((this.sparseEntryLocations.at(-1)?.index ?? 0) >= index) this.sparseEntryLocations.pop();
    this.mustRecordNextLocation = true;
    this.lastIndex = index - 1;
    // The truncation may reach below the oldest remaining segment. Earlier terms are unknown, but entries
    // from here on will be known.
    this.firstKnownIndex = Math.min(this.firstKnownIndex, index);
    this.lastTerm = this.knownTermRuns.at(-1)?.term ?? (this.lastIndex === this.baseIndex ? this.baseTerm : 0);
  }

  checkBase(index: LogIndex, term: Term): string | undefined {
    if (index < this.baseIndex) return `the log's base index decreases from ${this.baseIndex} to ${index}`;
    if (index > this.lastIndex) return `the log's base index ${index} is above its last entry ${this.lastIndex}`;
    const known = this.termAt(index);
    if (known !== undefined && known !== term)
      return `the log's base index ${index} is recorded with term ${term}, but that entry has term ${known}`;
    return undefined;
  }

  /**
   * Records that the log starts after `index`, which has `term`. Earlier entries stay indexed until
   * `dropBelowBase`.
   */
  recordBase(index: LogIndex, term: Term): void {
    this.baseIndex = index;
    this.baseTerm = term;
  }

  /**
   * Drops the entries at or below the base. Describes the problem if the base and the known entries are not
   * contiguous.
   */
  dropBelowBase(): string | undefined {
    const base = this.baseIndex;
    if (this.firstKnownIndex > base + 1)
      return `the log begins after ${base}, but its files begin at ${this.firstKnownIndex}`;
    if (this.lastIndex < base) return `the log begins after ${base}, but its last entry is ${this.lastIndex}`;
    const run = lastAtOrBelow(this.knownTermRuns, base + 1, (candidate) => candidate.firstIndex);
    const first = this.knownTermRuns[run];
    if (run > 0) this.knownTermRuns.splice(0, run);
    if (first !== undefined && first.firstIndex <= base)
      this.knownTermRuns[0] = { firstIndex: base + 1, term: first.term };
    if (this.lastIndex === base) this.knownTermRuns = [];
    const mark = lastAtOrBelow(this.sparseEntryLocations, base + 1, (candidate) => candidate.index);
    if (mark > 0) this.sparseEntryLocations.splice(0, mark);
    this.firstKnownIndex = base + 1;
    return undefined;
  }

  /** The next entry lies in another segment. */
  startSegment(): void {
    this.mustRecordNextLocation = true;
  }

  /** The last mark at or below an index. */
  findNearestLocation(index: LogIndex): EntryLocation | undefined {
    return this.sparseEntryLocations[lastAtOrBelow(this.sparseEntryLocations, index, (mark) => mark.index)];
  }

  /**
   * The size of the entries through `index`, from an arbitrary origin, so only differences have a meaning. The entries
   * between two marks count as equally large.
   */
  bytesThrough(index: LogIndex): number {
    const marks = this.sparseEntryLocations;
    const at = lastAtOrBelow(marks, index, (mark) => mark.index);
    const mark = marks[at];
    if (mark === undefined) return marks[0]?.precedingBytes ?? 0;
    const entryCount = (marks[at + 1]?.index ?? this.lastIndex + 1) - mark.index;
    return mark.precedingBytes + mark.entryBytes * Math.min(1, (index + 1 - mark.index) / entryCount);
  }

  /**
   * Returns the lowest index such that the entries from that index to the end of the log take at most about
   * `bytesMax`. Returns lastIndex + 1 if no entry fits.
   */
  firstIndexOfTailWithin(bytesMax: number): LogIndex {
    let from = this.lastIndex + 1;
    let bytes = 0;
    for (let i = this.sparseEntryLocations.length - 1; i >= 0; i--) {
      const mark = this.sparseEntryLocations[i];
      bytes += mark?.entryBytes ?? 0;
      if (mark === undefined || bytes > bytesMax) break;
      from = Math.max(mark.index, this.baseIndex + 1);
    }
    return from;
  }
}

/**
 * Position of the last element whose key is at or below `key`, -1 if there is none. The list ascends by key.
 */
function lastAtOrBelow<T>(list: readonly T[], key: number, keyOf: (element: T) => number): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keyOf(list[middle] as T) <= key) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
