// Plans a transaction before it has any effect: evaluates its compares against the prior state and collects
// the writes of the branches taken. The result is called the plan. Planning counts what it reads, to bound
// both execution time and response size. The counts depend only on the replicated state, so all replicas
// agree. Planning yields to the event loop regularly.

import { assertNever, assertDefined } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import {
  kvLimits,
  type Compare,
  type CompareNumber,
  type CompareUnchanged,
  type ExecutedResultCode,
  type KeySpan,
  type LeaseId,
  type MutateStep,
  type PrincipalName,
  type PutOperation,
  type RangeStep,
  type Revision,
  type TransactionOperation,
} from '../../commands.js';
import type { KeyWithLatestMeta, Memtables } from '../../memtables.js';
import type { LatestKeyMeta } from '../../records/schema.js';
import type { StoreRange, StoreRecord } from '../../store.js';
import type { LeaseRejection, LeaseTable } from '../../tables/leases.js';
import { latestMetaIfLive } from '../keys/condition.js';
import { RangePrefetch, type BulkLimits, type RangePrefetchOptions } from '../keys/range-prefetch.js';
import type { Prefetch, PendingFetch } from '../prefetch.js';
import { numberCompareHolds, valueCompareHolds } from './compare.js';
import type { TransactionKeyCounter } from './key-count.js';
import { applyMutation, exceedsBounds } from './mutations.js';
import { RecentWrites } from './recent-writes.js';
import { sequentialKey, sequentialWritesMax } from './sequential-keys.js';
import { isSpan, isInSpan, type LeafStep } from './walk.js';

/** One key that is written: its new value, or `undefined` where it is deleted. */
export interface PlannedWrite {
  readonly key: ByteString;
  readonly value: Uint8Array | undefined;
  readonly leaseId?: LeaseId;
}

/** The reason why a transaction is rejected as a whole. */
export interface PlanRejection {
  readonly code:
    Extract<ExecutedResultCode, 'INVALID_ARGUMENT' | 'CONFLICT' | 'COMPACTED' | 'FUTURE_REVISION'> | LeaseRejection;
  /** The index of the failing step among the steps of the branches taken. */
  readonly stepIndex: number;
}

/** The write of a sequential key, which is generated once all earlier writes are known. */
interface SequentialWrite {
  readonly prefix: ByteString;
  readonly value: Uint8Array;
  readonly leaseId: LeaseId;
  /** The index of its step. */
  readonly stepIndex: number;
}

/** Store lookups per tick. Each takes a few microseconds. */
const keysPerTickMax = 200;
/** Steps per tick, including those without a lookup. Each takes under a microsecond. */
const stepsPerTickMax = 1_000;
/** The most writes per event-loop tick. Each write takes a few microseconds. */
export const writesPerTickMax = 300;
/** A compare first reads one key more than this. The number affects results, so it is part of the format. */
export const shortCompareKeysMax = 128;

export class TransactionPlan implements Prefetch {
  /**
   * The planned writes, in step order. The list may delete a key that does not exist, or delete the same key
   * twice.
   */
  private writes: PlannedWrite[] = [];
  private nextWriteIndex = 0;
  /** Keyed by index in `writes`. */
  private readonly sequentialWrites = new Map<number, SequentialWrite>();
  /** The number of steps planned so far, not counting nested transactions themselves. */
  private stepCount = 0;
  private writeRejection: PlanRejection | undefined;
  /** The first `readable` step that failed. As in etcd, it counts only if no write is rejected. */
  private readRejection: PlanRejection | undefined;
  /** What the bulk deletes have found so far. */
  private bulkKeyCount = 0;
  private bulkBytes = 0;
  private readonly bulkLimits: BulkLimits;
  private readonly hasShortCompares: boolean;
  private readonly memtables: Memtables;
  private readonly leases: Pick<LeaseTable, 'checkAttach'>;
  private readonly principal: PrincipalName | undefined;
  /** The number of keys that the transaction attaches to each lease. */
  private readonly keyCountByLease = new Map<LeaseId, number>();
  private readonly newestRevision: Revision;
  private readonly compactedRevision: Revision;
  private readonly operation: TransactionOperation;
  private readonly coroutine: Generator<PendingFetch, void, void>;
  /** The prefetch in progress. It is closed as soon as it completes. */
  private activePrefetch: Prefetch | undefined;
  /** The key and value size of each put so far. */
  private readonly putBytesByKey = new Map<ByteString, number>();
  private branchPath = '';
  private isPlanned = false;
  /** Whether a compared or deleted span exceeds the limits of one command. */
  private isSpanTooLarge = false;
  private readonly keyCounter: TransactionKeyCounter;
  private bytesRead = 0;
  private keysThisTick = 0;
  private awaitedRange: StoreRange | undefined;
  private recentWrites: RecentWrites | undefined;

  /** `state` is the state before the transaction. */
  constructor(
    memtables: Memtables,
    leases: Pick<LeaseTable, 'checkAttach'>,
    state: { readonly revision: Revision; readonly compactedRevision: Revision },
    operation: TransactionOperation,
    principal: PrincipalName | undefined,
    keyCounter: TransactionKeyCounter,
    bulkLimits: BulkLimits,
    hasShortCompares: boolean,
  ) {
    this.hasShortCompares = hasShortCompares;
    this.bulkLimits = bulkLimits;
    this.keyCounter = keyCounter;
    this.memtables = memtables;
    this.leases = leases;
    this.principal = principal;
    this.newestRevision = state.revision;
    this.compactedRevision = state.compactedRevision;
    this.operation = operation;
    this.coroutine = this.buildPlan();
  }

  /** The branches taken, encoded as in the result's `path`. */
  get path(): ByteString {
    return this.branchPath;
  }

  /** The number of keys examined so far. */
  get examinedKeyCount(): number {
    return this.keyCounter.keyCount + this.bulkKeyCount;
  }

  /** Whether the transaction exceeds the limits of one command. If so, it has no effect. */
  get isTooLarge(): boolean {
    return this.isSpanTooLarge || this.keyCounter.isOverLimit || this.bytesRead > kvLimits.transactionReadBytesMax;
  }

  /** Set if a step of a branch taken is invalid. The transaction then has no effect. */
  get rejection(): PlanRejection | undefined {
    return this.writeRejection;
  }

  /** The next write, or `undefined` after the last. Call only once planning is complete. */
  nextWrite(): PlannedWrite | undefined {
    return this.writes[this.nextWriteIndex++];
  }

  upcomingKeys(): readonly ByteString[] {
    // Planning does not advance through the writes, so each of its yields would fetch the same keys again.
    if (!this.isPlanned) return [];
    return this.writes.slice(this.nextWriteIndex, this.nextWriteIndex + writesPerTickMax).map(({ key }) => key);
  }

  nextFetch(): PendingFetch | undefined {
    if (this.awaitedRange !== undefined) return this.awaitedRange;
    const { done, value } = this.coroutine.next();
    if (done === true || this.hasFailed) return undefined;
    if (value !== 'nextTick') this.awaitedRange = value;
    return value;
  }

  provideRecords(range: StoreRange, records: readonly StoreRecord[]): void {
    this.awaitedRange = undefined;
    assertDefined(this.activePrefetch, 'the prefetch of a transaction').provideRecords(range, records);
  }

  close(): void {
    this.activePrefetch?.close();
    this.activePrefetch = undefined;
  }

  private get hasFailed(): boolean {
    return this.isTooLarge || this.writeRejection !== undefined;
  }

  private *buildPlan(): Generator<PendingFetch, void, void> {
    yield* this.planTransaction(this.operation);
    this.writeRejection ??= this.readRejection;
    if (this.sequentialWrites.size > 0 && this.bulkKeyCount > 0)
      this.isSpanTooLarge ||= this.writes.length > sequentialWritesMax;
    if (this.sequentialWrites.size > 0 && !this.isTooLarge) yield* this.assignSequentialKeys();
    this.isPlanned = true;
  }

  private *planTransaction(transaction: TransactionOperation): Generator<PendingFetch, void, void> {
    let holds = true;
    for (const compare of transaction.compare) {
      holds = yield* this.evaluate(compare);
      if (!holds || this.isTooLarge) break;
    }
    this.branchPath += holds ? '\x01' : '\x00';
    for (const step of holds ? transaction.success : transaction.failure) {
      if (this.hasFailed) return;
      if (step.kind === 'transaction') {
        yield* this.planTransaction(step);
      } else {
        yield* this.planStep(step);
        if (++this.stepCount % stepsPerTickMax === 0) yield 'nextTick';
      }
    }
  }

  private *evaluate(compare: Compare): Generator<PendingFetch, boolean, void> {
    if (compare.kind === 'unchanged') return yield* this.isUnchanged(compare);
    const { of } = compare;
    if (!isSpan(of)) {
      const latestMeta = latestMetaIfLive(yield* this.loadLatestMeta(of));
      if (compare.kind !== 'value') return numberCompareHolds(compare, latestMeta);
      if (latestMeta === undefined) return false;
      return valueCompareHolds(compare, yield* this.loadValue({ key: of, latestMeta, version: undefined }));
    }
    const { foundKeys } =
      this.hasShortCompares && compare.kind !== 'value'
        ? yield* this.loadUntilDecided(compare, of)
        : yield* this.loadWholeSpan(of);
    if (foundKeys.length === 0) return compare.kind !== 'value' && numberCompareHolds(compare, undefined);
    for (const candidate of foundKeys) {
      if (this.isTooLarge) return false;
      const holds =
        compare.kind === 'value'
          ? valueCompareHolds(compare, yield* this.loadValue(candidate))
          : numberCompareHolds(compare, candidate.latestMeta);
      if (!holds) return false;
    }
    return true;
  }

  private *planStep(step: LeafStep): Generator<PendingFetch, void, void> {
    switch (step.kind) {
      case 'put':
        if (step.keepValue === true || step.keepLease === true) return yield* this.planPutKeepingValueOrLease(step);
        this.keyCounter.countKey(step.key);
        this.planLeaseAttachment(step.key, step.leaseId);
        this.writes.push(step);
        this.putBytesByKey.set(step.key, step.key.length + step.value.length);
        return;
      case 'mutate':
        yield* this.mutate(step);
        return;
      case 'putStamped': {
        const { prefix, value, leaseId = 0 } = step;
        this.keyCounter.countKey(undefined);
        this.keyCounter.countReturnedEntries(1);
        this.planLeaseAttachment(prefix, step.leaseId);
        this.sequentialWrites.set(this.writes.length, { prefix, value, leaseId, stepIndex: this.stepCount });
        this.writes.push({ key: prefix, value });
        this.bytesRead += prefix.length + kvLimits.stampBytes + value.length;
        return;
      }
      case 'delete':
        this.keyCounter.countKey(step.key);
        this.writes.push({ key: step.key, value: undefined });
        return;
      case 'deleteRange': {
        const { foundKeys } =
          step.bulk === true ? yield* this.loadBulkDeleteSpan(step) : yield* this.loadWholeSpan(step);
        for (const { key } of foundKeys) this.writes.push({ key, value: undefined });
        return;
      }
      case 'readable':
        if (step.revision > this.newestRevision)
          this.readRejection ??= { code: 'FUTURE_REVISION', stepIndex: this.stepCount };
        if (step.revision < this.compactedRevision)
          this.readRejection ??= { code: 'COMPACTED', stepIndex: this.stepCount };
        return;
      case 'get': {
        const head = latestMetaIfLive(yield* this.loadLatestMeta(step.key));
        this.keyCounter.countReturnedEntries(1);
        this.bytesRead += this.putBytesByKey.get(step.key) ?? step.key.length + (head?.valueBytes ?? 0);
        return;
      }
      case 'range':
        yield* this.planRange(step);
        return;
      default:
        assertNever(step);
    }
  }

  /** Checks that the step's lease, if it has one, can accept the key. */
  private planLeaseAttachment(key: ByteString, leaseId: LeaseId | undefined): void {
    if (leaseId === undefined) return;
    const others = this.keyCountByLease.get(leaseId) ?? 0;
    this.keyCountByLease.set(leaseId, others + 1);
    const code = this.leases.checkAttach(leaseId, key, this.principal, others);
    if (code !== undefined) this.writeRejection ??= { code, stepIndex: this.stepCount };
  }

  /** Plans a put that keeps the key's value, its lease or both. */
  private *planPutKeepingValueOrLease(step: PutOperation): Generator<PendingFetch, void, void> {
    const { key } = step;
    const latestMeta = latestMetaIfLive(yield* this.loadLatestMeta(key));
    if (latestMeta === undefined) {
      this.writeRejection = { code: 'INVALID_ARGUMENT', stepIndex: this.stepCount };
      return;
    }
    this.planLeaseAttachment(key, step.leaseId);
    const value = step.keepValue === true ? yield* this.loadValue({ key, latestMeta, version: undefined }) : step.value;
    this.writes.push({ key, value, leaseId: step.keepLease === true ? latestMeta.leaseId : (step.leaseId ?? 0) });
    this.putBytesByKey.set(key, key.length + value.length);
  }

  private *mutate(step: MutateStep): Generator<PendingFetch, void, void> {
    const { key } = step;
    const latestMeta = latestMetaIfLive(yield* this.loadLatestMeta(key));
    const before =
      latestMeta === undefined ? undefined : yield* this.loadValue({ key, latestMeta, version: undefined });
    const value = applyMutation(step, before);
    if (value === undefined) {
      this.writeRejection = { code: 'INVALID_ARGUMENT', stepIndex: this.stepCount };
      return;
    }
    if (exceedsBounds(step, value)) {
      this.writeRejection = { code: 'CONFLICT', stepIndex: this.stepCount };
      return;
    }
    if (latestMeta === undefined) this.planLeaseAttachment(key, step.leaseId);
    this.writes.push({ key, value, leaseId: latestMeta?.leaseId ?? step.leaseId ?? 0 });
    this.putBytesByKey.set(key, key.length + value.length);
    // The response includes the new value.
    this.keyCounter.countReturnedEntries(1);
    this.bytesRead += key.length + value.length;
  }

  /**
   * Generates the sequential keys, each of which includes its `sub`, the position of the write within the
   * revision. Deleting a missing key writes nothing, so it takes no position.
   */
  private *assignSequentialKeys(): Generator<PendingFetch, void, void> {
    const writes: PlannedWrite[] = [];
    const deleted = new Set<ByteString>();
    let sub = 0;
    for (const [at, write] of this.writes.entries()) {
      const { key, value } = write;
      const sequential = this.sequentialWrites.get(at);
      if (sequential === undefined) {
        writes.push(write);
        yield* this.yieldIfTickBudgetSpent();
        const isNothing =
          value === undefined && (deleted.has(key) || latestMetaIfLive(this.memtables.latestMeta(key)) === undefined);
        if (value === undefined) deleted.add(key);
        if (!isNothing) sub++;
        continue;
      }
      const generated = sequentialKey(sequential.prefix, this.newestRevision + 1, sub++);
      yield* this.yieldIfTickBudgetSpent();
      // A client has already written this future key explicitly.
      if (latestMetaIfLive(this.memtables.latestMeta(generated)) !== undefined) {
        this.writeRejection ??= { code: 'INVALID_ARGUMENT', stepIndex: sequential.stepIndex };
      }
      writes.push({ key: generated, value: sequential.value, leaseId: sequential.leaseId });
    }
    this.writes = writes;
  }

  /** A range step sees the stored keys, minus the deletes and plus the puts of earlier steps. */
  private *planRange(step: RangeStep): Generator<PendingFetch, void, void> {
    const own = this.writes.filter(({ key }) => isInSpan(key, step));
    const deleted = own.filter(({ value }) => value === undefined);
    const keysMax = Math.min(step.limit + deleted.length, kvLimits.commandKeysMax);
    const { foundKeys } = yield* this.load(step, { keysMax, reverse: step.reverse });
    this.keyCounter.countReturnedEntries(Math.min(step.limit, foundKeys.length + own.length));
    for (const { key, latestMeta } of foundKeys.slice(0, keysMax)) {
      this.bytesRead += key.length + (step.keysOnly ? 0 : latestMeta.valueBytes);
    }
    for (const { key, value } of own) {
      this.keyCounter.countKey(key);
      this.bytesRead += key.length + (value?.length ?? 0);
    }
  }

  private *loadLatestMeta(key: ByteString): Generator<PendingFetch, LatestKeyMeta | undefined, void> {
    this.keyCounter.countKey(key);
    yield* this.yieldIfTickBudgetSpent();
    return this.memtables.latestMeta(key);
  }

  /** Called before each store lookup. Yields when the tick's budget is used up, or a lookup has waited for the disk. */
  private *yieldIfTickBudgetSpent(): Generator<PendingFetch, void, void> {
    if (++this.keysThisTick > keysPerTickMax) {
      this.keysThisTick = 0;
      yield 'nextTick';
    } else if (this.memtables.reader.hasBlocked && !this.hasFailed) {
      // A failed plan ends at its next yield. That point can affect the result, so it must not depend on the disk.
      yield 'nextTick';
    }
  }

  private *loadWholeSpan(span: KeySpan): Generator<PendingFetch, RangePrefetch, void> {
    const load = yield* this.load(span, {});
    this.isSpanTooLarge ||= load.isTooLarge;
    return load;
  }

  /** Each contender for a lock tests whether its queue is empty, and all other writes wait meanwhile. */
  private *loadUntilDecided(compare: CompareNumber, span: KeySpan): Generator<PendingFetch, RangePrefetch, void> {
    const start = new RangePrefetch(this.memtables, span, { keysMax: shortCompareKeysMax });
    yield* this.runPrefetch(start);
    if (start.isTooLarge && start.foundKeys.every(({ latestMeta }) => numberCompareHolds(compare, latestMeta)))
      return yield* this.loadWholeSpan(span);
    for (const { key } of start.foundKeys) this.keyCounter.countKey(key);
    return start;
  }

  private *loadBulkDeleteSpan(span: KeySpan): Generator<PendingFetch, RangePrefetch, void> {
    const left = {
      keysMax: this.bulkLimits.keysMax - this.bulkKeyCount,
      bytesMax: this.bulkLimits.bytesMax - this.bulkBytes,
    };
    const load = new RangePrefetch(this.memtables, span, left);
    yield* this.runPrefetch(load);
    this.bulkKeyCount += load.foundKeys.length;
    this.bulkBytes += load.foundBytes;
    this.isSpanTooLarge ||= load.isTooLarge;
    return load;
  }

  private *load(span: KeySpan, plan: RangePrefetchOptions): Generator<PendingFetch, RangePrefetch, void> {
    const load = new RangePrefetch(this.memtables, span, plan);
    yield* this.runPrefetch(load);
    for (const { key } of load.foundKeys) this.keyCounter.countKey(key);
    return load;
  }

  private *runPrefetch(load: Prefetch): Generator<PendingFetch, void, void> {
    this.activePrefetch = load;
    for (let needed = load.nextFetch(); needed !== undefined; needed = load.nextFetch()) yield needed;
    this.close();
  }

  private *loadValue({ key, latestMeta, version }: KeyWithLatestMeta): Generator<PendingFetch, Uint8Array, void> {
    this.bytesRead += latestMeta.valueBytes;
    yield* this.yieldIfTickBudgetSpent();
    return (version ?? this.memtables.readVersion(key, latestMeta.modRevision, latestMeta.sub)).value;
  }

  /** Checks the span's keys and tombstones if there are few, and otherwise the writes after `since`. */
  private *isUnchanged({ of, since }: CompareUnchanged): Generator<PendingFetch, boolean, void> {
    // Deletions before the compacted revision are unknown, so fail and let the client read again.
    if (since < this.compactedRevision) return false;
    const limits = { keysMax: kvLimits.transactionSinceMax, deletedAfter: this.compactedRevision };
    const load = new RangePrefetch(this.memtables, of, limits);
    yield* this.runPrefetch(load);
    if (!load.isTooLarge) return !load.foundKeys.some(({ latestMeta }) => latestMeta.modRevision > since);
    if (this.recentWrites === undefined) {
      const since = Math.max(oldestSinceRevision(this.operation), this.compactedRevision);
      this.recentWrites = new RecentWrites(this.memtables, since, this.newestRevision);
      yield* this.runPrefetch(this.recentWrites);
    }
    const { exceedsLimits, writes } = this.recentWrites;
    return !exceedsLimits && !writes.some(({ key, revision }) => revision > since && isInSpan(key, of));
  }
}

function oldestSinceRevision({ compare, success, failure }: TransactionOperation): Revision {
  let oldest = Infinity;
  for (const one of compare) if (one.kind === 'unchanged') oldest = Math.min(oldest, one.since);
  for (const step of [...success, ...failure]) {
    if (step.kind === 'transaction') oldest = Math.min(oldest, oldestSinceRevision(step));
  }
  return oldest;
}
