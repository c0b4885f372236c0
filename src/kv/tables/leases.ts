// Leases: what is written under one is deleted when it ends. In memory as a whole, with the names of its
// keys, so that ending it takes no search of the store. Must never end a lease before its time has passed
// since it was last kept, in cluster time, which is never faster than any clock; and must name every key that
// a version with its id is the newest of, or that key would live for ever. Only its owner may keep it, end it
// or write under it.

import { defined } from '../../base/assert.js';
import { asBuffer, pooledBytes, writeNumber, type ByteString } from '../../base/bytes.js';
import { kvLimits, type KeptCode, type LeaseId, type PrincipalName } from '../commands.js';
import { checkBytes, isSealed, sealRecord } from '../records/record-check.js';
import type { RecordKind } from '../records/record-kind.js';
import { corrupt, leasePrefix, readNumber, rotten } from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import {
  DeadlinePages,
  decodePage,
  encodePage,
  isPageKey,
  type Deadline,
  type PagedLease,
} from './deadline-pages.js';
import { mayUse, ownerBytes, readOwner, writeOwner } from './owner.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';

export interface Lease {
  readonly id: LeaseId;
  readonly owner: PrincipalName | undefined;
  readonly ttlMs: number;
  /** Cluster time from which on it may be ended, milliseconds. Never goes back. */
  readonly deadlineMs: number;
  /** Written under it, and not written without it since. */
  readonly keys: ReadonlySet<ByteString>;
  /** Length of them all. */
  readonly keyBytes: number;
}

interface OwnLease extends Lease, PagedLease {
  deadlineMs: number;
  /** What its own record says: the deadline from before a page had it. */
  recordDeadlineMs: number;
  readonly keys: Set<ByteString>;
  keyBytes: number;
  /** What the keys of its records begin with. */
  readonly storeKey: ByteString;
  /** Changed since the last group. */
  isTouched: boolean;
  /** Hash of its record as the last group left it; 0, 0 when it has none. */
  storedHigh: number;
  storedLow: number;
}

/** One record: a lease, a key that ends with it, or a page with the deadlines of leases that were kept. */
export type LeaseRecord =
  | ({ readonly kind: 'lease' } & Pick<Lease, 'ttlMs' | 'deadlineMs' | 'owner'>)
  | { readonly kind: 'key' }
  | { readonly kind: 'page'; readonly deadlines: readonly Deadline[] };

/** Why a lease cannot be used. */
export type LeaseRefusal = Extract<KeptCode, 'LEASE_NOT_FOUND' | 'LEASE_LIMIT' | 'DENIED'>;

// What a lease and each of its keys count for in the bound of the table. Part of the format: replicas must
// agree.
const leaseBytes = 256;
const keyOverheadBytes = 96;

const idBytes = 8;
const storeKeyLength = leasePrefix.length + idBytes;
const ownerAt = 16;
/** Length of the record of a lease that is everybody's. */
const storedBytes = ownerAt + checkBytes;

export class LeaseTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  /** They end by a command of their own, which deletes their keys too. */
  readonly nextDeadlineMs = undefined;
  private readonly leases = new Map<LeaseId, OwnLease>();
  private readonly pages = new DeadlinePages(this.hash);
  /** Ascending. */
  private readonly ids: LeaseId[] = [];
  /** Changed since the last group, in the order of their first change. */
  private touched: OwnLease[] = [];
  /** Records of keys that came or went since the last group, and whether it left them there. */
  private readonly touchedKeys = new Map<ByteString, { readonly id: LeaseId; readonly wasThere: boolean }>();
  private touchedBytes = 0;
  /** Sum of the estimates of all leases and keys. */
  private bytes = 0;
  /** Never above the earliest deadline. */
  private deadlineBoundMs = Infinity;

  get size(): number {
    return this.leases.size;
  }

  get groupBytes(): number {
    return this.touchedBytes + this.pages.groupBytes;
  }

  get(id: LeaseId): Lease | undefined {
    return this.leases.get(id);
  }

  /** Ascending, those behind an id. */
  after(id: LeaseId, limit: number): readonly Lease[] {
    const first = this.placeOf(id + 1);
    return this.ids.slice(first, first + limit).map((each) => this.own(each));
  }

  /** The earliest deadline; `undefined`: there is no lease. Looks at all of them when one may be over. */
  nextDeadlineAt(nowMs: number): number | undefined {
    if (this.leases.size === 0) return undefined;
    if (this.deadlineBoundMs <= nowMs) this.findDeadlineBound();
    return this.deadlineBoundMs;
  }

  /** A lease of that owner begins: CONFLICT when there is one of that id. */
  grant(id: LeaseId, ttlMs: number, nowMs: number, owner: PrincipalName | undefined): KeptCode {
    if (this.leases.has(id)) return 'CONFLICT';
    const isFull = this.leases.size >= kvLimits.leasesMax || this.bytes >= kvLimits.leaseTableBytesMax;
    if (isFull) return 'LEASE_LIMIT';
    const lease = newLease(id, { ttlMs, deadlineMs: nowMs + ttlMs, owner });
    this.add(lease);
    this.touch(lease);
    return 'OK';
  }

  /**
   * Its time begins anew. False: there is no such lease that is the principal's. `hasPages`: the state is of
   * a level that has pages of deadlines.
   */
  keep(id: LeaseId, nowMs: number, principal: PrincipalName | undefined, hasPages: boolean): boolean {
    const lease = this.leases.get(id);
    if (lease === undefined) return false;
    if (!mayUse(lease.owner, principal)) return false;
    lease.deadlineMs = Math.max(lease.deadlineMs, nowMs + lease.ttlMs);
    if (hasPages && this.pages.note(lease)) return true;
    lease.recordDeadlineMs = lease.deadlineMs;
    this.touch(lease);
    return true;
  }

  /**
   * Why the principal cannot write a key under a lease; `undefined`: he can. `others`: keys that the same
   * command writes under it.
   */
  refusal(
    id: LeaseId,
    key: ByteString,
    principal: PrincipalName | undefined,
    others = 0,
  ): LeaseRefusal | undefined {
    const lease = this.leases.get(id);
    if (lease === undefined) return 'LEASE_NOT_FOUND';
    if (!mayUse(lease.owner, principal)) return 'DENIED';
    if (lease.keys.has(key)) return undefined;
    const isFull =
      lease.keys.size + others >= kvLimits.leaseKeysMax ||
      lease.keyBytes >= kvLimits.leaseKeyBytesMax ||
      this.bytes >= kvLimits.leaseTableBytesMax;
    return isFull ? 'LEASE_LIMIT' : undefined;
  }

  /** The key was written under the lease, and was not one of its keys. */
  attach(id: LeaseId, key: ByteString): void {
    const lease = this.own(id);
    lease.keys.add(key);
    this.count(lease, key, 1);
    this.touchKey(lease, key, false);
  }

  /** The key was deleted, or written without the lease. */
  detach(id: LeaseId, key: ByteString): void {
    const lease = this.own(id);
    lease.keys.delete(key);
    this.count(lease, key, -1);
    this.touchKey(lease, key, true);
  }

  /** Those whose time is over, the earliest deadline first. */
  due(nowMs: number): readonly Lease[] {
    const due: Lease[] = [];
    for (const lease of this.leases.values()) if (lease.deadlineMs <= nowMs) due.push(lease);
    return due.sort((a, b) => a.deadlineMs - b.deadlineMs || a.id - b.id);
  }

  /** Ends a lease that has no keys any more. */
  remove(id: LeaseId): void {
    const lease = this.own(id);
    this.leases.delete(id);
    this.pages.remove(lease);
    this.ids.splice(this.placeOf(id), 1);
    this.bytes -= leaseBytes + ownerBytes(lease.owner);
    this.touch(lease);
  }

  expire(): void {
    // Not here: see `nextDeadlineMs`.
  }

  takeOperations(operations: StoreOperation[]): void {
    for (const lease of this.touched) {
      const { id, storeKey } = lease;
      lease.isTouched = false;
      this.hash.subtract(lease.storedHigh, lease.storedLow);
      if (this.leases.get(id) !== lease) {
        operations.push({ type: 'delete', key: storeKey });
        continue;
      }
      const value = encodeTimes(lease, lease.recordDeadlineMs);
      operations.push({ type: 'put', key: storeKey, value });
      this.noteStored(lease, value);
    }
    for (const [storeKey, { id, wasThere }] of this.touchedKeys) {
      const isThere = this.leases.get(id)?.keys.has(storeKey.slice(storeKeyLength)) === true;
      if (isThere === wasThere) continue;
      if (isThere) {
        operations.push({ type: 'put', key: storeKey, value: keyRecord });
        this.hash.add(...hashTableRecord(storeKey, keyRecord));
      } else {
        operations.push({ type: 'delete', key: storeKey });
        this.hash.subtract(...hashTableRecord(storeKey, keyRecord));
      }
    }
    this.pages.takeOperations(operations);
    this.touched = [];
    this.touchedKeys.clear();
    this.touchedBytes = 0;
  }

  restore(storeKey: ByteString, record: Uint8Array): void {
    if (isPageKey(storeKey)) return this.pages.restore(storeKey, record, this.leases);
    const id = idOf(storeKey);
    const content = decodeLease(storeKey, record);
    if (content.kind === 'lease') {
      const lease = newLease(id, content);
      this.add(lease);
      this.noteStored(lease, record);
      return;
    }
    const lease = this.leases.get(id);
    if (lease === undefined) throw corrupt(storeKey, 'is a key of a lease that is not there');
    const key = storeKey.slice(storeKeyLength);
    lease.keys.add(key);
    this.count(lease, key, 1);
    this.hash.add(...hashTableRecord(storeKey, record));
  }

  private own(id: LeaseId): OwnLease {
    return defined(this.leases.get(id), `the lease ${id} of a key`);
  }

  private add(lease: OwnLease): void {
    this.leases.set(lease.id, lease);
    this.ids.splice(this.placeOf(lease.id), 0, lease.id);
    this.bytes += leaseBytes + ownerBytes(lease.owner);
    this.deadlineBoundMs = Math.min(this.deadlineBoundMs, lease.deadlineMs);
  }

  /** Where an id is among all, or would be. */
  private placeOf(id: LeaseId): number {
    let low = 0;
    let high = this.ids.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.ids[middle] as LeaseId) < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private count(lease: OwnLease, key: ByteString, by: 1 | -1): void {
    lease.keyBytes += by * key.length;
    this.bytes += by * (key.length + keyOverheadBytes);
  }

  private touch(lease: OwnLease): void {
    if (lease.isTouched) return;
    lease.isTouched = true;
    this.touched.push(lease);
    this.touchedBytes += storeKeyLength + storedBytes + ownerBytes(lease.owner);
  }

  /** `wasThere`: before this change, which is what the last group left if it is the first one since. */
  private touchKey({ id, storeKey: prefix }: OwnLease, key: ByteString, wasThere: boolean): void {
    const storeKey = prefix + key;
    if (this.touchedKeys.has(storeKey)) return;
    this.touchedKeys.set(storeKey, { id, wasThere });
    this.touchedBytes += storeKey.length + checkBytes;
  }

  private noteStored(lease: OwnLease, record: Uint8Array): void {
    const [high, low] = hashTableRecord(lease.storeKey, record);
    lease.storedHigh = high;
    lease.storedLow = low;
    this.hash.add(high, low);
  }

  private findDeadlineBound(): void {
    let earliest = Infinity;
    for (const { deadlineMs } of this.leases.values()) if (deadlineMs < earliest) earliest = deadlineMs;
    this.deadlineBoundMs = earliest;
  }
}

function newLease(
  id: LeaseId,
  { ttlMs, deadlineMs, owner }: Pick<Lease, 'ttlMs' | 'deadlineMs' | 'owner'>,
): OwnLease {
  return {
    id,
    owner,
    ttlMs,
    deadlineMs,
    recordDeadlineMs: deadlineMs,
    page: undefined,
    keys: new Set(),
    keyBytes: 0,
    storeKey: storeKeyOf(id),
    isTouched: false,
    storedHigh: 0,
    storedLow: 0,
  };
}

function storeKeyOf(id: LeaseId): ByteString {
  const bytes = pooledBytes(idBytes);
  writeNumber(bytes, id, 0);
  return leasePrefix + bytes.toString('latin1');
}

function idOf(storeKey: ByteString): LeaseId {
  if (storeKey.length < storeKeyLength) throw corrupt(storeKey, 'names no lease');
  return readNumber(Buffer.from(storeKey.slice(leasePrefix.length, storeKeyLength), 'latin1'), 0, storeKey);
}

function encodeLease(record: LeaseRecord): Uint8Array {
  if (record.kind === 'page') return encodePage(record.deadlines);
  return record.kind === 'key' ? keyRecord : encodeTimes(record, record.deadlineMs);
}

/** u64 ttlMs, u64 deadlineMs, the owner if it has one; of a key: nothing, all is in the key of the record. */
function encodeTimes({ ttlMs, owner }: Pick<Lease, 'ttlMs' | 'owner'>, deadlineMs: number): Uint8Array {
  const bytes = pooledBytes(storedBytes + ownerBytes(owner));
  writeNumber(bytes, ttlMs, 0);
  writeNumber(bytes, deadlineMs, 8);
  writeOwner(bytes, ownerAt, owner);
  return sealRecord(bytes);
}

const keyRecord: Uint8Array = sealRecord(Buffer.alloc(checkBytes));

/** Throws CORRUPT. */
function decodeLease(storeKey: ByteString, record: Uint8Array): LeaseRecord {
  if (isPageKey(storeKey)) return { kind: 'page', deadlines: decodePage(storeKey, record) };
  idOf(storeKey);
  const bytes = asBuffer(record);
  const isLease = storeKey.length === storeKeyLength;
  const end = bytes.length - checkBytes;
  const owner = isLease && end > ownerAt ? readOwner(bytes, ownerAt, end, storeKey) : undefined;
  const bytesExpected = isLease ? storedBytes + ownerBytes(owner) : checkBytes;
  if (bytes.length !== bytesExpected) {
    throw corrupt(storeKey, `has ${bytes.length} bytes, not ${bytesExpected}`);
  }
  if (!isSealed(bytes)) throw rotten(storeKey);
  if (!isLease) return { kind: 'key' };
  return {
    kind: 'lease',
    ttlMs: readNumber(bytes, 0, storeKey),
    deadlineMs: readNumber(bytes, 8, storeKey),
    owner,
  };
}

export const leaseRecord: RecordKind<LeaseRecord> = {
  keys: leasePrefix,
  inSnapshot: 'table',
  encode: encodeLease,
  decode: decodeLease,
};

export const leaseTable: TableKind<LeaseTable> = {
  record: leaseRecord,
  create: () => new LeaseTable(),
};
