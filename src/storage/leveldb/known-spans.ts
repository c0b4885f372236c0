// Spans of a database's key space for which all keys are known, so that they can be read without an iterator
// (range-reader.ts). The key lists follow every batch. A span may be shortened or dropped at any time, but it
// must never miss a key or list a deleted one.

import { lowerBound, type ByteString } from '../../base/bytes.js';
import { partitionPoint } from '../../base/collections.js';
import type { StoreOperation } from '../../kv/store.js';
import type { BatchListener } from './batch.js';

export interface Bounds {
  readonly start: ByteString;
  /** Exclusive. */
  readonly end: ByteString;
}

export interface KnownSpan extends Bounds {
  /** All keys of the span, in ascending order. */
  readonly keys: readonly ByteString[];
}

interface Entry {
  span: KnownSpan;
  /**
   * The keys after the batch that is being built, if it changes them. They are unknown for a span that was added
   * after the first operation of a batch that is not logged.
   */
  nextKeys: ByteString[] | 'unknown' | undefined;
  lastUse: number;
}

/** Beyond this number, the least recently used span is dropped. */
export const knownSpansMax = 128;
/** The memory limit of one span's keys, which is about 400 keys of 30 bytes. */
export const spanBytesMax = 24_576;
/** The estimated memory of a key, in addition to its bytes. */
const keyOverheadBytes = 32;
/**
 * Under heavy writing, a batch is nearly always being built, and a new span needs the operations that it has missed.
 * A log of them costs every write a little, so only this many batches after a new span are logged.
 */
const loggedBatchesMax = 64;
const logBytesMax = 8 * 1_048_576;
/** The log is replayed in one tick, and each put that overflows a span takes microseconds. */
const replayOverflowsMax = 256;

/** The operations of the batch that is being built, without their values. */
interface BatchLog {
  readonly keys: ByteString[];
  readonly types: StoreOperation['type'][];
  bytes: number;
}

export class KnownSpans implements BatchListener {
  /** Disjoint, in ascending order. */
  private entries: Entry[] = [];
  private isBatchOpen = false;
  private batchLog: BatchLog | undefined;
  private batchesToLog = 0;
  private useCount = 0;

  /** The first span that overlaps the bounds, or the last if `reverse`. */
  find({ start, end }: Bounds, reverse: boolean): KnownSpan | undefined {
    const entry = this.entries[reverse ? this.countStartingBefore(end) - 1 : this.firstEndingAfter(start)];
    if (entry === undefined || entry.span.start >= end || entry.span.end <= start) return undefined;
    entry.lastUse = ++this.useCount;
    return entry.span;
  }

  /** Adds a span in place of the parts of others that it overlaps. No write may have run since its keys were read. */
  add(wholeSpan: KnownSpan): void {
    const span = narrowSpan(wholeSpan, { start: wholeSpan.start, end: findFittingEnd(wholeSpan) });
    const from = this.firstEndingAfter(span.start);
    const to = this.countStartingBefore(span.end);
    const added = [this.createEntry(span)];
    this.batchesToLog = loggedBatchesMax;
    const [first, last] = [this.entries[from], this.entries[to - 1]];
    if (first !== undefined && first.span.start < span.start)
      added.unshift(narrowEntry(first, { start: first.span.start, end: span.start }));
    if (last !== undefined && last.span.end > span.end)
      added.push(narrowEntry(last, { start: span.end, end: last.span.end }));
    this.entries.splice(from, to - from, ...added);
    while (this.entries.length > knownSpansMax) {
      const oldest = this.entries.reduce((a, b) => (b.lastUse < a.lastUse ? b : a));
      this.entries.splice(this.entries.indexOf(oldest), 1);
    }
  }

  clear(): void {
    this.entries = [];
  }

  onOperationAdded({ type, key }: StoreOperation): void {
    if (!this.isBatchOpen) this.beginBatch();
    const log = this.batchLog;
    if (log !== undefined) {
      log.keys.push(key);
      log.types.push(type);
      log.bytes += key.length + keyOverheadBytes;
      if (log.bytes > logBytesMax) this.batchLog = undefined;
    }
    if (this.entries.length === 0) return;
    const index = this.firstEndingAfter(key);
    const entry = this.entries[index];
    if (entry !== undefined) this.entries[index] = applyToNextKeys(entry, type, key);
  }

  onBatchWritten(): void {
    this.entries = this.entries.filter(({ nextKeys }) => nextKeys !== 'unknown');
    for (const entry of this.entries) {
      if (Array.isArray(entry.nextKeys)) entry.span = { ...entry.span, keys: entry.nextKeys };
    }
    this.onBatchCleared();
  }

  /** LevelDB may or may not have applied the batch. */
  onBatchFailed(): void {
    this.clear();
  }

  onBatchCleared(): void {
    this.isBatchOpen = false;
    this.batchLog = undefined;
    for (const entry of this.entries) entry.nextKeys = undefined;
  }

  private beginBatch(): void {
    this.isBatchOpen = true;
    if (this.batchesToLog === 0) return;
    this.batchesToLog--;
    this.batchLog = { keys: [], types: [], bytes: 0 };
  }

  private createEntry(span: KnownSpan): Entry {
    const log = this.batchLog;
    const hasMissedOperations = this.isBatchOpen && log === undefined;
    let entry: Entry = { span, nextKeys: hasMissedOperations ? 'unknown' : undefined, lastUse: ++this.useCount };
    let overflowCount = 0;
    for (const [at, key] of log?.keys.entries() ?? []) {
      const next = applyToNextKeys(entry, log?.types[at] as StoreOperation['type'], key);
      if (next !== entry && ++overflowCount > replayOverflowsMax) return { ...next, nextKeys: 'unknown' };
      entry = next;
    }
    return entry;
  }

  private firstEndingAfter(key: ByteString): number {
    return partitionPoint(this.entries, ({ span }) => span.end <= key);
  }

  private countStartingBefore(key: ByteString): number {
    return partitionPoint(this.entries, ({ span }) => span.start < key);
  }
}

/** The sorted keys that lie within the bounds. */
export function keysWithin(keys: readonly ByteString[], { start, end }: Bounds): ByteString[] {
  return keys.slice(lowerBound(keys, start), lowerBound(keys, end));
}

/** Returns the entry, or a shorter one if its keys no longer fit. */
function applyToNextKeys(entry: Entry, type: StoreOperation['type'], key: ByteString): Entry {
  const { start, end } = entry.span;
  if (key < start || key >= end || entry.nextKeys === 'unknown') return entry;
  const keys = entry.nextKeys ?? [...entry.span.keys];
  entry.nextKeys = keys;
  const at = lowerBound(keys, key);
  const isListed = keys[at] === key;
  if (type === 'delete' && isListed) keys.splice(at, 1);
  if (type === 'delete' || isListed) return entry;
  keys.splice(at, 0, key);
  const fittingEnd = findFittingEnd({ start, end, keys });
  return fittingEnd === end ? entry : narrowEntry(entry, { start, end: fittingEnd });
}

/** Where the span must end to stay within `spanBytesMax`. Its first key is always kept. */
function findFittingEnd({ end, keys }: KnownSpan): ByteString {
  let bytes = 0;
  const firstDropped = keys.findIndex((key, at) => (bytes += key.length + keyOverheadBytes) > spanBytesMax && at > 0);
  return firstDropped === -1 ? end : `${keys[firstDropped - 1]}\x00`;
}

function narrowSpan({ keys }: KnownSpan, bounds: Bounds): KnownSpan {
  return { start: bounds.start, end: bounds.end, keys: keysWithin(keys, bounds) };
}

function narrowEntry({ span, nextKeys, lastUse }: Entry, bounds: Bounds): Entry {
  return {
    span: narrowSpan(span, bounds),
    nextKeys: Array.isArray(nextKeys) ? keysWithin(nextKeys, bounds) : nextKeys,
    lastUse,
  };
}
