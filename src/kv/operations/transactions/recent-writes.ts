// Prefetches a bounded list of the writes after a revision. A transaction uses the list to evaluate
// `unchanged` for a span with too many keys to scan. The number and size of the writes are the same on every
// replica, whether the writes are in memory or in the store.

import type { ByteString } from '../../../base/bytes.js';
import { kvLimits, type Revision } from '../../commands.js';
import type { Memtables } from '../../memtables.js';
import { historyPageRange, parseHistoryKey, subRevisionMax, type HistoryPosition } from '../../records/schema.js';
import { decodeVersion } from '../../records/version-record.js';
import type { StoreRange, StoreRecord } from '../../store.js';
import type { Prefetch } from '../prefetch.js';

export interface Write {
  readonly key: ByteString;
  readonly revision: Revision;
}

export class RecentWrites implements Prefetch {
  readonly writes: Write[] = [];
  private valueBytes = 0;
  /** The position after which the store is read next, up to revision `throughRevision`. */
  private position: HistoryPosition;
  private readonly throughRevision: Revision;
  private isAtEnd: boolean;

  /** `newest` is the current revision. */
  constructor(memtables: Memtables, since: Revision, newest: Revision) {
    this.position = { revision: since, sub: subRevisionMax };
    // Revisions that are no longer in memory are durable in the store.
    this.throughRevision = (memtables.oldestRevisionInMemory ?? newest + 1) - 1;
    this.isAtEnd = this.throughRevision <= since;
    for (const { key, modRevision, valueBytes } of memtables.versionsAfter(since)) {
      this.add(key, modRevision, valueBytes);
      if (this.exceedsLimits) return;
    }
  }

  /** Whether the writes exceed the limit on their number or their value bytes. */
  get exceedsLimits(): boolean {
    const { transactionSinceMax, commandBytesMax } = kvLimits;
    return this.writes.length > transactionSinceMax || this.valueBytes > commandBytesMax;
  }

  nextFetch(): StoreRange | undefined {
    if (this.isAtEnd || this.exceedsLimits) return undefined;
    return historyPageRange(this.position, this.throughRevision);
  }

  /** Throws CORRUPT. */
  provideRecords(_range: StoreRange, records: readonly StoreRecord[]): void {
    this.isAtEnd = records.length === 0;
    for (const { key: storeKey, value } of records) {
      this.position = parseHistoryKey(storeKey) ?? this.position;
      const { revision, sub } = this.position;
      const version = decodeVersion(value, undefined, revision, sub);
      this.add(version.key, revision, version.valueBytes);
    }
  }

  close(): void {
    // Nothing to release.
  }

  private add(key: ByteString, revision: Revision, valueBytes: number): void {
    this.writes.push({ key, revision });
    this.valueBytes += valueBytes;
  }
}
