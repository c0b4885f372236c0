// Estimates how much an operation will grow the live data (data-size.ts), so that the leader can apply the store
// quota before it proposes. The estimates never affect the result of a command.

import { assertNever } from '../base/assert.js';
import type { ByteString } from '../base/bytes.js';
import {
  kvLimits,
  type ClientOperation,
  type Compare,
  type KeyRecord,
  type LeaseId,
  type MutateStep,
  type PutOperation,
  type TransactionOperation,
  type TransactionStep,
} from './commands.js';
import { conditionHolds } from './operations/keys/condition.js';
import { numberCompareHolds } from './operations/transactions/compare.js';
import { integerBytesMax, applyMutation, mutationType } from './operations/transactions/mutations.js';
import { isSpan, type LeafStep } from './operations/transactions/walk.js';
import { entryDataBytes, isFence, isIndexEntry, isIndexMarker } from './quota-rules.js';
import type { LatestKeyMeta } from './records/schema.js';

/** The current state. The methods for keys return `undefined` for a missing key. */
export interface CurrentKeyReader {
  latestMetaIfLive(key: ByteString): LatestKeyMeta | undefined;
  get(key: ByteString): KeyRecord | undefined;
  isTtlLease(id: LeaseId): boolean;
}

/** What an operation would do to the current state. Sizes are negative if the data shrinks. */
export interface DataGrowthEstimate {
  /** The growth on the branches that the compares select now. */
  readonly bytes: number;
  /** The growth on the worst branches. */
  readonly worstCaseBytes: number;
  /** It deletes an existing key or a range, and does not mark its deletions as those of index entries. */
  readonly hasDeletes: boolean;
  /** Every value that it writes is attached to an ordinary lease, as the key of a lock is. Index entries do not count. */
  readonly areAllWritesLeased: boolean;
  /** It requires the revision of an existing key that it does not write, such as the claim of a task. */
  readonly hasGuardCompare: boolean;
}

/** The most that an operation can add to any state. It needs no reads. */
export function dataGrowthBytesMax(operation: ClientOperation): number {
  return operation.kind === 'put' || operation.kind === 'transaction' ? stepGrowthBytesMax(operation) : 0;
}

/** Reads the heads of the keys that the operation names. A range deletion counts as freeing nothing. */
export function estimateGrowth(
  operation: PutOperation | TransactionOperation,
  source: CurrentKeyReader,
): DataGrowthEstimate {
  const hasIndexMarker = operation.kind === 'transaction' && operation.compare.some(isIndexMarker);
  const selected = new GrowthEstimator(source, 'selected', hasIndexMarker);
  const bytes = selected.estimateStep(operation);
  const worstCaseBytes = new GrowthEstimator(source, 'all').estimateStep(operation);
  const { hasDeletes, areAllWritesLeased, guardKeys, writtenKeys } = selected;
  return {
    bytes,
    worstCaseBytes,
    hasDeletes: hasDeletes && !hasIndexMarker,
    areAllWritesLeased,
    hasGuardCompare: guardKeys.some((key) => !writtenKeys.has(key)),
  };
}

function stepGrowthBytesMax(step: TransactionStep): number {
  switch (step.kind) {
    case 'put':
      return step.keepValue === true ? 0 : entryDataBytes(step.key, step.value.length);
    case 'putStamped':
      return entryDataBytes(step.prefix, step.value.length) + kvLimits.stampBytes;
    case 'mutate':
      return entryDataBytes(step.key, mutationType(step) === 'bytes' ? step.operand.length : integerBytesMax);
    case 'transaction':
      return Math.max(sumStepGrowth(step.success, stepGrowthBytesMax), sumStepGrowth(step.failure, stepGrowthBytesMax));
    case 'delete':
    case 'deleteRange':
    case 'get':
    case 'range':
    case 'readable':
      return 0;
    default:
      return assertNever(step);
  }
}

function sumStepGrowth(steps: readonly TransactionStep[], measure: (step: TransactionStep) => number): number {
  return steps.reduce((bytes, step) => bytes + measure(step), 0);
}

/** Adds up the growth of steps. Where it follows both branches of a transaction, the larger one counts. */
class GrowthEstimator {
  hasDeletes = false;
  areAllWritesLeased = true;
  readonly guardKeys: ByteString[] = [];
  readonly writtenKeys = new Set<ByteString>();
  private readonly source: CurrentKeyReader;
  private readonly branchesToEstimate: 'selected' | 'all';
  private readonly hasIndexMarker: boolean;
  /** The keys whose deletion is counted on the current path. A transaction may delete a key twice. */
  private freedKeys = new Set<ByteString>();

  constructor(source: CurrentKeyReader, branchesToEstimate: 'selected' | 'all', hasIndexMarker = false) {
    this.hasIndexMarker = hasIndexMarker;
    this.source = source;
    this.branchesToEstimate = branchesToEstimate;
  }

  readonly estimateStep = (step: TransactionStep): number =>
    step.kind === 'transaction' ? this.estimateTransaction(step) : this.estimateLeafStep(step);

  private estimateTransaction({ compare, success, failure }: TransactionOperation): number {
    const outcomes = this.branchesToEstimate === 'all' ? [undefined] : compare.map((one) => this.evaluate(one));
    if (outcomes.includes(false)) return sumStepGrowth(failure, this.estimateStep);
    if (!outcomes.includes(undefined)) return sumStepGrowth(success, this.estimateStep);
    const before = failure.length === 0 ? undefined : new Set(this.freedKeys);
    const successBytes = sumStepGrowth(success, this.estimateStep);
    if (before === undefined) return Math.max(successBytes, 0);
    const afterSuccess = this.freedKeys;
    this.freedKeys = before;
    const failureBytes = sumStepGrowth(failure, this.estimateStep);
    for (const key of afterSuccess) this.freedKeys.add(key);
    return Math.max(successBytes, failureBytes);
  }

  /** Returns `undefined` for a compare that needs more than one head. */
  private evaluate(compare: Compare): boolean | undefined {
    if (compare.kind === 'unchanged' || compare.kind === 'value' || isSpan(compare.of)) return undefined;
    const key = compare.of;
    const isTrue = numberCompareHolds(compare, this.source.latestMetaIfLive(key));
    if (isTrue && isFence(compare)) this.guardKeys.push(key);
    return isTrue;
  }

  private estimateLeafStep(step: LeafStep): number {
    switch (step.kind) {
      case 'put':
        return this.estimatePut(step);
      case 'putStamped':
        this.areAllWritesLeased &&= this.isOrdinaryLease(step.leaseId);
        return stepGrowthBytesMax(step);
      case 'mutate':
        return this.estimateMutation(step);
      case 'delete':
        return this.estimateDelete(step.key);
      case 'deleteRange':
        this.hasDeletes = true;
        return 0;
      case 'get':
      case 'range':
      case 'readable':
        return 0;
      default:
        return assertNever(step);
    }
  }

  /** An unknown lease counts as ordinary, because a lock sends its key without waiting for its grant. */
  private isOrdinaryLease(id: LeaseId = 0): boolean {
    return id !== 0 && !this.source.isTtlLease(id);
  }

  private estimatePut(step: PutOperation): number {
    const head = this.source.latestMetaIfLive(step.key);
    this.writtenKeys.add(step.key);
    this.areAllWritesLeased &&=
      (this.hasIndexMarker && isIndexEntry(step)) ||
      this.isOrdinaryLease(step.keepLease === true ? head?.leaseId : step.leaseId);
    if (step.keepValue === true || (this.branchesToEstimate === 'selected' && !conditionHolds(step.condition, head)))
      return 0;
    return head === undefined ? stepGrowthBytesMax(step) : step.value.length - head.valueBytes;
  }

  private estimateMutation(step: MutateStep): number {
    const head = this.source.latestMetaIfLive(step.key);
    this.writtenKeys.add(step.key);
    this.areAllWritesLeased = false;
    if (head === undefined) return stepGrowthBytesMax(step);
    if (mutationType(step) === 'bytes') return step.operand.length;
    // A longer value is no integer, so the transaction has no effect.
    if (head.valueBytes > integerBytesMax) return 0;
    const after = applyMutation(step, this.source.get(step.key)?.value);
    return after === undefined ? 0 : after.length - head.valueBytes;
  }

  private estimateDelete(key: ByteString): number {
    const head = this.source.latestMetaIfLive(key);
    this.writtenKeys.add(key);
    if (head === undefined) return 0;
    this.hasDeletes = true;
    if (this.freedKeys.has(key)) return 0;
    this.freedKeys.add(key);
    return -entryDataBytes(key, head.valueBytes);
  }
}
