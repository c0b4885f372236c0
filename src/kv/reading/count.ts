// Counts the keys of a range at one revision. For a recent revision, whose later writes are all still in the
// memtables, it only needs to list the stored keys and correct for those memtables. For an older revision it
// reads each key's latest metadata (its head), and falls back to a scan where that is not enough.

import { partitionPoint } from '../../base/collections.js';
import type { ByteString } from '../../base/bytes.js';
import type { Done } from '../../base/env.js';
import type { KeySpan, Revision } from '../commands.js';
import type { Memtables } from '../memtables.js';
import { catchKvorumError } from '../records/failure.js';
import { liveRange, withoutPrefix, type KeyHead } from '../records/schema.js';
import { firstLinkBack, nextLinkBack } from '../records/version-record.js';
import { recordsBytes, type StoreRecord } from '../store.js';
import { wasCompactedDuringRead, sliceKeysMax } from './pages.js';
import { revisionError } from './reads.js';
import { isEmpty, isOneKey, scan, type Throttle, type ScanSource } from './scan.js';

export interface CountQuery {
  readonly start: ByteString;
  /** Exclusive; `undefined`: to the last key. */
  readonly end: ByteString | undefined;
  /** 0 means the current revision. */
  readonly revision: Revision;
}

/** The number of keys at a revision. */
export interface CountResult {
  readonly revision: Revision;
  readonly count: number;
}

/** The limits of one slice of keys, which takes about a millisecond of the event loop. */
const keysPerSliceMax = 4_000;
const bytesPerSliceMax = 524_288;
const scanBatchBytes = 1_048_576;

/** See `StateMachine.count`. */
export function countKeys(
  source: ScanSource,
  query: CountQuery,
  pace: Throttle,
  done: (error: Error | undefined, counted: CountResult) => void,
): void {
  const revision = query.revision === 0 ? source.newestRevision() : query.revision;
  const counter: KeyCounter = new KeyCounter(source, revision, pace, (error) => {
    if (wasCompactedDuringRead(query, error)) countKeys(source, query, pace, done);
    else done(error, { revision, count: counter.count });
  });
  counter.add({ start: query.start, end: query.end });
}

class KeyCounter {
  count = 0;
  private readonly source: ScanSource;
  private readonly revision: Revision;
  private readonly throttle: Throttle;
  private readonly done: Done;

  constructor(source: ScanSource, revision: Revision, pace: Throttle, done: Done) {
    this.source = source;
    this.revision = revision;
    this.throttle = pace;
    this.done = done;
  }

  /** Adds the keys of a span to the count, one slice at a time. */
  add(span: KeySpan): void {
    const { source, revision } = this;
    const { store, memtables } = source;
    const isRecent =
      revision === source.newestRevision() || revision + 1 >= (memtables.oldestUnflushedRevision ?? Infinity);
    if (!isRecent || isEmpty(span) || isOneKey(span) || this.findRevisionError() !== undefined) return this.scan(span);
    const hold = memtables.openHold();
    const range = {
      ...liveRange(span.start, span.end, keysPerSliceMax, false),
      bytesMax: bytesPerSliceMax,
      keysOnly: true,
    };
    store.fetchRange(range, (error, stored) => {
      let next: ByteString | undefined;
      const failure =
        error ?? this.findRevisionError() ?? catchKvorumError(() => void (next = this.addSlice(span, stored)));
      memtables.closeHold(hold);
      if (failure !== undefined || next === undefined) return this.done(failure);
      const rest = { start: next, end: span.end };
      this.throttle((aborted) => (aborted === undefined ? this.add(rest) : this.done(aborted)), 0);
    });
  }

  /** Counts the first keys of a span. Returns the start of the remainder, if there is one. */
  private addSlice(span: KeySpan, stored: readonly StoreRecord[]): ByteString | undefined {
    const { memtables } = this.source;
    const last = stored.at(-1);
    const isFull = stored.length >= keysPerSliceMax || recordsBytes(stored) >= bytesPerSliceMax;
    let next = last !== undefined && isFull ? `${withoutPrefix(last.key)}\x00` : undefined;
    const changed = memtables.keysInMemory({ start: span.start, end: next ?? span.end }, keysPerSliceMax, false);
    if (changed.length === keysPerSliceMax) next = `${changed.at(-1)}\x00`;
    this.count += next === undefined ? stored.length : countBelow(stored, next);
    for (const key of changed) {
      const record = stored[countBelow(stored, key)];
      if (record !== undefined && withoutPrefix(record.key) === key) this.count--;
      if (existedAt(memtables, key, memtables.headInMemory(key), this.revision)) this.count++;
    }
    return next;
  }

  private scan(span: KeySpan): void {
    const { source, revision, throttle } = this;
    const limits = { sliceKeys: sliceKeysMax, batchBytes: scanBatchBytes };
    const visit = (): boolean => {
      this.count++;
      return true;
    };
    scan(source, { span, reverse: false, revision, requiredData: 'nothing', ...limits, throttle }, visit, this.done);
  }

  private findRevisionError(): Error | undefined {
    return revisionError(this.revision, this.source.newestRevision(), this.source.compactedRevision());
  }
}

/** The number of fetched live-key (`L/`) records whose key is below `key`. */
function countBelow(stored: readonly StoreRecord[], key: ByteString): number {
  return partitionPoint(stored, (record) => withoutPrefix(record.key) < key);
}

/** Whether the key existed at `revision`. Reads only versions after it, and those are in memory. */
function existedAt(memtables: Memtables, key: ByteString, head: KeyHead | undefined, revision: Revision): boolean {
  if (head === undefined) return false;
  if (head.modRevision <= revision) return !head.deleted;
  if (!head.deleted && head.createRevision <= revision) return true;
  let link = firstLinkBack(head, revision);
  while (link.revision > revision) link = nextLinkBack(memtables.version(key, link.revision, link.sub), revision);
  return link.revision !== 0;
}
