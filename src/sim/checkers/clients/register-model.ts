// Models one key's history as operations on a register that starts absent. Each operation requires a value,
// writes one, or both; values are mapped to numbers.
//
// Operations with an unknown outcome are pruned before the search, which makes hundreds of them cheap:
// unobserved ones are dropped, observed ones become definite, and only ambiguous ones stay optional.
// No side effects.

import type { HistoryOperation } from '../../history/file.js';

/** Value number of an absent key. */
export const absent = 0;
/** Used instead of a value number when an operation reads nothing or writes nothing. */
export const noValue = -1;

export interface RegisterOperation {
  readonly source: HistoryOperation;
  /** The value it read, or `noValue`. */
  readonly expectedValue: number;
  /** The value it wrote, or `noValue`. */
  readonly writes: number;
  readonly call: number;
  /** Infinity for one that may take effect at any time. */
  readonly ret: number;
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
export interface OptionalClass {
  readonly expectedValue: number;
  readonly writes: number;
  /** Ascending. */
  readonly calls: readonly number[];
}

export interface PrunedRegister {
  /** The operations that certainly happened, sorted by call time. */
  readonly definite: readonly RegisterOperation[];
  readonly optional: readonly OptionalClass[];
  /** The highest value number. It stands for every value that is never read. */
  readonly unreadValue: number;
}

/**
 * Builds the register of one key, omitting failed operations and reads without a response. A cas whose
 * comparison failed counts as a read, and so does a delete that found nothing.
 */
export function buildRegister(operations: readonly HistoryOperation[]): Register {
  const numbers = new Map<string | null, number>([[null, absent]]);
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
    const ret = isOptional ? Infinity : (source.ret ?? Infinity);
    const base = { source, call, ret, isOptional };
    if (out.st === 'fail') {
      if (op === 'cas' && out.v !== undefined) {
        found.push({ ...base, expectedValue: numberOf(out.v), writes: noValue });
      }
    } else if (op === 'get') {
      if (!isOptional) found.push({ ...base, expectedValue: numberOf(out.v), writes: noValue });
    } else if (op === 'put' || op === 'delete') {
      const isRead = op === 'delete' && out.n === 0;
      const writes = isRead ? noValue : op === 'put' ? numberOf(v) : absent;
      found.push({ ...base, expectedValue: isRead ? absent : noValue, writes });
    } else if (op === 'cas') {
      // A cas that writes the expected value is a read, and is irrelevant if its outcome is unknown.
      const isRead = v === exp;
      if (isRead && isOptional) continue;
      found.push({ ...base, expectedValue: numberOf(exp), writes: isRead ? noValue : numberOf(v) });
    }
  }
  found.sort((a, b) => a.call - b.call || (a.ret < b.ret ? -1 : a.ret > b.ret ? 1 : 0));
  return { operations: found, valueCount: numbers.size };
}

/** Counts the readers and writers of each value. */
class ValueCounts {
  /** The number of definite reads of the value, and their earliest return time. */
  readonly seen: Int32Array;
  readonly seenBefore: Float64Array;
  /** The number of definite and optional operations that require the value. */
  readonly readerCounts: Int32Array;
  /** The initial state counts as a writer of `absent`. */
  readonly writers: Int32Array;

  constructor(operations: Iterable<RegisterOperation>, valueCount: number) {
    this.seen = new Int32Array(valueCount);
    this.seenBefore = new Float64Array(valueCount).fill(Infinity);
    this.readerCounts = new Int32Array(valueCount);
    this.writers = new Int32Array(valueCount);
    this.writers[absent] = 1;
    for (const { expectedValue, writes, ret, isOptional } of operations) {
      if (expectedValue !== noValue) {
        add(this.readerCounts, expectedValue);
        if (!isOptional) {
          add(this.seen, expectedValue);
          this.seenBefore[expectedValue] = Math.min(this.seenBefore[expectedValue] ?? Infinity, ret);
        }
      }
      if (writes !== noValue) add(this.writers, writes);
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
export function prune({ operations, valueCount }: Register): PrunedRegister {
  let definite = operations.filter(({ isOptional }) => !isOptional);
  let open = operations.filter(({ isOptional }) => isOptional);
  let counts = new ValueCounts(operations, valueCount);
  for (;;) {
    const decided = open.filter(({ writes }) => isDecided(counts, writes));
    const kept = open.filter(({ writes }) => counts.readerCounts[writes] !== 0 && !isDecided(counts, writes));
    if (kept.length === open.length) break;
    const happened = decided.map((operation) => ({
      ...operation,
      isOptional: false,
      ret: Math.max(operation.call, counts.seenBefore[operation.writes] ?? Infinity),
    }));
    definite = [...definite, ...happened];
    open = kept;
    counts = new ValueCounts([...definite, ...open], valueCount);
  }
  const visible = definite.map((operation) =>
    operation.writes !== noValue && counts.readerCounts[operation.writes] === 0
      ? { ...operation, writes: valueCount }
      : operation,
  );
  visible.sort((a, b) => a.call - b.call || a.ret - b.ret);
  return { definite: visible, optional: groupOptionalWrites(open), unreadValue: valueCount };
}

function isDecided(counts: ValueCounts, value: number): boolean {
  return counts.seen[value] !== 0 && counts.writers[value] === 1;
}

function groupOptionalWrites(open: readonly RegisterOperation[]): OptionalClass[] {
  const classes = new Map<string, { expectedValue: number; writes: number; calls: number[] }>();
  for (const { expectedValue, writes, call } of open) {
    const name = `${expectedValue} ${writes}`;
    const known = classes.get(name);
    if (known === undefined) classes.set(name, { expectedValue, writes, calls: [call] });
    else known.calls.push(call);
  }
  for (const { calls } of classes.values()) calls.sort((a, b) => a - b);
  return [...classes.values()];
}

function add(counts: Int32Array, value: number): void {
  counts[value] = (counts[value] ?? 0) + 1;
}
