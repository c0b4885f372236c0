// Prefetches the live keys of a range for a command, from the key index where it has them. Otherwise the apply loop
// fetches the stored keys while the command waits, because LevelDB iterators are asynchronous, and they are merged with
// the memtables here. Prefetching gives the same result on every node, however its state is split between index,
// memtables and store.

import { kvLimits, type KeySpan, type Revision } from '../../commands.js';
import type { CommandLevels } from '../../format-level.js';
import {
  spanAfterSlice,
  type KeyWithLatestMeta,
  type FetchPin,
  type Memtables,
  type MergeResult,
} from '../../memtables.js';
import { liveRange, tombstoneRange } from '../../records/schema.js';
import type { StoreRange, StoreRecord } from '../../store.js';
import type { PendingFetch, Prefetch } from '../prefetch.js';

/** The minimum sizes of successive fetches. They grow, since many stored keys may be deleted in the memtables. */
const firstFetchKeysMin = [32, 256];
const laterFetchKeysMin = 1_000;
/** The maximum fetch size, which bounds the time that one merge takes. */
const fetchKeysMax = kvLimits.commandKeysMax + 1;
/** Commands yield after they have taken this many keys from the key index, in one range or in many. */
const indexedKeysPerTickMax = 1_024;
/** Finding a range in the index costs as much as this many keys. */
const keysPerIndexedRange = 32;

export interface RangePrefetchOptions {
  /** Defaults to the key limit of one command. */
  readonly keysMax?: number;
  /** The limit on the total length of the keys. Defaults to that of one command. */
  readonly bytesMax?: number;
  /** Scan in descending order. Defaults to false. */
  readonly reverse?: boolean;
  /**
   * Also return the tombstones of keys deleted after this revision. By default no tombstones are returned.
   */
  readonly deletedAfter?: Revision;
}

export type BulkLimits = Required<Pick<RangePrefetchOptions, 'keysMax' | 'bytesMax'>>;

/** The limits depend on the state's format level, so a replay of the log gives each command its first result. */
export function bulkLimitsForLevel(formatLevel: number, levels: CommandLevels): BulkLimits {
  const keysMax = formatLevel >= levels.largeBulkDelete ? kvLimits.bulkDeleteKeysMax : kvLimits.smallBulkDeleteKeysMax;
  return { keysMax, bytesMax: kvLimits.bulkDeleteBytesMax };
}

export class RangePrefetch implements Prefetch {
  private readonly memtables: Memtables;
  private readonly pin: FetchPin;
  private readonly keysMax: number;
  private readonly bytesMax: number;
  private readonly reverse: boolean;
  private readonly deletedAfter: Revision | undefined;
  /** The live-key (`L/`) records of the current slice, kept while the slice's tombstones are fetched. */
  private liveRecords: readonly StoreRecord[] | undefined;
  /** The part of the span that remains to be merged. */
  private remainingSpan: KeySpan;
  private mergeCount = 0;
  private keyBytes = 0;
  private isOverLimit = false;
  /** The live keys and any requested tombstones, in order. Holds at most one more than the limit. */
  readonly foundKeys: KeyWithLatestMeta[] = [];

  constructor(memtables: Memtables, range: KeySpan, plan: RangePrefetchOptions = {}) {
    this.memtables = memtables;
    this.keysMax = plan.keysMax ?? kvLimits.commandKeysMax;
    this.bytesMax = plan.bytesMax ?? kvLimits.commandBytesMax;
    this.reverse = plan.reverse ?? false;
    this.deletedAfter = plan.deletedAfter;
    this.remainingSpan = { start: range.start, end: range.end };
    // The hold keeps flushed memtables in memory. It stays open until the command is done, because fetched
    // records are merged with the memtables later.
    this.pin = memtables.acquirePin();
  }

  /** Whether the range exceeds the limit on keys or key bytes. If so, `foundKeys` holds only the first keys. */
  get isTooLarge(): boolean {
    return this.isOverLimit;
  }

  /** The total length of the keys in `foundKeys`. */
  get foundBytes(): number {
    return this.keyBytes;
  }

  /** Whether `foundKeys` is final. */
  isDone(): boolean {
    const { start, end } = this.remainingSpan;
    return this.isOverLimit || (end !== undefined && start >= end);
  }

  /** Takes the next keys from the key index, or returns what must be fetched. Returns `undefined` once it is done. */
  nextFetch(): PendingFetch | undefined {
    const { memtables } = this;
    while (!this.isDone() && this.takeIndexedSlice()) {
      if (memtables.keysTakenSinceYield < indexedKeysPerTickMax) continue;
      memtables.keysTakenSinceYield = 0;
      return 'nextTick';
    }
    if (this.isDone()) return undefined;
    const { start, end } = this.remainingSpan;
    const fetchKeysMin = firstFetchKeysMin[this.mergeCount] ?? laterFetchKeysMin;
    const wanted = Math.min(Math.max(this.keysMax + 1 - this.foundKeys.length, fetchKeysMin), fetchKeysMax);
    return this.liveRecords === undefined
      ? liveRange(start, end, wanted, this.reverse)
      : tombstoneRange(start, end, wanted, this.reverse);
  }

  /** Accepts the records of the range that `nextFetch` returned. Throws CORRUPT. */
  provideRecords(range: StoreRange, records: readonly StoreRecord[]): void {
    const { reverse, deletedAfter = Infinity } = this;
    if (deletedAfter < Infinity && this.liveRecords === undefined) {
      this.liveRecords = records;
      return;
    }
    const [live, deleted] = this.liveRecords === undefined ? [records, []] : [this.liveRecords, records];
    this.liveRecords = undefined;
    this.mergeCount++;
    this.addSlice(this.memtables.merge(this.remainingSpan, range.limit, reverse, live, deleted));
  }

  /** Releases the hold when the command is done. */
  close(): void {
    this.memtables.releasePin(this.pin);
  }

  private takeIndexedSlice(): boolean {
    // The index has no tombstones.
    if (this.deletedAfter !== undefined) return false;
    const limit = Math.min(this.keysMax + 1 - this.foundKeys.length, indexedKeysPerTickMax);
    const slice = this.memtables.keyIndex.slice(this.remainingSpan, limit, this.reverse);
    if (slice === undefined) return false;
    this.memtables.keysTakenSinceYield += keysPerIndexedRange + slice.candidates.length;
    this.addSlice(slice);
    return true;
  }

  /** Adds the candidates in scan order, until the limit is exceeded. */
  private addSlice(slice: MergeResult): void {
    const { reverse, deletedAfter = Infinity } = this;
    this.remainingSpan = spanAfterSlice(this.remainingSpan, slice, reverse);
    for (const candidate of reverse ? slice.candidates.reverse() : slice.candidates) {
      if (candidate.latestMeta.deleted && candidate.latestMeta.modRevision <= deletedAfter) continue;
      this.foundKeys.push(candidate);
      this.keyBytes += candidate.key.length;
      if (this.foundKeys.length > this.keysMax || this.keyBytes > this.bytesMax) {
        this.isOverLimit = true;
        return;
      }
    }
  }
}
