// Stores the deadlines of renewed leases in pages, which are store records that many leases share. With one
// record per lease, writing the renewals of 50,000 leases with a 5 s TTL took a tenth of a CPU on every node.
// Like all table state, the page of a lease depends only on the log entries. `pageCount` and `pageLeasesMax`
// bound the number and size of the pages.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { LeaseId } from '../commands.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import { corruptRecordError, leasePrefix, readNumber, checksumError } from '../records/schema.js';
import type { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { hashTableRecord } from './table.js';

export interface LeaseDeadline {
  readonly id: LeaseId;
  readonly deadlineMs: number;
}

/** The fields of a lease that pages use. */
export interface PagedLease extends LeaseDeadline {
  deadlineMs: number;
  /** The page that holds the lease's deadline. It overrides the deadline in the lease's own record. */
  page: DeadlinePage | undefined;
}

export interface DeadlinePage {
  readonly storeKey: ByteString;
  /** Sorted by id. */
  readonly leases: PagedLease[];
  /** Changed since the last flush. */
  isDirty: boolean;
  /** The hash of the page's record as of the last flush; `undefined` if it has none. */
  flushedHash: readonly [high: number, low: number] | undefined;
}

// The number of pages is part of the format. Ids are random, so a full table has about 50 leases per page. If
// a client fills a page with chosen ids, further leases keep their deadlines in their own records.
export const pageCount = 2_048;
export const pageLeasesMax = 256;

/** No lease id starts with this byte, so pages sort and load after all leases. */
const pagePrefix = `${leasePrefix}\xff`;
/** u64 id, u64 deadlineMs. */
const deadlineBytes = 16;

export class DeadlinePages {
  private readonly hash: ContentHash;
  private readonly pagesByNumber = new Map<number, DeadlinePage>();
  private dirtyPages: DeadlinePage[] = [];
  private dirtyBytes = 0;

  /** `hash` is the hash of the lease table, which owns the page records. */
  constructor(hash: ContentHash) {
    this.hash = hash;
  }

  get flushBytes(): number {
    return this.dirtyBytes;
  }

  /** Records a lease's new deadline. Returns false if its page is full and does not contain it. */
  update(lease: PagedLease): boolean {
    const page = lease.page ?? this.getOrCreatePage(lease.id % pageCount);
    if (lease.page === undefined) {
      if (page.leases.length >= pageLeasesMax) return false;
      page.leases.splice(page.leases.findLastIndex(({ id }) => id < lease.id) + 1, 0, lease);
      lease.page = page;
    }
    this.markDirty(page);
    return true;
  }

  /** Removes an ended lease from its page. */
  remove(lease: PagedLease): void {
    const { page } = lease;
    if (page === undefined) return;
    page.leases.splice(page.leases.indexOf(lease), 1);
    this.markDirty(page);
  }

  takeOperations(operations: StoreOperation[]): void {
    for (const page of this.dirtyPages) {
      const { storeKey: key, leases, flushedHash } = page;
      page.isDirty = false;
      page.flushedHash = undefined;
      if (flushedHash !== undefined) this.hash.subtract(...flushedHash);
      if (leases.length > 0) {
        const value = encodePage(leases);
        operations.push({ type: 'put', key, value });
        this.markStored(page, value);
      } else if (flushedHash !== undefined) {
        operations.push({ type: 'delete', key });
      }
    }
    this.dirtyPages = [];
    this.dirtyBytes = 0;
  }

  /** Applies a stored page's deadlines to the leases already loaded. Throws CORRUPT. */
  restore(storeKey: ByteString, record: Uint8Array, leases: ReadonlyMap<LeaseId, PagedLease>): void {
    const page = this.getOrCreatePage(parsePageNumber(storeKey));
    for (const { id, deadlineMs } of decodePage(storeKey, record)) {
      const lease = leases.get(id);
      if (lease === undefined)
        throw corruptRecordError(storeKey, `has the deadline of lease ${id}, which does not exist`);
      lease.deadlineMs = deadlineMs;
      lease.page = page;
      page.leases.push(lease);
    }
    this.markStored(page, record);
  }

  private getOrCreatePage(number: number): DeadlinePage {
    let page = this.pagesByNumber.get(number);
    if (page === undefined) {
      const storeKey = pagePrefix + String.fromCharCode(number >> 8, number & 0xff);
      page = { storeKey, leases: [], isDirty: false, flushedHash: undefined };
      this.pagesByNumber.set(number, page);
    }
    return page;
  }

  private markDirty(page: DeadlinePage): void {
    if (page.isDirty) return;
    page.isDirty = true;
    this.dirtyPages.push(page);
    this.dirtyBytes += page.storeKey.length + page.leases.length * deadlineBytes + checksumBytes;
  }

  private markStored(page: DeadlinePage, record: Uint8Array): void {
    page.flushedHash = hashTableRecord(page.storeKey, record);
    this.hash.add(...page.flushedHash);
  }
}

/** Whether a key under the lease prefix belongs to a page. */
export function isPageKey(storeKey: ByteString): boolean {
  return storeKey.startsWith(pagePrefix);
}

function parsePageNumber(storeKey: ByteString): number {
  if (storeKey.length !== pagePrefix.length + 2)
    throw corruptRecordError(storeKey, 'has an invalid key for a deadline page');
  return (storeKey.charCodeAt(pagePrefix.length) << 8) | storeKey.charCodeAt(pagePrefix.length + 1);
}

export function encodePage(deadlines: readonly LeaseDeadline[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(deadlines.length * deadlineBytes + checksumBytes);
  let at = 0;
  for (const { id, deadlineMs } of deadlines) {
    putUint64(bytes, id, at);
    putUint64(bytes, deadlineMs, at + 8);
    at += deadlineBytes;
  }
  return writeChecksum(bytes);
}

/** Throws CORRUPT. */
export function decodePage(storeKey: ByteString, record: Uint8Array): readonly LeaseDeadline[] {
  const number = parsePageNumber(storeKey);
  const bytes = asBuffer(record);
  const count = (bytes.length - checksumBytes) / deadlineBytes;
  if (!Number.isInteger(count) || count < 1 || count > pageLeasesMax) {
    throw corruptRecordError(storeKey, `has ${bytes.length} bytes, which are not 1 .. ${pageLeasesMax} deadlines`);
  }
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  const deadlines: LeaseDeadline[] = [];
  for (let at = 0; deadlines.length < count; at += deadlineBytes) {
    const id = readNumber(bytes, at, storeKey);
    const isInPlace = id % pageCount === number && id > (deadlines.at(-1)?.id ?? 0);
    if (!isInPlace)
      throw corruptRecordError(
        storeKey,
        `has lease ${id} at byte ${at}, which is out of order or belongs to another page`,
      );
    deadlines.push({ id, deadlineMs: readNumber(bytes, at + 8, storeKey) });
  }
  return deadlines;
}
