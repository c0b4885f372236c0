// The lease table. Keys attached to a lease are deleted when it ends. All leases and their key names are in
// memory, so ending one needs no store scan.
//
// A lease never expires until its TTL has passed since the last renewal, measured in cluster time, which runs
// no faster than any clock. A lease must list every key whose latest version has its id, or that key would
// never be deleted. Only the owner may renew a lease, revoke it or attach keys.

import { appendTo, countBelow } from '../../base/collections.js';
import { assert, assertDefined } from '../../base/assert.js';
import { asBuffer, allocatePooled, putUint64, type ByteString } from '../../base/bytes.js';
import { kvLimits, type ExecutedResultCode, type LeaseId, type PrincipalName } from '../commands.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import { corruptRecordError, leasePrefix, readNumber, checksumError, ttlLeasePrefix } from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import {
  DeadlinePages,
  decodePage,
  encodePage,
  isPageKey,
  type LeaseDeadline,
  type PagedLease,
} from './deadline-pages.js';
import { EvictionQueue } from './eviction-queue.js';
import { LeaseCapacity, type CountedLease } from './lease-capacity.js';
import { mayUseOwned, ownerBytes, readOwner, writeOwner } from './owner.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';

export interface Lease {
  readonly id: LeaseId;
  readonly owner: PrincipalName | undefined;
  /** Whether it is a TTL lease (`GrantLeaseOperation`). The key of its record stores this. */
  readonly holdsTtlKeys: boolean;
  readonly ttlMs: number;
  /** The cluster time from which the lease may expire. Only `ageTtlLeases` decreases it. */
  readonly deadlineMs: number;
  /** The keys currently attached to the lease. */
  readonly keys: ReadonlySet<ByteString>;
  /** The total length of those keys. */
  readonly keyBytes: number;
}

interface LeaseState extends Lease, PagedLease {
  deadlineMs: number;
  /** The deadline in the lease's own record, which is stale once a page holds the deadline. */
  recordDeadlineMs: number;
  readonly keys: Set<ByteString>;
  keyBytes: number;
  /** The prefix of the lease's key records. For an ordinary lease, it is also the key of its own record. */
  readonly storeKey: ByteString;
  /** Changed since the last flush. */
  isDirty: boolean;
  /** Removed from the table. It keeps its keys, so that the next flush can delete their records. */
  isEnded: boolean;
  /** The hash of the lease's record as of the last flush; (0, 0) if it has none. */
  flushedHashHigh: number;
  flushedHashLow: number;
}

/** A record of the table: a lease, an attached key, or a page of renewed deadlines. */
export type LeaseRecord =
  | ({ readonly kind: 'lease' } & Pick<Lease, 'ttlMs' | 'deadlineMs' | 'owner'>)
  | { readonly kind: 'key' }
  | { readonly kind: 'page'; readonly deadlines: readonly LeaseDeadline[] };

/** Why a lease cannot be used. */
export type LeaseRejection = Extract<ExecutedResultCode, 'LEASE_NOT_FOUND' | 'LEASE_LIMIT' | 'DENIED'>;

// The bytes charged against the table's limit per lease and per key. Part of the format: replicas must agree.
const leaseOverheadBytes = 256;
const keyOverheadBytes = 96;

const uncachedCheckKeysMax = 8;
const splicedIdsMax = 16;

const idBytes = 8;
const storeKeyLength = leasePrefix.length + idBytes;
const ownerOffset = 16;
/** The length of the record of a lease without an owner. */
const unownedRecordBytes = ownerOffset + checksumBytes;

export class LeaseTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  readonly capacity = new LeaseCapacity();
  /** What would be in use if all empty TTL leases were evicted. */
  readonly capacityAfterEviction = new LeaseCapacity();
  /** Leases expire through their own command, which also deletes their keys. */
  readonly nextDeadlineMs = undefined;
  /** The last entry that has aged the TTL leases since the table was loaded, or 0. It is not stored. */
  agedAtIndex = 0;
  private readonly leases = new Map<LeaseId, LeaseState>();
  private readonly evictionQueue = new EvictionQueue();
  private readonly deadlinePages = new DeadlinePages(this.hash);
  /** The ids of all leases, in ascending order. */
  private readonly sortedIds: LeaseId[] = [];
  /** Leases changed since the last flush, in order of first change. */
  private dirtyLeases: LeaseState[] = [];
  /**
   * The keys attached or detached since the last flush, and whether the record of each was in the store at that
   * flush. If an id was granted again, the ended lease precedes the new one.
   */
  private readonly dirtyKeysByLease = new Map<LeaseState, Map<ByteString, boolean>>();
  /** The last result of `memoizeKeyCheck` for each lease, until its keys change. It is not replicated. */
  private readonly keyCheckCache = new WeakMap<Lease, { readonly subject: object; readonly result: boolean }>();
  private dirtyBytes = 0;
  /** A lower bound of the earliest lease deadline. */
  private deadlineLowerBoundMs = Infinity;

  get size(): number {
    return this.leases.size;
  }

  get flushBytes(): number {
    return this.dirtyBytes + this.deadlinePages.flushBytes;
  }

  get(id: LeaseId): Lease | undefined {
    return this.leases.get(id);
  }

  /** Up to `limit` leases with an id above `id`, ascending. */
  leasesAfter(id: LeaseId, limit: number): readonly Lease[] {
    const first = countBelow(this.sortedIds, id + 1);
    return this.sortedIds.slice(first, first + limit).map((each) => this.mustGet(each));
  }

  /**
   * A lower bound of the earliest deadline, or `undefined` without leases. Rescans all leases once `nowMs`
   * reaches the bound.
   */
  earliestDeadlineMs(nowMs: number): number | undefined {
    if (this.leases.size === 0) return undefined;
    if (this.deadlineLowerBoundMs <= nowMs) this.recomputeDeadlineBound();
    return this.deadlineLowerBoundMs;
  }

  /** Grants a lease. Returns CONFLICT if the id is in use. */
  grant(
    id: LeaseId,
    ttlMs: number,
    nowMs: number,
    owner: PrincipalName | undefined,
    holdsTtlKeys = false,
  ): ExecutedResultCode {
    if (this.leases.has(id)) return 'CONFLICT';
    if (!this.capacity.clusterAdmits({ owner, holdsTtlKeys })) return 'LEASE_LIMIT';
    const lease = newLease(id, { ttlMs, deadlineMs: nowMs + ttlMs, owner }, holdsTtlKeys);
    this.add(lease);
    this.markDirty(lease);
    return 'OK';
  }

  /**
   * Evicts as few empty TTL leases as are needed to admit a new lease, and returns their ids. It evicts none if that
   * would not be enough.
   */
  evictFor(lease: CountedLease, userLimit: number): LeaseId[] {
    const { capacity, capacityAfterEviction, evictionQueue } = this;
    const evicted: LeaseId[] = [];
    if (!capacityAfterEviction.userAdmits(lease, userLimit) || !capacityAfterEviction.clusterAdmits(lease))
      return evicted;
    for (;;) {
      const isAtUserLimit = !capacity.userAdmits(lease, userLimit);
      // A lease whose own bytes fill the table could not take a key.
      if (!isAtUserLimit && capacity.clusterAdmits(lease, emptyLeaseBytes(lease))) break;
      const id = isAtUserLimit ? evictionQueue.firstIdOfUser(lease.owner) : evictionQueue.firstId;
      if (id === undefined) break;
      this.end(this.mustGet(id));
      evicted.push(id);
    }
    this.removeSortedIds(evicted);
    return evicted;
  }

  /** Moves the deadlines of the TTL leases earlier, except those that were granted or renewed after `throughMs`. */
  ageTtlLeases(byMs: number, throughMs: number): void {
    for (const lease of this.leases.values()) {
      if (!lease.holdsTtlKeys || lease.deadlineMs - lease.ttlMs > throughMs) continue;
      this.setDeadline(lease, Math.max(0, lease.deadlineMs - byMs));
      lease.recordDeadlineMs = lease.deadlineMs;
      this.markDirty(lease);
    }
    this.recomputeDeadlineBound();
  }

  /**
   * Caches `check`, which must depend only on the lease's keys and on the immutable `subject`. A lease with
   * thousands of keys is renewed much more often than it changes.
   */
  memoizeKeyCheck(lease: Lease, subject: object, check: () => boolean): boolean {
    if (lease.keys.size <= uncachedCheckKeysMax) return check();
    const cached = this.keyCheckCache.get(lease);
    if (cached?.subject === subject) return cached.result;
    const result = check();
    this.keyCheckCache.set(lease, { subject, result });
    return result;
  }

  /** Renews a lease that exists. `hasPages` is true if the format level has deadline pages. */
  renew(id: LeaseId, nowMs: number, hasPages: boolean): void {
    const lease = this.mustGet(id);
    this.setDeadline(lease, Math.max(lease.deadlineMs, nowMs + lease.ttlMs));
    // A backup reads the deadline of a TTL lease from its own record.
    if (!lease.holdsTtlKeys && hasPages && this.deadlinePages.update(lease)) return;
    lease.recordDeadlineMs = lease.deadlineMs;
    this.markDirty(lease);
  }

  /**
   * Why the principal cannot attach the key to the lease, or `undefined` if it can. `others` is the number of
   * other keys that the same command attaches.
   */
  checkAttach(
    id: LeaseId,
    key: ByteString,
    principal: PrincipalName | undefined,
    others = 0,
  ): LeaseRejection | undefined {
    const lease = this.leases.get(id);
    if (lease === undefined) return 'LEASE_NOT_FOUND';
    if (!mayUseOwned(lease.owner, principal)) return 'DENIED';
    if (lease.keys.has(key)) return undefined;
    const isFull =
      lease.keys.size + others >= kvLimits.leaseKeysMax ||
      lease.keyBytes >= kvLimits.leaseKeyBytesMax ||
      !this.capacity.hasBytesFor(lease);
    return isFull ? 'LEASE_LIMIT' : undefined;
  }

  /** Attaches a key that is not yet on the lease. */
  attach(id: LeaseId, key: ByteString): void {
    const lease = this.mustGet(id);
    this.addKey(lease, key);
    this.keyCheckCache.delete(lease);
    this.markKeyDirty(lease, key, false);
  }

  /** Detaches a key that was deleted, or overwritten without this lease. */
  detach(id: LeaseId, key: ByteString): void {
    const lease = this.mustGet(id);
    lease.keys.delete(key);
    this.keyCheckCache.delete(lease);
    this.adjustKeyBytes(lease, key, -1);
    if (isEvictable(lease)) this.enqueueForEviction(lease);
    this.markKeyDirty(lease, key, true);
  }

  /**
   * The expired leases, ordered by deadline and then by id. This order is part of the format. They are sorted only
   * as far as they are read, because one command may take few of them. The table must not change meanwhile.
   */
  *expiredLeases(nowMs: number): Generator<Lease> {
    const idsByDeadline = new Map<number, LeaseId[]>();
    for (const { id, deadlineMs } of this.leases.values()) {
      if (deadlineMs <= nowMs) appendTo(idsByDeadline, deadlineMs, id);
    }
    for (const deadlineMs of new Float64Array(idsByDeadline.keys()).sort()) {
      const ids = assertDefined(idsByDeadline.get(deadlineMs), 'the leases of a deadline');
      for (const id of new Float64Array(ids).sort()) yield this.mustGet(id);
    }
  }

  /** Removes leases and detaches their keys, which the caller has deleted. */
  remove(ids: readonly LeaseId[]): void {
    for (const id of ids) this.end(this.mustGet(id));
    this.removeSortedIds(ids);
  }

  expire(): void {
    // Leases expire through their own command, so there is nothing to do here.
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    for (const lease of this.dirtyLeases) {
      const storeKey = ownRecordKey(lease);
      lease.isDirty = false;
      this.hash.subtract(lease.flushedHashHigh, lease.flushedHashLow);
      if (lease.isEnded) {
        operations.push({ type: 'delete', key: storeKey });
        const dirtyKeys = this.dirtyKeysByLease.get(lease);
        for (const key of lease.keys) if (dirtyKeys?.has(key) !== true) this.deleteKeyRecord(lease, key, operations);
        continue;
      }
      const value = encodeLeaseFields(lease, lease.recordDeadlineMs);
      operations.push({ type: 'put', key: storeKey, value });
      this.markStored(lease, value);
    }
    for (const [lease, dirtyKeys] of this.dirtyKeysByLease) {
      for (const [key, wasStored] of dirtyKeys) {
        const isAttached = !lease.isEnded && lease.keys.has(key);
        if (isAttached && !wasStored) this.putKeyRecord(lease, key, operations);
        if (wasStored && !isAttached) this.deleteKeyRecord(lease, key, operations);
      }
    }
    this.deadlinePages.takeOperations(operations);
    this.dirtyLeases = [];
    this.dirtyKeysByLease.clear();
    this.dirtyBytes = 0;
  }

  loadRecord(storeKey: ByteString, record: Uint8Array): void {
    if (isPageKey(storeKey)) return this.deadlinePages.restore(storeKey, record, this.leases);
    const id = parseLeaseKey(storeKey);
    const content = decodeLease(storeKey, record);
    if (content.kind === 'lease') {
      const lease = newLease(id, content, storeKey.startsWith(ttlLeasePrefix));
      this.add(lease);
      this.markStored(lease, record);
      return;
    }
    const lease = this.leases.get(id);
    if (lease === undefined) throw corruptRecordError(storeKey, 'attaches a key to a lease that does not exist');
    const key = storeKey.slice(storeKeyLength);
    this.addKey(lease, key);
    this.hash.add(...hashTableRecord(storeKey, record));
  }

  private mustGet(id: LeaseId): LeaseState {
    const lease = this.leases.get(id);
    assert(lease !== undefined, () => `the lease ${id} does not exist`);
    return lease;
  }

  private add(lease: LeaseState): void {
    this.leases.set(lease.id, lease);
    countLease(this.capacity, lease, 1);
    if (isEvictable(lease)) this.evictionQueue.add(lease);
    else countLease(this.capacityAfterEviction, lease, 1);
    this.sortedIds.splice(countBelow(this.sortedIds, lease.id), 0, lease.id);
    this.deadlineLowerBoundMs = Math.min(this.deadlineLowerBoundMs, lease.deadlineMs);
  }

  /** The caller removes the id from `sortedIds`. */
  private end(lease: LeaseState): void {
    this.leases.delete(lease.id);
    countLease(this.capacity, lease, -1);
    if (isEvictable(lease)) this.evictionQueue.delete(lease);
    else countLease(this.capacityAfterEviction, lease, -1);
    this.deadlinePages.remove(lease);
    this.dirtyBytes += lease.keyBytes + lease.keys.size * (storeKeyLength + checksumBytes);
    lease.isEnded = true;
    this.markDirty(lease);
  }

  private addKey(lease: LeaseState, key: ByteString): void {
    if (isEvictable(lease)) this.dequeueFromEviction(lease);
    lease.keys.add(key);
    this.adjustKeyBytes(lease, key, 1);
  }

  private setDeadline(lease: LeaseState, deadlineMs: number): void {
    if (isEvictable(lease)) this.evictionQueue.delete(lease);
    lease.deadlineMs = deadlineMs;
    if (isEvictable(lease)) this.evictionQueue.add(lease);
  }

  private enqueueForEviction(lease: LeaseState): void {
    this.evictionQueue.add(lease);
    countLease(this.capacityAfterEviction, lease, -1);
  }

  private dequeueFromEviction(lease: LeaseState): void {
    this.evictionQueue.delete(lease);
    countLease(this.capacityAfterEviction, lease, 1);
  }

  /** A splice moves half of all ids on average, so many ids are removed in one pass instead. */
  private removeSortedIds(ids: readonly LeaseId[]): void {
    const { sortedIds } = this;
    if (ids.length <= splicedIdsMax) {
      for (const id of ids) sortedIds.splice(countBelow(sortedIds, id), 1);
      return;
    }
    const removed = new Float64Array(ids).sort();
    let removedCount = 0;
    let keptCount = 0;
    for (const id of sortedIds) {
      if (id === removed[removedCount]) removedCount++;
      else sortedIds[keptCount++] = id;
    }
    sortedIds.length = keptCount;
  }

  private adjustKeyBytes(lease: LeaseState, key: ByteString, by: 1 | -1): void {
    lease.keyBytes += by * key.length;
    const bytes = by * (key.length + keyOverheadBytes);
    this.capacity.addBytes(lease, bytes);
    this.capacityAfterEviction.addBytes(lease, bytes);
  }

  private markDirty(lease: LeaseState): void {
    if (lease.isDirty) return;
    lease.isDirty = true;
    this.dirtyLeases.push(lease);
    this.dirtyBytes += storeKeyLength + unownedRecordBytes + ownerBytes(lease.owner);
  }

  /**
   * `wasStored` is the state before this change. For the first change since a flush, that is the stored state.
   */
  private markKeyDirty(lease: LeaseState, key: ByteString, wasStored: boolean): void {
    const dirtyKeys = this.dirtyKeysByLease.get(lease) ?? new Map<ByteString, boolean>();
    if (dirtyKeys.has(key)) return;
    this.dirtyKeysByLease.set(lease, dirtyKeys.set(key, wasStored));
    this.dirtyBytes += storeKeyLength + key.length + checksumBytes;
  }

  private putKeyRecord(lease: LeaseState, key: ByteString, operations: StoreOperation[]): void {
    const storeKey = lease.storeKey + key;
    operations.push({ type: 'put', key: storeKey, value: attachedKeyRecord });
    this.hash.add(...hashTableRecord(storeKey, attachedKeyRecord));
  }

  private deleteKeyRecord(lease: LeaseState, key: ByteString, operations: StoreOperation[]): void {
    const storeKey = lease.storeKey + key;
    operations.push({ type: 'delete', key: storeKey });
    this.hash.subtract(...hashTableRecord(storeKey, attachedKeyRecord));
  }

  private markStored(lease: LeaseState, record: Uint8Array): void {
    const [high, low] = hashTableRecord(ownRecordKey(lease), record);
    lease.flushedHashHigh = high;
    lease.flushedHashLow = low;
    this.hash.add(high, low);
  }

  private recomputeDeadlineBound(): void {
    let earliest = Infinity;
    for (const { deadlineMs } of this.leases.values()) if (deadlineMs < earliest) earliest = deadlineMs;
    this.deadlineLowerBoundMs = earliest;
  }
}

function isEvictable({ holdsTtlKeys, keys }: Lease): boolean {
  return holdsTtlKeys && keys.size === 0;
}

function emptyLeaseBytes({ owner }: CountedLease): number {
  return leaseOverheadBytes + ownerBytes(owner);
}

function countLease(capacity: LeaseCapacity, lease: Lease, by: 1 | -1): void {
  capacity.addLease(lease, by);
  capacity.addBytes(lease, by * (emptyLeaseBytes(lease) + lease.keyBytes + lease.keys.size * keyOverheadBytes));
}

function newLease(
  id: LeaseId,
  { ttlMs, deadlineMs, owner }: Pick<Lease, 'ttlMs' | 'deadlineMs' | 'owner'>,
  holdsTtlKeys: boolean,
): LeaseState {
  return {
    id,
    owner,
    holdsTtlKeys,
    ttlMs,
    deadlineMs,
    recordDeadlineMs: deadlineMs,
    page: undefined,
    keys: new Set(),
    keyBytes: 0,
    storeKey: leaseStoreKey(id),
    isDirty: false,
    isEnded: false,
    flushedHashHigh: 0,
    flushedHashLow: 0,
  };
}

function ownRecordKey({ id, holdsTtlKeys, storeKey }: LeaseState): ByteString {
  return holdsTtlKeys ? leaseStoreKey(id, ttlLeasePrefix) : storeKey;
}

export function leaseStoreKey(id: LeaseId, prefix: ByteString = leasePrefix): ByteString {
  const bytes = allocatePooled(idBytes);
  putUint64(bytes, id, 0);
  return prefix + bytes.toString('latin1');
}

/** The id in the key of a lease or of an attached key. Throws CORRUPT. */
export function parseLeaseKey(storeKey: ByteString): LeaseId {
  const id = storeKey.startsWith(ttlLeasePrefix)
    ? storeKey.slice(ttlLeasePrefix.length)
    : storeKey.slice(leasePrefix.length, storeKeyLength);
  if (id.length !== idBytes) throw corruptRecordError(storeKey, 'has no lease id in its key');
  return readNumber(Buffer.from(id, 'latin1'), 0, storeKey);
}

function encodeLease(record: LeaseRecord): Uint8Array {
  if (record.kind === 'page') return encodePage(record.deadlines);
  return record.kind === 'key' ? attachedKeyRecord : encodeLeaseFields(record, record.deadlineMs);
}

/** u64 ttlMs, u64 deadlineMs, then the owner, if any. The record of an attached key has only a checksum. */
function encodeLeaseFields({ ttlMs, owner }: Pick<Lease, 'ttlMs' | 'owner'>, deadlineMs: number): Uint8Array {
  const bytes = allocatePooled(unownedRecordBytes + ownerBytes(owner));
  putUint64(bytes, ttlMs, 0);
  putUint64(bytes, deadlineMs, 8);
  writeOwner(bytes, ownerOffset, owner);
  return writeChecksum(bytes);
}

const attachedKeyRecord: Uint8Array = writeChecksum(Buffer.alloc(checksumBytes));

/** Throws CORRUPT. */
function decodeLease(storeKey: ByteString, record: Uint8Array): LeaseRecord {
  if (isPageKey(storeKey)) return { kind: 'page', deadlines: decodePage(storeKey, record) };
  parseLeaseKey(storeKey);
  const bytes = asBuffer(record);
  const isLease = storeKey.length === storeKeyLength || storeKey.startsWith(ttlLeasePrefix);
  const end = bytes.length - checksumBytes;
  const owner = isLease && end > ownerOffset ? readOwner(bytes, ownerOffset, end, storeKey) : undefined;
  const bytesExpected = isLease ? unownedRecordBytes + ownerBytes(owner) : checksumBytes;
  if (bytes.length !== bytesExpected) {
    throw corruptRecordError(storeKey, `has ${bytes.length} bytes, not ${bytesExpected}`);
  }
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  if (!isLease) return { kind: 'key' };
  return {
    kind: 'lease',
    ttlMs: readNumber(bytes, 0, storeKey),
    deadlineMs: readNumber(bytes, 8, storeKey),
    owner,
  };
}

export const leaseRecord: RecordKind<LeaseRecord> = {
  keyOrPrefix: leasePrefix,
  snapshotRole: 'table',
  encode: encodeLease,
  decode: decodeLease,
};

export const leaseTable: TableKind<LeaseTable> = {
  recordKind: leaseRecord,
  create: () => new LeaseTable(),
};
