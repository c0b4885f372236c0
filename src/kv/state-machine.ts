// The replicated state machine: applies committed entries and serves reads. Entries are applied in memory,
// and the server flushes the memtables to the store one batch at a time. Readers, hashes and flushes never
// see a partly applied entry, and the same entries produce the same state regardless of when flushes happen.

import { assert } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import type { AccessView } from './access/model.js';
import type { PermissionsCache } from './access/permissions.js';
import { WriteTxn } from './write-txn.js';
import type {
  Command,
  CommandResult,
  KeyRecord,
  LeaseId,
  PrincipalName,
  Revision,
  SessionHeader,
  SessionId,
  SessionSlot,
} from './commands.js';
import { DataSize, type SizeEstimate } from './data-size.js';
import { Executor } from './execute.js';
import { checkSupportedLevel, formatLevels, type FormatSupport } from './format-level.js';
import { Memtables } from './memtables.js';
import { initializeAccess } from './operations/access/initialize.js';
import { latestMetaIfLive } from './operations/keys/condition.js';
import { mayRenew } from './operations/lease-access.js';
import { commandLookups, writeLookups } from './operations/lookups.js';
import { measureRange, type TouchedRange } from './operations/write-size.js';
import type { Lookup, SlowRead } from './point-reader.js';
import { countKeys, type CountResult, type CountQuery } from './reading/count.js';
import { readShortPage, type ShortPage, type ShortPageQuery } from './reading/short-pages.js';
import { readPage, type RangePage, type RangeQuery } from './reading/pages.js';
import {
  readChanges,
  readKeyHistory,
  type ChangesPage,
  type ChangesQuery,
  type KeyHistoryQuery,
} from './reading/history.js';
import { readAt, readWithinBudget, findRevisionError, type HeavyRead } from './reading/reads.js';
import { previousRecord, readRevisions, revisionsInMemory, type RevisionBatch } from './reading/revisions.js';
import type { Throttle, ScanSource } from './reading/scan.js';
import { catchKvorumError } from './records/failure.js';
import {
  appliedKey,
  corruptRecordError,
  decodeApplied,
  decodeGcProgress,
  encodeApplied,
  lastHistoryRecordRange,
  parseHistoryKey,
  computePrunedRevision,
  gcProgressKey,
  firstStateRecordRange,
  subRevisionMax,
  type AppliedRecord,
  type LatestKeyMeta,
  type HistoryPosition,
  type Version,
} from './records/schema.js';
import { GarbageCollector } from './gc.js';
import { RenewalForecast } from './renewal-forecast.js';
import { mayFollowRevisionGap } from './revision-gaps.js';
import { createApplyContext, provideRecords, type EntryToApply, type ApplyContext } from './apply-context.js';
import { formatHashHex, StateHashHistory } from './state-hash.js';
import type { OrderedStore, StoreOperation, StoreRange, StoreRecord } from './store.js';
import type { AppliedConfiguration } from './tables/configuration.js';
import { Tables, type TableKinds, type TableName } from './tables/index.js';
import { loadTables } from './tables/load.js';
import { quotaKey } from './tables/owner.js';
import type { TableUsage } from './tables/usage.js';
import type { Lease } from './tables/leases.js';
import type { RevisionTime } from './tables/revision-times.js';

export type { EntryToApply } from './apply-context.js';
export type { Lookup, SlowRead } from './point-reader.js';
export type { Throttle } from './reading/scan.js';
export type { HeavyRead } from './reading/reads.js';
export type { ChangesPage, ChangesQuery, KeyHistoryQuery } from './reading/history.js';
export type { CountResult, CountQuery } from './reading/count.js';
export type { RangePage, RangeQuery } from './reading/pages.js';
export type { CreationOrder, ShortPage, ShortPageQuery } from './reading/short-pages.js';
export type { RevisionBatch } from './reading/revisions.js';

/**
 * `done` has one result per command. On `needs`, fetch the range, `provideRecords` it and apply the same entry
 * again. On `more`, yield to the event loop and apply the same entry again.
 */
export type ApplyProgress =
  | { readonly kind: 'done'; readonly results: readonly CommandResult[] }
  | { readonly kind: 'more' }
  | { readonly kind: 'needs'; readonly range: StoreRange };

/** The scalar state after one entry. Each entry replaces the whole record, so its fields always agree. */
interface AppliedState extends Omit<
  AppliedRecord,
  'tablesHashHigh' | 'tablesHashLow' | 'supersededBytes' | 'keepsCompactedChanges' | 'hasLargeValues'
> {
  readonly prunedRevision: Revision;
}

const initialState: AppliedState = {
  appliedIndex: 0,
  term: 0,
  revision: 0,
  compactedRevision: 0,
  prunedRevision: 0,
  clusterTimeMs: 0,
  wallTimeMs: 0,
  formatLevel: formatLevels.min,
  stateHashHigh: 0,
  stateHashLow: 0,
  contentHashHigh: 0,
  contentHashLow: 0,
};

/**
 * One replica's state. All calls are synchronous; reads that take a callback see the state as of the call.
 */
export class StateMachine {
  private readonly store: OrderedStore;
  private readonly memtables: Memtables;
  private readonly txn: WriteTxn;
  private readonly tables: Tables;
  private readonly formatSupport: FormatSupport;
  private readonly executor: Executor;
  private readonly hashes = new StateHashHistory();
  private readonly dataSize = new DataSize();
  private readonly scanSource: ScanSource;
  /** The default throttle: continues as soon as possible, but asynchronously. */
  private readonly defaultThrottle: Throttle = (proceed) => this.store.fetchMany([], (error) => proceed(error));
  private context: ApplyContext | undefined;
  private isLoaded = false;
  /** What readers see: the state after the last entry that was applied in full. */
  private appliedState = initialState;
  /** The state of the latest flush, in progress or durable. Never ahead of `applied`. */
  private frozenState = initialState;
  /** The state in the store. Never ahead of `frozenState`. */
  private durableState = initialState;
  /** The garbage collector for compacted history. */
  readonly gc: GarbageCollector;

  /** `load` must succeed before any other call. `cacheBytesMax` is the size of the key cache and the key index. */
  constructor(store: OrderedStore, formatSupport: FormatSupport, kinds: TableKinds, cacheBytesMax: number) {
    this.store = store;
    this.formatSupport = formatSupport;
    this.memtables = new Memtables(store, cacheBytesMax);
    this.tables = new Tables(kinds);
    this.txn = new WriteTxn(this.memtables, this.tables, formatSupport.commandLevels.compact);
    this.gc = new GarbageCollector(store, () => this.durableState.prunedRevision);
    const { memtables, txn, tables } = this;
    this.executor = new Executor({ memtables, txn, tables, formatSupport });
    this.scanSource = {
      store,
      memtables,
      newestRevision: () => this.appliedState.revision,
      compactedRevision: () => this.appliedState.compactedRevision,
      prunedRevision: () => this.appliedState.prunedRevision,
    };
  }

  get appliedIndex(): number {
    return this.appliedState.appliedIndex;
  }

  get appliedTerm(): number {
    return this.appliedState.term;
  }

  /** The revision of the last change; 0 before the first. */
  get revision(): Revision {
    return this.appliedState.revision;
  }

  /** The oldest readable revision; 0 if nothing is compacted. */
  get compactedRevision(): Revision {
    return this.appliedState.compactedRevision;
  }

  /** A watch can start after this revision: `compactedRevision`, or the one before if its changes are kept. */
  get prunedRevision(): Revision {
    return this.appliedState.prunedRevision;
  }

  /**
   * The revision that was current at a wall-clock time, to the second. Returns 0 if nothing had been written
   * yet, and `undefined` if the revision is unknown or compacted.
   */
  revisionAt(wallTimeMs: number): Revision | undefined {
    const revision = this.tables.revisionTimes.revisionAt(wallTimeMs, this.appliedState.revision);
    return revision === undefined || revision < this.appliedState.compactedRevision ? undefined : revision;
  }

  /** The approximate wall-clock time of a revision; `undefined` if compaction has dropped it. */
  writtenAtMs(revision: Revision): number | undefined {
    return this.tables.revisionTimes.writtenAtMs(revision);
  }

  /** The latest revision timestamp at or before both `clusterTimeMs` and `revision`. */
  latestRevisionTime(clusterTimeMs: number, revision: Revision): RevisionTime | undefined {
    return this.tables.revisionTimes.latestAtOrBefore(clusterTimeMs, revision);
  }

  /** A cluster time after which the revision timestamps were not thinned out. It differs between nodes. */
  get unthinnedSinceMs(): number {
    return this.tables.revisionTimes.unthinnedSinceMs;
  }

  /** The earliest revision timestamp by which `supersededBytes` had been superseded. */
  firstRevisionTimeSuperseding(supersededBytes: number): RevisionTime | undefined {
    return this.tables.revisionTimes.firstSuperseding(supersededBytes);
  }

  /** `supersededBytes` before the newest revision; 0 if this process has not applied that revision. */
  get supersededBeforeNewestBytes(): number {
    return this.txn.supersededBeforeNewestBytes;
  }

  /** Whether compacted history has yet to be deleted from the store. */
  get isCollectingHistory(): boolean {
    return this.gc.collectedRevision < this.appliedState.prunedRevision;
  }

  /** The estimated size of all versions and tombstones ever superseded. */
  get supersededBytes(): number {
    return this.txn.supersededBytes;
  }

  /** The part of `supersededBytes` that a durable compaction has turned into garbage. */
  get compactedBytes(): number {
    return this.txn.compactedSizes.bytesThrough(this.durableState.prunedRevision);
  }

  /** The part of `compactedBytes` that is deleted from the store. */
  get collectedBytes(): number {
    const { compactedSizes } = this.txn;
    const { throughRevision, share } = this.gc.sliceProgress;
    const bytes = compactedSizes.bytesThrough(this.gc.collectedRevision);
    return bytes + Math.round(share * (compactedSizes.bytesThrough(throughRevision) - bytes));
  }

  /** The size of the live keys and values; `undefined` if it was not saved, until `measureDataSize` succeeds. */
  get dataBytes(): number | undefined {
    return this.dataSize.bytes;
  }

  get sizeEstimate(): SizeEstimate {
    return this.dataSize;
  }

  /** Largest cluster time of all entries applied. */
  get clusterTimeMs(): number {
    return this.appliedState.clusterTimeMs;
  }

  get wallTimeMs(): number {
    return this.appliedState.wallTimeMs;
  }

  /**
   * The state's format level; the lowest level before bootstrap. Commands of a higher level have no effect.
   */
  get formatLevel(): number {
    return this.appliedState.formatLevel;
  }

  /** The last applied membership, or `undefined` if it has not changed since bootstrap. */
  get configuration(): AppliedConfiguration | undefined {
    return this.tables.configuration.current;
  }

  /** The access table. It may include commands of a partly applied entry, which are committed. */
  get access(): AccessView & { readonly permissions: PermissionsCache } {
    return this.tables.access;
  }

  /** The hash of all entries and effects through `appliedIndex`, as 16 hexadecimal digits. */
  get stateHash(): string {
    return formatHashHex(this.appliedState.stateHashHigh, this.appliedState.stateHashLow);
  }

  /** Hash of all current records, 16 hexadecimal digits. */
  get contentHash(): string {
    return formatHashHex(this.appliedState.contentHashHigh, this.appliedState.contentHashLow);
  }

  /** The number of items in a table, such as open sessions. */
  tableSize(table: TableName): number {
    return this.tables.publishedSize(table);
  }

  /**
   * A lower bound of the next expiry in any table, in cluster time. It is exact after each `expireTables`.
   */
  get nextDeadlineMs(): number | undefined {
    return this.tables.nextDeadlineMs;
  }

  /**
   * Returns leases with an id above `id`, in ascending order. Returns `undefined` while an entry is partly
   * applied, because that entry may end some leases.
   */
  leasesAfter(id: LeaseId, limit: number): readonly Lease[] | undefined {
    return this.context === undefined ? this.tables.leases.leasesAfter(id, limit) : undefined;
  }

  /** The TTL with which a lease was granted. It never changes, so it can be read while an entry is partly applied. */
  findLeaseTtlMs(id: LeaseId): number | undefined {
    return this.tables.leases.get(id)?.ttlMs;
  }

  /** The number of keys on the lease; 0 if there is none. */
  countLeaseKeys(id: LeaseId): number {
    return this.tables.leases.get(id)?.keys.size ?? 0;
  }

  /** Counts the keys of a write's range, including the effects of a partly applied entry. */
  measureRange(range: TouchedRange, done: (keyCount: number) => void): void {
    measureRange(this.memtables, this.store, range, done);
  }

  /** The user that the lease counts against; `undefined` if there is no such lease. */
  findLeaseUser(id: LeaseId): string | undefined {
    const lease = this.tables.leases.get(id);
    return lease && quotaKey(lease.owner);
  }

  leaseCountsByUser(): Iterable<[string | undefined, number]> {
    return this.tables.leases.capacity.countsByUser();
  }

  isTtlLease(id: LeaseId): boolean {
    return this.tables.leases.get(id)?.holdsTtlKeys === true;
  }

  /** The last entry that has aged the TTL leases since this state was loaded, or 0. */
  get ttlLeasesAgedAtIndex(): number {
    return this.tables.leases.agedAtIndex;
  }

  leaseCount(kind: 'ordinary' | 'ttl'): number {
    return this.tables.leases.capacity.countOfKind(kind === 'ttl');
  }

  /** The limit on leases, of the cluster or of a user, that is closest to being reached. Evictable leases do not count. */
  get leaseUsage(): TableUsage {
    const { leases, access } = this.tables;
    const evicts = this.formatSupport.commandLevels.ttlLeaseEviction <= this.formatLevel;
    return (evicts ? leases.capacityAfterEviction : leases.capacity).highestUsage((user) =>
      access.limitOf(user, 'leases'),
    );
  }

  get sessionUsage(): TableUsage {
    return this.tables.sessions.highestUsage((user) => this.tables.access.limitOf(user, 'sessions'));
  }

  tokenUsage(wallMs: number): TableUsage {
    return this.tables.access.tokenUsage(this.formatSupport.commandLevels.fleetLogins <= this.formatLevel, wallMs);
  }

  /** The results of the commands that a partly applied entry has executed so far. */
  get partialResults(): readonly CommandResult[] {
    return this.context?.results ?? [];
  }

  /** Begins a forecast at the first command that has no result yet. */
  forecastRenewals(): RenewalForecast {
    const formatLevel = this.context?.formatLevel ?? this.formatLevel;
    return new RenewalForecast(this.tables, this.formatSupport.commandLevels, formatLevel);
  }

  /** Whether a renewal by the principal would be applied now. */
  mayRenew(lease: Lease, principal: PrincipalName | undefined): boolean {
    return mayRenew(this.tables, lease, principal, this.formatSupport.commandLevels, this.formatLevel);
  }

  /**
   * A lower bound of the next lease expiry, in cluster time. It is recomputed exactly once `nowMs` reaches
   * it.
   */
  nextLeaseDeadlineMs(nowMs: number): number | undefined {
    return this.tables.leases.earliestDeadlineMs(nowMs);
  }

  /** Memory used by the key cache and the key index and, as an estimate, by all memtables. */
  get memoryBytes(): Record<'keys' | 'groups', number> {
    return this.memtables.memoryBytes;
  }

  /** The estimated size of the batch that `freeze` would return now. */
  get activeMemtableBytes(): number {
    return this.memtables.active.sizeBytes + this.tables.flushBytes;
  }

  /** The number of flushed memtables pinned by open reads; 0 when no read is open. */
  get pinnedMemtableCount(): number {
    return this.memtables.pinnedCount;
  }

  /** Index of the last entry whose effects are durable in the store. */
  get durableAppliedIndex(): number {
    return this.durableState.appliedIndex;
  }

  /** The state hash after `index`, if it is among the 1,024 newest since the start. */
  stateHashAt(index: number): string | undefined {
    return this.hashes.at(index);
  }

  /** The newest `count` or fewer state hashes with their indexes, oldest first. */
  stateHashes(count: number): readonly (readonly [index: number, hash: string])[] {
    return this.hashes.newestHashes(count);
  }

  /**
   * Loads the applied record (the store's applied index, revision and hashes) and the tables. Fails with
   * CORRUPT for corrupt records or a newer record layout, and with FORMAT for an unsupported format level,
   * which is not corruption.
   */
  load(done: DoneCallback): void {
    assert(!this.isLoaded, 'the state machine was already loaded');
    this.isLoaded = true;
    this.store.fetchRange(firstStateRecordRange, (error, records) => {
      if (error !== undefined) return done(error);
      let applied: AppliedRecord | undefined;
      const failure = catchKvorumError(() => {
        applied = this.loadApplied(records.length > 0);
      });
      if (failure !== undefined) return done(failure);
      this.checkHistory(applied?.revision ?? 0, this.gc.startedThroughRevision, (corruption) => {
        if (corruption !== undefined) return done(corruption);
        loadTables(this.store, this.tables, (loadError) => {
          this.tables.publishSizes();
          this.txn.recordCompactedSize();
          done(loadError ?? catchKvorumError(() => this.checkTables(applied)));
        });
      });
    });
  }

  /**
   * Applies the entry after `appliedIndex`. After `needs`, nothing of it is visible yet: call `provideRecords` and
   * apply the same entry again. Commands that were already executed are not repeated.
   */
  applyEntry(entry: EntryToApply): ApplyProgress {
    const context = (this.context ??= this.beginEntry(entry));
    const { index, term, commands } = entry;
    assert(
      index === context.index && term === context.term,
      () => `entry ${index} of term ${term} interrupts entry ${context.index} of term ${context.term}`,
    );
    if (context.rangeToFetch !== undefined) return unfinishedApplyProgress(context);
    this.memtables.reader.hasBlocked = false;
    while (context.results.length < commands.length) {
      const result = this.executor.execute(context, commands[context.results.length] as Command);
      if (result === undefined) return unfinishedApplyProgress(context);
      context.results.push(result);
      if (this.memtables.reader.hasBlocked && context.results.length < commands.length) return { kind: 'more' };
    }
    const { configuration: payload } = entry;
    if (payload !== undefined) this.tables.configuration.change({ index, payload }, context.effectsHash);
    if (entry.initialAccess !== undefined) {
      const rejection = initializeAccess(this.tables.access, entry.initialAccess, context.effectsHash);
      // The founder has tried the same changes. Going on would leave the cluster open.
      assert(rejection === undefined, () => `the initial access of the bootstrap entry was rejected: ${rejection}`);
    }
    this.endEntry(context);
    return { kind: 'done', results: context.results };
  }

  /** Whether synchronous reads of the store are likely to wait for the disk, so that `prefetch` pays off. */
  get isStoreSlow(): boolean {
    return this.memtables.reader.areLatestMetaReadsSlow || this.memtables.reader.areVersionReadsSlow;
  }

  /** The lookups to prefetch before these commands are applied. */
  lookupsFor(commands: readonly Command[]): Lookup[] {
    return commandLookups(this.memtables, commands);
  }

  /** The further lookups that a command which returned `more` has found that it needs. */
  upcomingLookups(): Lookup[] {
    return writeLookups(this.memtables, this.context?.prefetch?.upcomingKeys?.() ?? []);
  }

  /** See `Memtables.prefetch`. */
  prefetch(lookups: readonly Lookup[], done: DoneCallback): () => void {
    return this.memtables.prefetch(lookups, done);
  }

  /** Supplies the records that `needs` requested, read at any time since. Throws CORRUPT. */
  provideRecords(range: StoreRange, records: readonly StoreRecord[]): void {
    assert(this.context !== undefined, 'a range is provided but no entry is being applied');
    provideRecords(this.context, range, records);
  }

  /**
   * A session's slot, the short number by which later commands can name the session. It is for the responses
   * to the last applied entry. `undefined` if the session has none.
   */
  findSessionSlot(sessionId: SessionId): SessionSlot | undefined {
    assert(this.context === undefined, 'cannot look up a slot while an entry is partly applied');
    return this.tables.sessions.findSlot(sessionId);
  }

  /** Whether the command was applied and its result is still cached, so that a retry has no effect. */
  hasResult(header: SessionHeader): boolean {
    return this.tables.sessions.hasResult(header);
  }

  /** Scans all keys once, after which `dataBytes` stays current. Fails like `range`. */
  measureDataSize(throttle: Throttle, done: DoneCallback): void {
    this.dataSize.measure(this.scanSource, throttle, done);
  }

  /** The head of a live key. It may include commands of a partly applied entry, which are committed. */
  latestMetaIfLive(key: ByteString): LatestKeyMeta | undefined {
    return latestMetaIfLive(this.memtables.latestMeta(key));
  }

  /** The current record of a key. */
  get(key: ByteString): KeyRecord | undefined {
    return readAt(this.memtables, key, this.appliedState.revision);
  }

  /**
   * The record of a key at a revision, where 0 means the current one. Throws FUTURE_REVISION and COMPACTED.
   */
  getAt(key: ByteString, revision: Revision): KeyRecord | undefined {
    this.assertReadable(revision);
    return readAt(this.memtables, key, revision === 0 ? this.appliedState.revision : revision);
  }

  /**
   * Like `getAt`, but returns `'heavy'` instead of reading more than `bytesMax` of values or many old
   * versions. The caller can then try `getCached`, and otherwise read the key with `range`. Returns `'slow'`
   * instead of waiting for the disk; the caller can then `prefetch` the same call.
   */
  getWithinBudget(key: ByteString, revision: Revision, bytesMax: number): KeyRecord | undefined | HeavyRead | SlowRead {
    this.assertReadable(revision);
    return readWithinBudget(this.memtables, key, revision === 0 ? this.appliedState.revision : revision, bytesMax);
  }

  /**
   * Like `getAt`, from the cache only. `undefined` is a cache miss: it implies nothing about the key or about
   * errors.
   */
  getCached(key: ByteString, revision: Revision): KeyRecord | undefined {
    const at = revision === 0 ? this.appliedState.revision : revision;
    const isReadable = at >= this.compactedRevision && at <= this.appliedState.revision;
    const record = isReadable ? this.memtables.getCached(key) : undefined;
    return record !== undefined && record.modRevision <= at ? record : undefined;
  }

  /**
   * Reads one page of a range at `query.revision`, or at the current revision. `done` is never called before
   * this returns. It gets FUTURE_REVISION, COMPACTED, CORRUPT, or an error from the store or `throttle`, with an
   * empty page.
   */
  range(
    query: RangeQuery,
    done: (error: Error | undefined, page: RangePage) => void,
    throttle: Throttle = this.defaultThrottle,
  ): void {
    readPage(this.scanSource, query, throttle, done);
  }

  /** Like `range`, but synchronous. Returns `undefined` unless the page is short and the key index has it. Throws CORRUPT. */
  readShortPage(query: ShortPageQuery): ShortPage | undefined {
    return readShortPage(this.scanSource, query);
  }

  /** Counts the keys of a range at `query.revision`, or at the current revision. Fails like `range`. */
  count(
    query: CountQuery,
    done: (error: Error | undefined, counted: CountResult) => void,
    throttle: Throttle = this.defaultThrottle,
  ): void {
    countKeys(this.scanSource, query, throttle, done);
  }

  /** Reads the changes of one key, newest first. Fails like `range`. */
  keyHistory(
    query: KeyHistoryQuery,
    done: (error: Error | undefined, page: ChangesPage) => void,
    throttle: Throttle = this.defaultThrottle,
  ): void {
    readKeyHistory(this.scanSource, query, throttle, done);
  }

  /** Reads the changes in a range, oldest first. Fails like `range`. */
  changes(
    query: ChangesQuery,
    done: (error: Error | undefined, page: ChangesPage) => void,
    throttle: Throttle = this.defaultThrottle,
  ): void {
    readChanges(this.scanSource, query, throttle, done);
  }

  /**
   * The next revisions after `after`, up to about one slice. Returns `undefined` if they are no longer in
   * memory; use `readRevisions` then.
   */
  recentRevisions(after: Revision): RevisionBatch | undefined {
    if (after < this.durableState.prunedRevision) return undefined;
    return revisionsInMemory(this.memtables, after, this.appliedState.revision);
  }

  /**
   * Reads one or more revisions after `position`, which may lie inside the first of them. `done` is never called
   * before this returns. It gets COMPACTED if history after `position` is gone.
   */
  readRevisions(
    position: HistoryPosition,
    through: Revision,
    done: (error: Error | undefined, found: RevisionBatch) => void,
  ): void {
    readRevisions(this.scanSource, position, through, done);
  }

  /** A key's record before a version that `recentRevisions` or `readRevisions` has just returned. */
  previousRecord(version: Version): KeyRecord | undefined {
    return previousRecord(this.memtables, version);
  }

  /**
   * Starts a flush: returns everything applied since the last one as a batch to be written unchanged, or
   * `undefined` if there is nothing new. Must not be called during a flush or while an entry is partly
   * applied. The records are generated lazily, but later entries do not affect them.
   */
  freeze(): Iterable<StoreOperation> | undefined {
    assert(this.context === undefined, 'cannot flush while an entry is partly applied');
    if (this.appliedState.appliedIndex === this.frozenState.appliedIndex && !this.dataSize.isUnsaved) return undefined;
    const memtable = this.memtables.freeze();
    const operations: StoreOperation[] = [];
    for (const table of this.tables.allTables) table.drainFlushOperations(operations);
    this.dataSize.save(operations, this.txn.contentHash);
    const tables = this.tables.hash();
    operations.push({
      type: 'put',
      key: appliedKey,
      value: encodeApplied({
        ...this.appliedState,
        tablesHashHigh: tables.high,
        tablesHashLow: tables.low,
        supersededBytes: this.txn.supersededBytes,
        keepsCompactedChanges: this.appliedState.prunedRevision < this.appliedState.compactedRevision,
        hasLargeValues: this.txn.hasLargeValues,
      }),
    });
    this.frozenState = this.appliedState;
    return { [Symbol.iterator]: () => memtable.flushOperations(operations) };
  }

  /** Records that the batch of the last `freeze` is durable. */
  onFlushCompleted(): void {
    this.memtables.markFlushed();
    this.durableState = this.frozenState;
    this.txn.compactedSizes.forgetBefore(this.gc.collectedRevision);
  }

  private assertReadable(revision: Revision): void {
    if (revision === 0) return;
    const rejection = findRevisionError(revision, this.appliedState.revision, this.appliedState.compactedRevision);
    if (rejection !== undefined) throw rejection;
  }

  private loadApplied(hasState: boolean): AppliedRecord | undefined {
    const record = this.store.getSync(appliedKey);
    const applied = record === undefined ? undefined : decodeApplied(record);
    if (applied === undefined) {
      if (hasState) throw corruptRecordError(appliedKey, 'is missing although the store is not empty');
    } else {
      checkSupportedLevel(applied.formatLevel, this.formatSupport, 'the store has');
      this.appliedState = { ...applied, prunedRevision: computePrunedRevision(applied) };
      this.txn.prunedRevision = this.appliedState.prunedRevision;
      this.txn.hasLargeValues = applied.hasLargeValues === true;
      this.txn.revision = applied.revision;
      this.memtables.countCache.journal.completeAfterRevision = applied.revision;
      this.txn.compactedRevision = applied.compactedRevision;
      this.txn.supersededBytes = applied.supersededBytes;
      this.tables.revisionTimes.unthinnedSinceMs = applied.clusterTimeMs;
      this.gc.beginPass(decodeGcProgress(this.store.getSync(gcProgressKey)));
      this.txn.contentHash.set(applied.contentHashHigh, applied.contentHashLow);
    }
    this.dataSize.load(this.store, applied);
    this.memtables.keyIndex.open(this.appliedState.revision);
    this.frozenState = this.appliedState;
    this.durableState = this.appliedState;
    this.hashes.push(this.appliedState.appliedIndex, this.appliedState.stateHashHigh, this.appliedState.stateHashLow);
    return applied;
  }

  /**
   * Detects at startup that the newest history records are missing, which would otherwise be noticed only
   * when they are read. Every revision has a record, unless the revision is at or below `removed` or was
   * skipped on purpose (revision-gaps.ts).
   */
  private checkHistory(revision: Revision, removed: Revision, done: DoneCallback): void {
    this.store.fetchRange(lastHistoryRecordRange({ revision, sub: subRevisionMax }), (error, [last]) => {
      const found = last === undefined ? 0 : parseHistoryKey(last.key)?.revision;
      if (error !== undefined || found === revision || revision <= removed) return done(error);
      if (mayFollowRevisionGap(revision)) return done(undefined);
      done(corruptRecordError(appliedKey, `has revision ${revision}, but history ends at ${found}`));
    });
  }

  /** Verifies the table hash, which is the only way to detect a missing table record. */
  private checkTables(applied: AppliedRecord | undefined): void {
    const { high, low } = this.tables.hash();
    const found = formatHashHex(high, low);
    const expected = formatHashHex(applied?.tablesHashHigh ?? 0, applied?.tablesHashLow ?? 0);
    if (found === expected) return;
    throw corruptRecordError(appliedKey, `records the table hash ${expected}, but the table records hash to ${found}`);
  }

  private beginEntry(entry: EntryToApply): ApplyContext {
    assert(
      entry.index === this.appliedState.appliedIndex + 1,
      () => `entry ${entry.index} is applied after ${this.appliedState.appliedIndex}, not after ${entry.index - 1}`,
    );
    if (entry.formatLevel !== undefined) {
      checkSupportedLevel(entry.formatLevel, this.formatSupport, 'the cluster was bootstrapped at');
    }
    return createApplyContext(entry, this.appliedState);
  }

  private endEntry(context: ApplyContext): void {
    const [high, low] = context.effectsHash.toWords();
    this.appliedState = {
      appliedIndex: context.index,
      term: context.term,
      revision: this.txn.revision,
      compactedRevision: this.txn.compactedRevision,
      prunedRevision: this.txn.prunedRevision,
      clusterTimeMs: context.clusterTimeMs,
      wallTimeMs: context.wallTimeMs,
      formatLevel: context.formatLevel,
      stateHashHigh: high,
      stateHashLow: low,
      contentHashHigh: this.txn.contentHash.high,
      contentHashLow: this.txn.contentHash.low,
    };
    this.dataSize.growthBytes = this.txn.growthBytes;
    this.tables.publishSizes();
    this.hashes.push(context.index, high, low);
    this.context = undefined;
  }
}

function unfinishedApplyProgress({ rangeToFetch }: ApplyContext): ApplyProgress {
  return rangeToFetch === undefined ? { kind: 'more' } : { kind: 'needs', range: rangeToFetch };
}
