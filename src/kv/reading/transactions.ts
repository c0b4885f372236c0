// Rebuilds the results of a transaction's steps from history. The responding node does this for the first
// response and for retries alike, so the state machine only has to keep the branches taken. Each step sees
// the prior state plus the writes of earlier steps. Read-only transactions are also evaluated here, at one
// revision. All reads stay within the transaction limits.

import { assertNever } from '../../base/assert.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import {
  writesValue,
  kvLimits,
  type Compare,
  type CachedResult,
  type KeyRecord,
  type KeySpan,
  type RangeStep,
  type Revision,
  type TransactionOperation,
} from '../commands.js';
import { numberCompareHolds, valueCompareHolds } from '../operations/transactions/compare.js';
import { TransactionKeyCounter } from '../operations/transactions/key-count.js';
import { sequentialKey } from '../operations/transactions/sequential-keys.js';
import { isSpan, isInSpan, executedSteps, type LeafStep } from '../operations/transactions/walk.js';
import type { SlowRead } from '../point-reader.js';
import type { RangePage, RangeQuery } from './pages.js';
import type { HeavyRead } from './reads.js';

/** The result of any step other than a plain put or `readable`. */
export interface StepResult {
  /** Keys deleted. */
  readonly count: number;
  /** The span has more keys than the step's limit. */
  readonly more: boolean;
  /** The records read, or the record written by an atomic update or a sequential put. */
  readonly records: readonly KeyRecord[];
}

/** A coroutine that yields range queries, receives their pages, and returns its result. */
export type ReadCoroutine<T> = Generator<RangeQuery, T, RangePage>;

/** Reads a key synchronously at a revision of 1 or more, or returns why it cannot. */
export type SyncRead = (key: ByteString, revision: Revision) => KeyRecord | undefined | HeavyRead | SlowRead;

const pageRecordsMax = 1_000;

/**
 * Reads the step results of an executed transaction. Plain puts have none.
 *
 * A transaction that reuses the sequence number of another write gets that write's result without being
 * executed. Its delete steps would then report how many keys exist, even to a user who has only write access.
 * With `verifiesDeletes`, the counts depend only on what the other write changed.
 */
export function* readStepResults(
  operation: TransactionOperation,
  { revision, count, path }: CachedResult,
  readNow: SyncRead,
  verifiesDeletes = false,
): ReadCoroutine<StepResult[]> {
  // The revision before the transaction is normally `revision - 1`. It is `revision` itself if the
  // transaction wrote nothing, or if the result has no path and so belongs to another kind of write.
  const before = count === 0 || path === undefined ? revision : revision - 1;
  const steps = executedSteps(operation, path ?? '');
  const otherwise = verifiesDeletes ? 'verified' : 'read';
  const deleteCounts = before < revision && hasEveryStepChangedItsKey(steps, count) ? 'known' : otherwise;
  const reader = new StepResultReader(before, revision, new TransactionReader(readNow), deleteCounts);
  return yield* reader.readResults(steps, before < revision ? count : undefined);
}

/** Apart from a range delete, a step changes at most one key, so the total can prove that each has changed one. */
function hasEveryStepChangedItsKey(steps: readonly LeafStep[], changedCount: number): boolean {
  if (steps.some(({ kind }) => kind === 'deleteRange')) return false;
  return steps.filter((step) => step.kind === 'delete' || writesValue(step)).length === changedCount;
}

/** Evaluates a read-only transaction at `revision`. */
export function* readTransaction(
  operation: TransactionOperation,
  revision: Revision,
  readNow: SyncRead,
): ReadCoroutine<{ readonly path: ByteString; readonly results: StepResult[] }> {
  const budget = new ReadBudget();
  const reader = new TransactionReader(readNow, budget);
  let path = '';
  const reach = function* ({ compare, success, failure }: TransactionOperation): ReadCoroutine<void> {
    let holds = true;
    for (const one of compare) {
      holds = yield* evaluate(reader, one, revision);
      if (!holds) break;
    }
    path += holds ? '\x01' : '\x00';
    for (const step of holds ? success : failure) if (step.kind === 'transaction') yield* reach(step);
  };
  yield* reach(operation);
  budget.isReadingResults = true;
  const results = yield* new StepResultReader(revision, revision, reader).readResults(executedSteps(operation, path));
  return { path, results };
}

function* evaluate(reader: TransactionReader, compare: Compare, revision: Revision): ReadCoroutine<boolean> {
  if (compare.kind === 'unchanged') {
    throw new KvorumError('INVALID_ARGUMENT', 'an `unchanged` compare is allowed only in a transaction that writes');
  }
  const { of, kind } = compare;
  const keysOnly = kind !== 'value';
  const records = isSpan(of)
    ? (yield* reader.readSpan({ ...of, limit: Infinity, reverse: false, keysOnly }, revision, () => true)).records
    : yield* reader.readKey(of, revision);
  if (records.length === 0) return keysOnly && numberCompareHolds(compare, undefined);
  for (const record of records) {
    const holds =
      compare.kind === 'value' ? valueCompareHolds(compare, record.value) : numberCompareHolds(compare, record);
    if (!holds) return false;
  }
  return true;
}

type RangeStepOptions = Omit<RangeStep, 'kind'>;

/**
 * Enforces the read limits for a read-only transaction. A transaction that writes has its reads counted
 * during planning (operations/transactions/plan.ts) instead.
 */
class ReadBudget {
  private readonly keyCounter = new TransactionKeyCounter(true);
  /** Set once the compares are done. All further reads go into the response. */
  isReadingResults = false;
  private bytes = 0;

  charge(record: KeyRecord): void {
    this.keyCounter.countKey(record.key);
    if (this.isReadingResults) this.keyCounter.countReturnedEntries(1);
    this.bytes += record.key.length + record.value.length;
    const { commandKeysMax, transactionKeyUsesMax, transactionReadBytesMax } = kvLimits;
    if (!this.keyCounter.isOverLimit && this.bytes <= transactionReadBytesMax) return;
    throw new KvorumError(
      'TOO_LARGE',
      `the transaction reads more than its limits of ${commandKeysMax} keys, ${transactionKeyUsesMax} uses of keys and ${transactionReadBytesMax} bytes; read less`,
    );
  }
}

class TransactionReader {
  private readonly readSync: SyncRead;
  private readonly budget: ReadBudget | undefined;

  /** Omit `budget` if the reads were already counted when the transaction was planned. */
  constructor(readSync: SyncRead, budget?: ReadBudget) {
    this.readSync = readSync;
    this.budget = budget;
  }

  /** Returns the key's record in an array, which is empty if the key did not exist. */
  *readKey(key: ByteString, revision: Revision, keysOnly = false): ReadCoroutine<KeyRecord[]> {
    const record = revision === 0 ? undefined : this.readSync(key, revision);
    if (record === undefined) return [];
    if (typeof record !== 'string') {
      this.budget?.charge(record);
      return [record];
    }
    const one = { start: key, end: `${key}\x00`, limit: 1, reverse: false, keysOnly };
    return (yield* this.readSpan(one, revision, () => true)).records;
  }

  /** The first records of a span that pass `isWanted`, and whether there are more. */
  *readSpan(
    selection: RangeStepOptions,
    revision: Revision,
    isWanted: (key: ByteString, record: KeyRecord) => boolean,
  ): ReadCoroutine<{ records: KeyRecord[]; more: boolean }> {
    const records: KeyRecord[] = [];
    const { limit, reverse, keysOnly } = selection;
    let { start, end } = selection;
    for (let isOver = revision === 0; !isOver;) {
      // One extra record shows whether there are more.
      const pageLimit = Math.min(limit + 1 - records.length, pageRecordsMax);
      const bounds = { pageRecordsMax, pageBytesMax: kvLimits.transactionReadBytesMax };
      const page = yield { start, end, limit: pageLimit, reverse, keysOnly, revision, ...bounds };
      for (const record of page.records) {
        if (!isWanted(record.key, record)) continue;
        if (records.length === limit) return { records, more: true };
        this.budget?.charge(record);
        records.push(record);
      }
      const last = page.records.at(-1)?.key;
      isOver = !page.more || last === undefined;
      if (last !== undefined) {
        if (reverse) end = last;
        else start = `${last}\x00`;
      }
    }
    return { records, more: false };
  }
}

/** How the counts of delete steps are found. `known`: each has deleted its key, so nothing is read. */
type DeleteCounts = 'known' | 'read' | 'verified';

class StepResultReader {
  private readonly previousRevision: Revision;
  private readonly commitRevision: Revision;
  private readonly reader: TransactionReader;
  private readonly deleteCounts: DeleteCounts;
  private readonly putKeys = new Set<ByteString>();
  private readonly deletedKeys = new Set<ByteString>();
  private readonly deletedSpans: KeySpan[] = [];
  /** The number of keys that the steps so far have changed, which is the position of the next one. */
  private changedCount = 0;

  constructor(
    previousRevision: Revision,
    commitRevision: Revision,
    reader: TransactionReader,
    deleteCounts: DeleteCounts = 'read',
  ) {
    this.deleteCounts = deleteCounts;
    this.previousRevision = previousRevision;
    this.commitRevision = commitRevision;
    this.reader = reader;
  }

  /**
   * `totalChangedCount` is the number of keys that the transaction has changed. The last deleting step accounts for
   * the rest of that total, so its range need not be read, which takes longer than deleting it.
   */
  *readResults(steps: readonly LeafStep[], totalChangedCount?: number): ReadCoroutine<StepResult[]> {
    const results: StepResult[] = [];
    const lastDeleteIndex = steps.findLastIndex(({ kind }) => kind === 'delete' || kind === 'deleteRange');
    for (const [index, step] of steps.entries()) {
      const result =
        index === lastDeleteIndex && step.kind === 'deleteRange' && totalChangedCount !== undefined
          ? this.deriveRangeDelete(step, totalChangedCount - steps.slice(index).filter(writesValue).length)
          : yield* this.readStepResult(step);
      if (result !== undefined) results.push(result);
      this.changedCount += writesValue(step) ? 1 : (result?.count ?? 0);
    }
    return results;
  }

  private *readStepResult(step: LeafStep): ReadCoroutine<StepResult | undefined> {
    switch (step.kind) {
      case 'put':
        this.putKeys.add(step.key);
        return undefined;
      case 'mutate':
        this.putKeys.add(step.key);
        return { count: 0, more: false, records: yield* this.reader.readKey(step.key, this.commitRevision) };
      case 'putStamped':
        return { count: 0, more: false, records: [this.sequentialRecord(step)] };
      case 'delete': {
        const count = this.deleteCounts === 'known' ? 1 : yield* this.countDeletedKey(step.key);
        this.deletedKeys.add(step.key);
        return { count, more: false, records: [] };
      }
      case 'deleteRange': {
        let count = yield* this.countPreexistingKeys(step, this.previousRevision);
        if (count > 0 && this.deleteCounts === 'verified')
          count -= yield* this.countPreexistingKeys(step, this.commitRevision);
        this.deletedSpans.push(step);
        return { count, more: false, records: [] };
      }
      case 'get': {
        const revision = this.putKeys.has(step.key) ? this.commitRevision : this.previousRevision;
        const records = this.isDeleted(step.key) ? [] : yield* this.reader.readKey(step.key, revision);
        return { count: 0, more: false, records };
      }
      case 'range':
        return { count: 0, ...(yield* this.readRangeStep(step)) };
      case 'readable':
        return undefined;
      default:
        return assertNever(step);
    }
  }

  private deriveRangeDelete(span: KeySpan, changedCountAfter: number): StepResult {
    this.deletedSpans.push(span);
    // The difference can be negative if the total is that of another write with the same sequence number.
    return { count: Math.max(0, changedCountAfter - this.changedCount), more: false, records: [] };
  }

  private *countDeletedKey(key: ByteString): ReadCoroutine<number> {
    if (this.isDeleted(key) || (yield* this.reader.readKey(key, this.previousRevision, true)).length === 0) return 0;
    return this.deleteCounts === 'verified'
      ? 1 - (yield* this.reader.readKey(key, this.commitRevision, true)).length
      : 1;
  }

  /** Counts the span's keys at `revision` that predate the transaction and that no earlier step has deleted. */
  private *countPreexistingKeys({ start, end }: KeySpan, revision: Revision): ReadCoroutine<number> {
    const whole = { start, end, limit: Infinity, reverse: false, keysOnly: true };
    let count = 0;
    yield* this.reader.readSpan(whole, revision, (key, { createRevision }) => {
      if (createRevision <= this.previousRevision && !this.isDeleted(key)) count++;
      return false;
    });
    return count;
  }

  /**
   * The record that a `putStamped` step created under its sequential key. It follows from the revision and
   * the earlier steps, without a read.
   */
  private sequentialRecord({ prefix, value, leaseId = 0 }: Extract<LeafStep, { kind: 'putStamped' }>): KeyRecord {
    const key = sequentialKey(prefix, this.commitRevision, this.changedCount);
    this.putKeys.add(key);
    return { key, value, createRevision: this.commitRevision, modRevision: this.commitRevision, version: 1, leaseId };
  }

  /** Merges the prior records that earlier steps did not touch with the records that they put. */
  private *readRangeStep(step: RangeStep): ReadCoroutine<{ records: KeyRecord[]; more: boolean }> {
    const { limit, reverse, keysOnly } = step;
    const isOld = (key: ByteString) => !this.putKeys.has(key) && !this.isDeleted(key);
    const { records, more } = yield* this.reader.readSpan(step, this.previousRevision, isOld);
    const own = [...this.putKeys].filter((key) => isInSpan(key, step));
    if (own.length === 0) return { records, more };
    for (const key of own) {
      for (const record of yield* this.reader.readKey(key, this.commitRevision)) {
        records.push(keysOnly ? { ...record, value: record.value.subarray(0, 0) } : record);
      }
    }
    records.sort((a, b) => (a.key < b.key === reverse ? 1 : -1));
    return { records: records.slice(0, limit), more: more || records.length > limit };
  }

  private isDeleted(key: ByteString): boolean {
    return this.deletedKeys.has(key) || this.deletedSpans.some((span) => isInSpan(key, span));
  }
}
