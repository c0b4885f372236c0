// Reduces a non-linearizable history to a small counterexample.
//
// Each operation has a read side (get, cas) and a write side (put, delete, cas) that can be dropped
// separately. Dropping must never create a violation:
// - A read can always be dropped: an order that explains all responses also explains fewer.
// - A write w can be dropped only if no remaining read r of its value can have observed it. That holds if r
//   returned before w was called, or if a remaining definite write was called after w returned and returned
//   before r was called, and so separates them in every order.
//
// So if the subset is not linearizable, neither is the whole. The reduction is delta debugging: remove
// halves, then quarters and so on, and keep each subset that still fails. Source: A. Zeller, R. Hildebrandt,
// "Simplifying and Isolating Failure-Inducing Input" (2002).

import { countBelow, partitionPoint } from '../../../base/collections.js';
import { searchLinearization } from './linearization-search.js';
import { noValueId, pruneRegister, type Register, type RegisterOperation } from '../clients/register-model.js';
import type { SearchBudget } from './search-budget.js';

/** One operation of the counterexample. `expectedValue` or `writes` is `noValueId` if that side was dropped. */
export type CounterexampleOperation = RegisterOperation;

/** Side 2i is the read of operation i, and side 2i + 1 is its write. */
type ReadOrWriteIndex = number;

/**
 * Returns a non-linearizable subset of a non-linearizable register, sorted by call time and as small as
 * `budget` allows. `until` is the search's hint.
 */
export function findSmallestViolation(
  register: Register,
  until: number,
  budget: SearchBudget,
): readonly CounterexampleOperation[] {
  return new CounterexampleShrinker(register, budget).run(until);
}

class CounterexampleShrinker {
  private readonly operations: readonly RegisterOperation[];
  private readonly valueCount: number;
  private readonly budget: SearchBudget;
  private readonly writersByValue = new Map<number, WritesOfValue>();
  /** The smallest set of sides proven non-linearizable so far, ascending. */
  private keptReadsAndWrites: readonly ReadOrWriteIndex[];

  constructor({ operations, valueCount }: Register, budget: SearchBudget) {
    this.operations = operations;
    this.valueCount = valueCount;
    this.budget = budget;
    const sides: ReadOrWriteIndex[] = [];
    for (const [i, { expectedValue, writtenValue }] of operations.entries()) {
      if (expectedValue !== noValueId) sides.push(2 * i);
      if (writtenValue === noValueId) continue;
      sides.push(2 * i + 1);
      const writers = this.writersByValue.get(writtenValue) ?? new WritesOfValue();
      this.writersByValue.set(writtenValue, writers);
      writers.add(i, operations[i] as RegisterOperation);
    }
    this.keptReadsAndWrites = sides;
  }

  run(until: number): readonly CounterexampleOperation[] {
    this.tryTimeWindowsAround(until);
    let size = Math.ceil(this.keptReadsAndWrites.length / 2);
    while (size >= 1 && this.budget.exhaustionReason === undefined) {
      const lengthBefore = this.keptReadsAndWrites.length;
      for (let end = this.keptReadsAndWrites.length; end > 0; end -= size) {
        end = Math.min(end, this.keptReadsAndWrites.length);
        const start = Math.max(0, end - size);
        this.trySubset([...this.keptReadsAndWrites.slice(0, start), ...this.keptReadsAndWrites.slice(end)]);
      }
      // At size 1, repeat until no side can be removed.
      if (size > 1) size = Math.ceil(size / 2);
      else if (this.keptReadsAndWrites.length === lengthBefore) break;
    }
    return toCounterexample(this.operations, this.keptReadsAndWrites);
  }

  /**
   * Tries windows around the time at which the search got stuck. The contradiction is usually there, and
   * short histories are cheaper to search.
   */
  private tryTimeWindowsAround(until: number): void {
    const all = this.keptReadsAndWrites;
    const later = all.findIndex((side) => (this.operations[side >>> 1]?.callNs ?? 0) > until);
    const index = later < 0 ? all.length : later;
    for (let length = 16; length < all.length; length *= 4) {
      const around = all.slice(Math.max(0, index - length), index + length);
      if (this.trySubset(this.dropReadsWithoutWriter(around))) return;
    }
  }

  /**
   * Drops each read that has no preceding write in the subset. Keeping such a read would require keeping
   * every earlier write of its value.
   */
  private dropReadsWithoutWriter(part: readonly ReadOrWriteIndex[]): ReadOrWriteIndex[] {
    const covers = new DefiniteWrites(this.operations, part);
    return part.filter((side) => {
      if (side % 2 === 1) return true;
      return covers.latestCallBefore(this.operations[side >>> 1]?.callNs ?? 0) > -Infinity;
    });
  }

  /** Adopts the subset and its required writes if the result is smaller and still not linearizable. */
  private trySubset(part: readonly ReadOrWriteIndex[]): boolean {
    if (this.budget.exhaustionReason !== undefined) return false;
    const closed = this.withObservedWrites(part);
    if (closed.length >= this.keptReadsAndWrites.length) return false;
    const operations = toCounterexample(this.operations, closed);
    this.budget.refundAllConfigurations();
    const pruned = pruneRegister({ operations, valueCount: this.valueCount });
    if (searchLinearization(pruned, this.budget).kind !== 'violation') return false;
    this.keptReadsAndWrites = closed;
    return true;
  }

  /** Adds every write that one of the subset's reads may have observed. */
  private withObservedWrites(part: readonly ReadOrWriteIndex[]): ReadOrWriteIndex[] {
    const closed = new Set(part);
    const covers = new DefiniteWrites(this.operations, part);
    const lastReturns = new Map<number, number>();
    const keepWrite = (index: number): void => {
      closed.add(2 * index + 1);
    };
    for (const side of part) {
      const found = side % 2 === 0 ? this.operations[side >>> 1] : undefined;
      if (found === undefined) continue;
      const { expectedValue, callNs, returnNs } = found;
      this.writersByValue
        .get(expectedValue)
        ?.visitDefiniteOverlapping(covers.latestCallBefore(callNs), returnNs, keepWrite);
      lastReturns.set(expectedValue, Math.max(lastReturns.get(expectedValue) ?? 0, returnNs));
    }
    for (const [value, ret] of lastReturns) this.writersByValue.get(value)?.visitOptionalUntil(ret, keepWrite);
    return [...closed].sort((a, b) => a - b);
  }
}

/** All writes of one value, sorted by call time. */
class WritesOfValue {
  /** The indexes of optional writes, which may take effect at any time. */
  private readonly optionalIndexes: number[] = [];
  private readonly optionalWrites: RegisterOperation[] = [];
  /** The indexes of definite writes. */
  private readonly definiteIndexes: number[] = [];
  private readonly definiteWrites: RegisterOperation[] = [];
  /** The running maximum of the return times in `operations`. */
  private readonly runningMaxReturnTimesNs: number[] = [];

  add(index: number, operation: RegisterOperation): void {
    if (operation.isOptional) {
      this.optionalIndexes.push(index);
      this.optionalWrites.push(operation);
      return;
    }
    this.runningMaxReturnTimesNs.push(Math.max(this.runningMaxReturnTimesNs.at(-1) ?? -Infinity, operation.returnNs));
    this.definiteIndexes.push(index);
    this.definiteWrites.push(operation);
  }

  /** Visits the optional writes called at or before `end`. */
  visitOptionalUntil(end: number, visit: (index: number) => void): void {
    for (let i = countCalledUpTo(this.optionalWrites, end) - 1; i >= 0; i--) visit(this.optionalIndexes[i] ?? 0);
  }

  /** Visits the definite writes called at or before `end` that did not return before `start`. */
  visitDefiniteOverlapping(start: number, end: number, visit: (index: number) => void): void {
    let i = countCalledUpTo(this.definiteWrites, end) - 1;
    for (; i >= 0 && (this.runningMaxReturnTimesNs[i] ?? 0) >= start; i--) {
      if ((this.definiteWrites[i]?.returnNs ?? 0) >= start) visit(this.definiteIndexes[i] ?? 0);
    }
  }
}

/** Counts the operations called at or before `end`. The list is sorted by call time. */
function countCalledUpTo(operations: readonly RegisterOperation[], end: number): number {
  return partitionPoint(operations, ({ callNs }) => callNs <= end);
}

/** Indexes the subset's definite writes by return time. */
class DefiniteWrites {
  private readonly returnTimes: number[] = [];
  /** The running maximum of the call times, in the order of `returnTimes`. */
  private readonly callTimes: number[] = [];

  constructor(operations: readonly RegisterOperation[], part: readonly ReadOrWriteIndex[]) {
    const writes = part
      .filter((side) => side % 2 === 1)
      .map((side) => operations[side >>> 1] as RegisterOperation)
      .filter(({ isOptional }) => !isOptional)
      .sort((a, b) => a.returnNs - b.returnNs);
    let latest = -Infinity;
    for (const { callNs, returnNs } of writes) {
      latest = Math.max(latest, callNs);
      this.returnTimes.push(returnNs);
      this.callTimes.push(latest);
    }
  }

  /**
   * The latest call time of a write that returned before `time`. Writes that returned before that call are
   * overwritten.
   */
  latestCallBefore(time: number): number {
    return this.callTimes[countBelow(this.returnTimes, time) - 1] ?? -Infinity;
  }
}

function toCounterexample(
  operations: readonly RegisterOperation[],
  sides: readonly ReadOrWriteIndex[],
): CounterexampleOperation[] {
  const evidence: CounterexampleOperation[] = [];
  for (const [position, side] of sides.entries()) {
    const operation = operations[side >>> 1] as RegisterOperation;
    const isFound = side % 2 === 0;
    if (!isFound && sides[position - 1] === side - 1) {
      // The operation's read side already added an entry.
      evidence[evidence.length - 1] = operation;
    } else {
      evidence.push({ ...operation, ...(isFound ? { writtenValue: noValueId } : { expectedValue: noValueId }) });
    }
  }
  return evidence;
}
