// Reads ranges without walking the same deleted keys again and again.
//
// A LevelDB iterator has no bounds. It steps over tombstones until it finds a live key, even far beyond the end
// of the range, and the tombstones stay until a compaction happens to reach them. After a slow read, this reader
// therefore finds the live keys on both sides of the range, and records the span between them (known-spans.ts).
// Later reads get the keys of that span by point reads. An iterator that approaches the span stops at the live
// key on its edge.

import type { ByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../../kv/store.js';
import { keysWithin, type Bounds, type KnownSpan, type KnownSpans } from './known-spans.js';

export interface RangeSource {
  /** Reads with an iterator. The page is short only if it reaches `bytesMax` or the end of the range. */
  readPage(range: StoreRange): Promise<StoreRecord[]>;
  getMany(keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]>;
  nowMs(): number;
  /** A clock that advances at least while an iterator works. */
  workTimeMs(): number;
}

interface TimedPage {
  readonly records: StoreRecord[];
  /** How much longer its iterators took than they would have without tombstones. */
  readonly excessMs: number;
}

/** The time that an iterator takes without tombstones, with a margin. */
const usualPageMs = 0.25;
const usualRecordMs = 0.004;
/**
 * A span is recorded whenever reads have lost this much time in total. The slower a read, the more likely it is to
 * be the one.
 */
const excessMsPerSpan = 2;
/** On a busy node many reads seem slow, so this pause bounds the work spent on spans that save nothing. */
const recordingPauseMs = 100;
/** For a larger page, only the gaps at its ends are recorded, because an iterator reads many keys faster. */
const wholePageRecordsMax = 128;
/**
 * After this many iterators, a read ignores all spans but the last. Each read that only seems slow leaves a span at its
 * bounds, so on a busy node a page could otherwise need dozens of iterators.
 */
const splitIteratorsMax = 2;
/** All keys of a store start with an ASCII letter. */
const keySpace: Bounds = { start: '', end: '\xff' };
/** A page with a limit on its bytes fetches this many values at a time, so that it reads little more than it returns. */
const keysPerLimitedFetch = 32;

const emptyValue = new Uint8Array(0);

export class RangeReader {
  private readonly source: RangeSource;
  private readonly spans: KnownSpans;
  private readonly runningReads = new Map<string, Promise<StoreRecord[]>>();
  private excessMs = 0;
  private recordingResumesAtMs = -Infinity;

  constructor(source: RangeSource, spans: KnownSpans) {
    this.source = source;
    this.spans = spans;
  }

  /**
   * Like `RangeSource.readPage`. No write may run until the promise settles. Identical large reads that overlap
   * therefore have the same result, and share it.
   */
  read(range: StoreRange): Promise<StoreRecord[]> {
    if (range.limit <= wholePageRecordsMax || range.bytesMax !== undefined) return this.readAndRecord(range);
    const name = JSON.stringify(range);
    const reading =
      this.runningReads.get(name) ?? this.readAndRecord(range).finally(() => this.runningReads.delete(name));
    this.runningReads.set(name, reading);
    return reading.then((records) => records.slice());
  }

  private async readAndRecord(range: StoreRange): Promise<StoreRecord[]> {
    const isTimed = this.source.nowMs() >= this.recordingResumesAtMs;
    const { records, excessMs } = await this.readInParts(range, isTimed);
    if (excessMs === 0 || this.source.nowMs() < this.recordingResumesAtMs) return records;
    this.excessMs += excessMs;
    if (this.excessMs < excessMsPerSpan) return records;
    this.excessMs = 0;
    this.recordingResumesAtMs = Infinity;
    try {
      await this.recordSpans(range, records);
    } finally {
      this.recordingResumesAtMs = this.source.nowMs() + recordingPauseMs;
    }
    return records;
  }

  /** Reads the known spans of the range by their keys, and the parts between them with iterators. */
  private async readInParts(range: StoreRange, isTimed = false): Promise<TimedPage> {
    const { source } = this;
    let records: StoreRecord[] = [];
    let excessMs = 0;
    let iteratorCount = 0;
    for (let rest: StoreRange | undefined = range; rest !== undefined && rest.start < rest.end;) {
      const span = this.findNextSpan(rest, iteratorCount);
      const { part, isKnown } = findFirstPart(rest, span);
      let found = span !== undefined && isKnown ? await this.readKnownPart(part, span) : undefined;
      if (found === undefined) iteratorCount++;
      // Reading the CPU time takes several system calls.
      if (!isTimed) found ??= await source.readPage(part);
      if (found === undefined) {
        const [startedMs, workStartedMs] = [source.nowMs(), source.workTimeMs()];
        found = await source.readPage(part);
        // Both clocks overestimate: one includes waiting, and the other includes the work of other threads.
        const tookMs = Math.min(source.nowMs() - startedMs, source.workTimeMs() - workStartedMs);
        excessMs += Math.max(0, tookMs - usualPageMs - usualRecordMs * found.length);
      }
      records = records.length === 0 ? found : records.concat(found);
      rest = span === undefined || isFull(rest, found) ? undefined : rangeAfter(rest, part, found);
    }
    return { records, excessMs };
  }

  private findNextSpan(rest: StoreRange, iteratorCount: number): KnownSpan | undefined {
    const next = this.spans.find(rest, rest.reverse);
    if (iteratorCount < splitIteratorsMax || findFirstPart(rest, next).isKnown) return next;
    return this.spans.find(rest, !rest.reverse);
  }

  /** Returns `undefined` if a key is missing. The database is corrupt then, and an iterator shows what it holds. */
  private async readKnownPart(part: StoreRange, span: KnownSpan): Promise<StoreRecord[] | undefined> {
    const ascending = keysWithin(span.keys, part);
    const keys = (part.reverse ? ascending.reverse() : ascending).slice(0, part.limit);
    const keysPerFetch = part.bytesMax === undefined ? keys.length : keysPerLimitedFetch;
    const records: StoreRecord[] = [];
    let values: readonly (Uint8Array | undefined)[] = [];
    let bytes = 0;
    for (const [at, key] of keys.entries()) {
      if (bytes >= (part.bytesMax ?? Infinity)) break;
      if (part.keysOnly !== true && at % keysPerFetch === 0)
        values = await this.source.getMany(keys.slice(at, at + keysPerFetch));
      const value = part.keysOnly === true ? emptyValue : values[at % keysPerFetch];
      if (value === undefined) {
        this.spans.clear();
        return undefined;
      }
      records.push({ key, value });
      bytes += key.length + value.length;
    }
    return records;
  }

  /** Records what the page covers, extended to the nearest live key on each side. */
  private async recordSpans(range: StoreRange, records: readonly StoreRecord[]): Promise<void> {
    const keys = (range.reverse ? records.toReversed() : records).map(({ key }) => key);
    const [first = '', last = ''] = [keys[0], keys.at(-1)];
    // A full page says nothing about the keys beyond its last one.
    const isCut = isFull(range, records);
    const upper = isCut && !range.reverse ? { end: `${last}\x00`, keys: [] } : await this.findMarginFrom(range.end);
    const lower = isCut && range.reverse ? { start: first, keys: [] } : await this.findMarginBefore(range.start);
    if (keys.length <= wholePageRecordsMax) {
      this.spans.add({ start: lower.start, end: upper.end, keys: [...lower.keys, ...keys, ...upper.keys] });
      return;
    }
    if (lower.start < first) this.spans.add({ start: lower.start, end: `${first}\x00`, keys: [...lower.keys, first] });
    if (upper.end > `${last}\x00`) this.spans.add({ start: last, end: upper.end, keys: [last, ...upper.keys] });
  }

  /** The span from `start` through the next live key. */
  private async findMarginFrom(start: ByteString): Promise<KnownSpan> {
    const key = await this.findFirstKey({ start, end: keySpace.end }, false);
    if (key !== undefined) return { start, end: `${key}\x00`, keys: [key] };
    return { start, end: start > keySpace.end ? start : keySpace.end, keys: [] };
  }

  /** The span from the previous live key to `end`. */
  private async findMarginBefore(end: ByteString): Promise<KnownSpan> {
    const key = await this.findFirstKey({ start: keySpace.start, end }, true);
    return { start: key ?? keySpace.start, end, keys: key === undefined ? [] : [key] };
  }

  private async findFirstKey(bounds: Bounds, reverse: boolean): Promise<ByteString | undefined> {
    const { records } = await this.readInParts({ ...bounds, limit: 1, reverse, keysOnly: true });
    return records[0]?.key;
  }
}

/** The first part of a range in read order, which lies either within `span` or before it. */
function findFirstPart(range: StoreRange, span: Bounds | undefined): { part: StoreRange; isKnown: boolean } {
  if (span === undefined) return { part: range, isKnown: false };
  const { start, end, reverse } = range;
  if (reverse && span.end < end) return { part: { ...range, start: span.end }, isKnown: false };
  if (!reverse && span.start > start) return { part: { ...range, end: span.start }, isKnown: false };
  const part = { ...range, start: span.start > start ? span.start : start, end: span.end < end ? span.end : end };
  return { part, isKnown: true };
}

/** What remains of a range and its limits once its first part has been read. */
function rangeAfter(range: StoreRange, part: Bounds, found: readonly StoreRecord[]): StoreRange {
  return {
    ...range,
    ...(range.reverse ? { end: part.start } : { start: part.end }),
    limit: range.limit - found.length,
    ...(range.bytesMax === undefined ? {} : { bytesMax: range.bytesMax - totalBytes(found) }),
  };
}

function isFull({ limit, bytesMax }: StoreRange, records: readonly StoreRecord[]): boolean {
  return records.length >= limit || (bytesMax !== undefined && totalBytes(records) >= bytesMax);
}

/** The size of the records' keys and values. */
export function totalBytes(records: readonly StoreRecord[]): number {
  return records.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0);
}
