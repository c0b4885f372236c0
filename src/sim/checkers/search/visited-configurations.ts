// Memoizes the configurations that the linearizability search has visited, so that it need not try every
// order. Forgetting one costs time but never changes the result, so expensive comparisons are bounded and
// charged to the budget.

import type { SearchBudget } from './search-budget.js';

/**
 * The most vectors of use counts that are kept for one configuration. Keeping more is rarely worth the cost
 * of comparing them.
 */
const useCountVectorsMax = 1_000;

/** Comparing this many counts takes about as long as one search step. */
const comparisonsPerSearchStep = 4;

/**
 * The most numbers that are spread into one call. Spread arguments live on the stack, so their number is
 * limited.
 */
const spreadArgumentsMax = 10_000;

/**
 * An exact set of configurations. Each is the value, the last linearized operation, and the earlier calls
 * that are still pending. Pending operations are all concurrent, so a configuration takes a few bytes however
 * long the history is. A visit that used fewer optional operations dominates one that used more.
 */
export class VisitedConfigurations {
  private readonly budget: SearchBudget;
  private readonly needs32BitIndexes: boolean;
  private readonly useCountsByKey = new Map<string, UseCountVectors>();
  private readonly visitedKeys = new Set<string>();

  constructor(budget: SearchBudget, isWide: boolean) {
    this.budget = budget;
    this.needs32BitIndexes = isWide;
  }

  /** Returns false if an earlier visit already covers everything reachable from this configuration. */
  add(value: number, highest: number, pending: readonly number[], used: readonly number[]): boolean {
    const numbers = [value, highest + 1, ...pending];
    const name = numbers.length > spreadArgumentsMax ? numbers.join() : this.encodeKey(numbers);
    if (used.length === 0) {
      if (this.visitedKeys.has(name)) return false;
      this.visitedKeys.add(name);
      this.budget.chargeConfiguration(2 * name.length);
      return true;
    }
    let known = this.useCountsByKey.get(name);
    if (known === undefined) {
      known = new UseCountVectors(used.length, 2 * name.length, this.budget);
      this.useCountsByKey.set(name, known);
    }
    return known.add(used);
  }

  private encodeKey(numbers: readonly number[]): string {
    return String.fromCharCode(...(this.needs32BitIndexes ? numbers.flatMap(splitUint32) : numbers));
  }
}

/**
 * The non-dominated vectors of use counts of optional write groups with which one configuration was reached. Their
 * number is bounded, because each new vector is compared with all of them. A vector that does not fit is not
 * stored, so it may be explored again but is never wrongly skipped.
 */
class UseCountVectors {
  /** The vectors, concatenated; each has one count per group. */
  private readonly counts: number[] = [];
  private readonly groupCount: number;
  private readonly vectorBytes: number;
  private readonly budget: SearchBudget;

  /** `nameBytes` is the size of the configuration's key. */
  constructor(groupCount: number, nameBytes: number, budget: SearchBudget) {
    this.groupCount = groupCount;
    this.vectorBytes = nameBytes + 8 * groupCount;
    this.budget = budget;
  }

  /** Returns false if an earlier visit used no more of any group. */
  add(used: readonly number[]): boolean {
    const { counts, groupCount, budget } = this;
    let start = 0;
    while (start < counts.length) {
      const order = this.compare(start, used);
      if (order === 'no more') return false;
      if (order === 'more') this.removeVectorAt(start);
      else start += groupCount;
    }
    if (counts.length >= groupCount * useCountVectorsMax) return true;
    budget.chargeConfiguration(this.vectorBytes);
    for (const count of used) counts.push(count);
    return true;
  }

  /**
   * Compares the stored vector at `start` with `used`. Returns `no more` if no stored count is higher, `more`
   * if some are higher and none is lower, and `neither` if some are higher and some are lower.
   */
  private compare(start: number, used: readonly number[]): 'no more' | 'more' | 'neither' {
    let hasMore = false;
    let hasFewer = false;
    let i = 0;
    for (; i < this.groupCount && !(hasMore && hasFewer); i++) {
      const difference = (this.counts[start + i] ?? 0) - (used[i] ?? 0);
      hasMore ||= difference > 0;
      hasFewer ||= difference < 0;
    }
    this.budget.chargeSteps(Math.ceil(i / comparisonsPerSearchStep));
    if (!hasMore) return 'no more';
    return hasFewer ? 'neither' : 'more';
  }

  /** Removes the vector at `start` by moving the last one there. */
  private removeVectorAt(start: number): void {
    const { counts, groupCount } = this;
    const last = counts.length - groupCount;
    counts.copyWithin(start, last);
    counts.length = last;
    this.budget.refundConfiguration(this.vectorBytes);
  }
}

function splitUint32(value: number): [number, number] {
  return [value >>> 16, value & 0xffff];
}
