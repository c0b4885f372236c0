// Reads single records of the store for lookups. A lookup is a synchronous function without side effects, such
// as reading a key's head or its value at a revision. While the store is slow, a lookup stops at the first record
// that would block. The record is fetched and the lookup is repeated, so both paths run the same code.

import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import { PreviousValueDemand } from './previous-demand.js';
import { catchKvorumError } from './records/failure.js';
import { livePrefix, versionPrefix } from './records/schema.js';
import type { OrderedStore } from './store.js';

export type Lookup = () => unknown;

/** Marks a lookup that would have waited for the disk. Prefetch it and run it again. */
export type SlowRead = 'slow';

type FetchedRecords = Map<ByteString, Uint8Array | undefined>;

/** The most value bytes that the lookups of one prefetch should read. */
export const prefetchedValueBytesMax = 4 * 1_048_576;

/** The limits of one round of a prefetch. Its keys are split over several fetches, which run in parallel. */
const roundKeysMax = 192;
const roundLookupsMax = 1_024;
const roundFetchesMax = 3;
const fetchKeysMin = 4;

/** A shared instance, because capturing a stack trace would cost more than the lookup. */
const wouldBlockError = new Error('a lookup needs a record from a slow store');

/** Stops the current lookup if a part of it has returned `'slow'`. */
export function stopIfSlow<T>(result: T | SlowRead): T {
  if (result === 'slow') throw wouldBlockError;
  return result;
}

export class PointReader {
  /** Set when a read has blocked on a slow store. A loop of lookups should then yield to the event loop. */
  hasBlocked = false;
  readonly previousValueDemand = new PreviousValueDemand();
  private readonly store: OrderedStore;
  /** The records of each open prefetch. */
  private readonly prefetches: FetchedRecords[] = [];
  private mode: 'blocking' | 'nonBlocking' | 'prefetching' = 'blocking';
  private missingKey: ByteString = '';

  constructor(store: OrderedStore) {
    this.store = store;
  }

  get areLatestMetaReadsSlow(): boolean {
    return this.store.isSlow?.(livePrefix) === true;
  }

  get areVersionReadsSlow(): boolean {
    return this.store.isSlow?.(versionPrefix) === true;
  }

  /** Whether the current lookup runs only to find the records that it needs. */
  get isPrefetching(): boolean {
    return this.mode === 'prefetching';
  }

  get(key: ByteString): Uint8Array | undefined {
    return stopIfSlow(this.tryGet(key));
  }

  /**
   * Like `get`, but returns `'slow'` instead of stopping the lookup, which must then return that at once. The most
   * frequent lookups use this, because an exception costs several times as much as a read.
   */
  tryGet(key: ByteString): Uint8Array | undefined | SlowRead {
    const { store } = this;
    for (const records of this.prefetches) if (records.has(key)) return records.get(key);
    if (this.mode !== 'blocking' && store.isSlow?.(key) === true) {
      this.missingKey = key;
      return 'slow';
    }
    const record = store.getSync(key);
    if (this.mode === 'blocking' && store.isSlow?.(key) === true) this.hasBlocked = true;
    return record;
  }

  /**
   * Runs a lookup, unless it needs a record that is slow to read. Within another lookup, it then either stops that one
   * or returns `'slow'`, which that one must return too.
   */
  withoutBlocking<T>(lookup: () => T): T | SlowRead {
    return this.mode === 'blocking' ? this.run('nonBlocking', lookup) : lookup();
  }

  /**
   * Fetches the slow records that the lookups need, and serves them to all lookups until the returned function is
   * called. `done` is never called before this returns. Use `Memtables.prefetch`, which keeps them valid.
   */
  prefetch(lookups: readonly Lookup[], done: DoneCallback): () => void {
    const records: FetchedRecords = new Map();
    this.prefetches.push(records);
    this.fetchRound(lookups.toReversed(), records, done, true);
    return () => void this.prefetches.splice(this.prefetches.indexOf(records), 1);
  }

  private run<T>(mode: PointReader['mode'], lookup: () => T): T | SlowRead {
    this.mode = mode;
    try {
      return lookup();
    } catch (error) {
      if (error === wouldBlockError) return 'slow';
      throw error;
    } finally {
      this.mode = 'blocking';
    }
  }

  /** `pending` is a stack. A lookup returns to it until it has all its records. */
  private fetchRound(pending: Lookup[], records: FetchedRecords, done: DoneCallback, isFirst: boolean): void {
    const blocked: Lookup[] = [];
    const keys = new Set<ByteString>();
    for (let count = 0; pending.length > 0 && blocked.length < roundKeysMax && count < roundLookupsMax; count++) {
      const lookup = pending.pop() as Lookup;
      // A lookup that fails here, say at a compacted revision, fails again when its caller runs it.
      catchKvorumError(() => {
        if (this.run('prefetching', lookup) !== 'slow') return;
        blocked.push(lookup);
        keys.add(this.missingKey);
      });
    }
    pending.push(...blocked);
    if (pending.length === 0 && !isFirst) return done(undefined);
    this.fetchInParallel([...keys], records, (error) => {
      if (error === undefined) this.fetchRound(pending, records, done, false);
      else done(error);
    });
  }

  private fetchInParallel(keys: readonly ByteString[], records: FetchedRecords, done: DoneCallback): void {
    const size = Math.max(fetchKeysMin, Math.ceil(keys.length / roundFetchesMax));
    const fetchCount = Math.max(1, Math.ceil(keys.length / size));
    let finishedCount = 0;
    let failure: Error | undefined;
    for (let part = 0; part < fetchCount; part++) {
      const partKeys = keys.slice(part * size, (part + 1) * size);
      this.store.fetchMany(partKeys, (error, values) => {
        if (error === undefined) partKeys.forEach((key, at) => records.set(key, values[at]));
        failure ??= error;
        if (++finishedCount === fetchCount) done(failure);
      });
    }
  }
}
