// Models one key's history as operations on a register that starts absent. Each operation requires a value,
// writes one, or both; values are mapped to numbers.
//
// Operations with an unknown outcome are pruned before the search, which makes hundreds of them cheap:
// unobserved ones are dropped, observed ones become definite, and only ambiguous ones stay optional.
// No side effects.

import type { HistoryOperation } from '../../history/file.js';

/** Value number of an absent key. */
export const absentValueId = 0;
/** Used instead of a value number when an operation reads nothing or writes nothing. */
export const noValueId = -1;

export interface RegisterOperation {
  readonly source: HistoryOperation;
  /** The value it read, or `noValueId`. */
  readonly expectedValue: number;
  /** The value it wrote, or `noValueId`. */
  readonly writtenValue: number;
  readonly callNs: number;
  /** Infinity for one that may take effect at any time. */
  readonly returnNs: number;
  /** The outcome is unknown, so it may never have happened. */
  readonly isOptional: boolean;
}

export interface Register {
  /** Sorted by call time. */
  readonly operations: readonly RegisterOperation[];
  /** All value numbers are below this. */
  readonly valueCount: number;
}

/** Interchangeable optional operations: only the number that took effect matters. */
export interface OptionalWriteGroup {
  readonly expectedValue: number;
  readonly writtenValue: number;
  /** Ascending. */
  readonly callTimes: readonly number[];
}

export interface PrunedRegister {
  /** The operations that certainly happened, sorted by call time. */
  readonly definiteOperations: readonly RegisterOperation[];
  readonly optionalWriteGroups: readonly OptionalWriteGroup[];
  /** The highest value number. It stands for every value that is never read. */
  readonly neverReadValueId: number;
}

/**
 * Builds the register of one key, omitting failed operations and reads without a response. A cas whose
 * comparison failed counts as a read, and so does a delete that found nothing.
 */
export function buildRegister(operations: readonly HistoryOperation[]): Register {
  const numbers = new Map<string | null, number>([[null, absentValueId]]);
  const numberOf = (value: string | null | undefined): number => {
    const known = numbers.get(value ?? null);
    if (known !== undefined) return known;
    numbers.set(value ?? null, numbers.size);
    return numbers.size - 1;
  };
  const found: RegisterOperation[] = [];
  for (const source of operations) {
    const { op, v, exp, call, out } = source;
    const isOptional = out.st === 'unknown';
    const returnNs = isOptional ? Infinity : (source.ret ?? Infinity);
    const base = { source, callNs: call, returnNs, isOptional };
    if (out.st === 'fail') {
      if (op === 'cas' && out.v !== undefined) {
        found.push({ ...base, expectedValue: numberOf(out.v), writtenValue: noValueId });
      }
    } else if (op === 'get') {
      if (!isOptional) found.push({ ...base, expectedValue: numberOf(out.v), writtenValue: noValueId });
    } else if (op === 'put' || op === 'delete') {
      const isRead = op === 'delete' && out.n === 0;
      const writtenValue = isRead ? noValueId : op === 'put' ? numberOf(v) : absentValueId;
      found.push({ ...base, expectedValue: isRead ? absentValueId : noValueId, writtenValue });
    } else if (op === 'cas') {
      // A cas that writes the expected value is a read, and is irrelevant if its outcome is unknown.
      const isRead = v === exp;
      if (isRead && isOptional) continue;
      found.push({ ...base, expectedValue: numberOf(exp), writtenValue: isRead ? noValueId : numberOf(v) });
    }
  }
  found.sort((a, b) => a.callNs - b.callNs || (a.returnNs < b.returnNs ? -1 : a.returnNs > b.returnNs ? 1 : 0));
  return { operations: found, valueCount: numbers.size };
}

/** Counts the readers and writers of each value. */
class ValueCounts {
  /** The number of definite reads of the value, and their earliest return time. */
  readonly definiteReadCounts: Int32Array;
  readonly earliestReadReturnsNs: Float64Array;
  /** The number of definite and optional operations that require the value. */
  readonly readerCounts: Int32Array;
  /** The initial state counts as a writer of `absentValueId`. */
  readonly writerCounts: Int32Array;

  constructor(operations: Iterable<RegisterOperation>, valueCount: number) {
    this.definiteReadCounts = new Int32Array(valueCount);
    this.earliestReadReturnsNs = new Float64Array(valueCount).fill(Infinity);
    this.readerCounts = new Int32Array(valueCount);
    this.writerCounts = new Int32Array(valueCount);
    this.writerCounts[absentValueId] = 1;
    for (const { expectedValue, writtenValue, returnNs, isOptional } of operations) {
      if (expectedValue !== noValueId) {
        incrementCount(this.readerCounts, expectedValue);
        if (!isOptional) {
          incrementCount(this.definiteReadCounts, expectedValue);
          this.earliestReadReturnsNs[expectedValue] = Math.min(
            this.earliestReadReturnsNs[expectedValue] ?? Infinity,
            returnNs,
          );
        }
      }
      if (writtenValue !== noValueId) incrementCount(this.writerCounts, writtenValue);
    }
  }
}

/**
 * Resolves optional operations without a search, repeating until nothing changes:
 * - A write whose value no operation requires is dropped. In a valid order nothing reads between it and the
 *   next write, so the order stays valid without it.
 * - If a value was read and only one operation writes it, that write took effect before the read returned.
 *
 * Definite writes that are never read stay, and share one value number.
 */
export function pruneRegister({ operations, valueCount }: Register): PrunedRegister {
  let definite = operations.filter(({ isOptional }) => !isOptional);
  let open = operations.filter(({ isOptional }) => isOptional);
  let counts = new ValueCounts(operations, valueCount);
  for (;;) {
    const decided = open.filter(({ writtenValue }) => isReadWithSingleWriter(counts, writtenValue));
    const kept = open.filter(
      ({ writtenValue }) => counts.readerCounts[writtenValue] !== 0 && !isReadWithSingleWriter(counts, writtenValue),
    );
    if (kept.length === open.length) break;
    const happened = decided.map((operation) => ({
      ...operation,
      isOptional: false,
      returnNs: Math.max(operation.callNs, counts.earliestReadReturnsNs[operation.writtenValue] ?? Infinity),
    }));
    definite = [...definite, ...happened];
    open = kept;
    counts = new ValueCounts([...definite, ...open], valueCount);
  }
  const visible = definite.map((operation) =>
    operation.writtenValue !== noValueId && counts.readerCounts[operation.writtenValue] === 0
      ? { ...operation, writtenValue: valueCount }
      : operation,
  );
  visible.sort((a, b) => a.callNs - b.callNs || a.returnNs - b.returnNs);
  return { definiteOperations: visible, optionalWriteGroups: groupOptionalWrites(open), neverReadValueId: valueCount };
}

function isReadWithSingleWriter(counts: ValueCounts, value: number): boolean {
  return counts.definiteReadCounts[value] !== 0 && counts.writerCounts[value] === 1;
}

function groupOptionalWrites(open: readonly RegisterOperation[]): OptionalWriteGroup[] {
  const classes = new Map<string, { expectedValue: number; writtenValue: number; callTimes: number[] }>();
  for (const { expectedValue, writtenValue, callNs } of open) {
    const name = `${expectedValue} ${writtenValue}`;
    const known = classes.get(name);
    if (known === undefined) classes.set(name, { expectedValue, writtenValue, callTimes: [callNs] });
    else known.callTimes.push(callNs);
  }
  for (const { callTimes } of classes.values()) callTimes.sort((a, b) => a - b);
  return [...classes.values()];
}

function incrementCount(counts: Int32Array, value: number): void {
  counts[value] = (counts[value] ?? 0) + 1;
}
