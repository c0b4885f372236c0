// Searches for a linearization of a register's operations. This is Wing and Gong's algorithm with Lowe's
// memoization of configurations (the linearized operations and the current value), using arrays and no
// recursion. Four rules preserve completeness and make it nearly linear when most values are unique:
// - A read is linearized as soon as the register has the value it saw.
// - Writes that are never read are linearized right before a write that overwrites them.
// - A value is not overwritten while a remaining operation needs it and no remaining write can restore it.
// - An optional write is linearized only if the next operation reads its value. In an order with the fewest
//   optional writes, every value overwritten unread comes from a definite write.
//
// The search is bounded by steps and configurations, never by time alone. Source: J. M. Wing, C. Gong,
// "Testing and Verifying Concurrent Objects" (1993); G. Lowe, "Testing for Linearizability" (2017).

import { absentValueId, noValueId, type OptionalWriteGroup, type PrunedRegister } from '../clients/register-model.js';
import type { SearchBudget } from './search-budget.js';
import { VisitedConfigurations } from './visited-configurations.js';

export type SearchResult =
  | { readonly kind: 'linearizable' }
  /**
   * `untilNs` is a hint: the time by which the operations that blocked the deepest search path had returned.
   */
  | { readonly kind: 'violation'; readonly untilNs: number }
  | { readonly kind: 'undecided'; readonly reason: string };

/**
 * Searches for an order that explains every response, consuming `budget`. Optional operations are those with
 * an unknown outcome. The first pass lets each of them take effect repeatedly, which needs far fewer
 * configurations because uses are not counted. If that pass finds no order, none exists. The exact pass runs
 * only in the rare case that the order found repeats an operation.
 */
export function searchLinearization(register: PrunedRegister, budget: SearchBudget): SearchResult {
  const result = new LinearizationSearch(register, budget, 'repeatable').run();
  if (result.kind !== 'repeats') return result;
  const exact = new LinearizationSearch(register, budget, 'once').run();
  return exact.kind === 'repeats' ? { kind: 'linearizable' } : exact;
}

/** How often an optional operation may take effect. */
type OptionalWriteMode = 'once' | 'repeatable';

/**
 * Calls and returns form one linked list in time order. At equal times calls come first, so the operations
 * are concurrent. Node 0 is the head, node i + 1 is the call of operation i, and node i + 1 + count is its
 * return. An operation is linearized by lifting it out of the list. The candidates are the calls before the
 * first return.
 */
class LinearizationSearch {
  private readonly register: PrunedRegister;
  private readonly budget: SearchBudget;
  private readonly optionalWriteMode: OptionalWriteMode;
  private readonly operationCount: number;
  private readonly expectedValues: Int32Array;
  private readonly writtenValues: Int32Array;
  private readonly nextNode: Int32Array;
  private readonly previousNode: Int32Array;
  /**
   * Per value, the number of listed operations that need it. `writerCounts` counts listed and unused optional
   * writes.
   */
  private readonly readerCounts: Int32Array;
  /** By value: 1 if optional operations need it. */
  private readonly isNeededByOptionalWrite: Uint8Array;
  private readonly writerCounts: Int32Array;
  /**
   * The number of uses of each optional class, a group of interchangeable optional operations. `repeatedOptionalWriteCount`
   * counts uses beyond the available operations.
   */
  private readonly optionalUseCounts: number[];
  private repeatedOptionalWriteCount = 0;
  /** Operations lifted, in order. */
  private readonly linearizedIndexes: number[] = [];
  private currentValue = absentValueId;
  /** The highest index, in call order, of a lifted operation; -1 if none. */
  private highestLinearizedIndex = -1;
  private readonly frames: SearchFrame[] = [];
  private readonly visitedConfigurations: VisitedConfigurations;
  /** The deepest point reached: the number of linearized operations, the value, and the next return time. */
  private furthestDepth = -1;
  private valueAtFurthestDepth = absentValueId;
  private furthestReturnNs = 0;

  constructor(register: PrunedRegister, budget: SearchBudget, optionalWriteMode: OptionalWriteMode) {
    const { definiteOperations, optionalWriteGroups, neverReadValueId } = register;
    this.register = register;
    this.budget = budget;
    this.optionalWriteMode = optionalWriteMode;
    this.operationCount = definiteOperations.length;
    this.expectedValues = Int32Array.from(definiteOperations, ({ expectedValue }) => expectedValue);
    this.writtenValues = Int32Array.from(definiteOperations, ({ writtenValue }) => writtenValue);
    this.readerCounts = new Int32Array(neverReadValueId + 1);
    this.writerCounts = new Int32Array(neverReadValueId + 1);
    for (const { expectedValue, writtenValue } of definiteOperations) {
      if (expectedValue !== noValueId) addToCount(this.readerCounts, expectedValue, 1);
      if (writtenValue !== noValueId) addToCount(this.writerCounts, writtenValue, 1);
    }
    this.isNeededByOptionalWrite = new Uint8Array(neverReadValueId + 1);
    for (const { expectedValue, writtenValue, callTimes } of optionalWriteGroups) {
      addToCount(this.writerCounts, writtenValue, callTimes.length);
      if (expectedValue !== noValueId) this.isNeededByOptionalWrite[expectedValue] = 1;
    }
    this.optionalUseCounts = optionalWriteGroups.map(() => 0);
    this.visitedConfigurations = new VisitedConfigurations(
      budget,
      Math.max(this.operationCount, neverReadValueId) >= 0xffff,
    );
    this.nextNode = new Int32Array(2 * this.operationCount + 1);
    this.previousNode = new Int32Array(2 * this.operationCount + 1);
    this.linkByTime();
  }

  run(): SearchResult | { readonly kind: 'repeats' } {
    this.pushFrame(0, -1, false);
    for (;;) {
      const isNew = this.linearizeReadsAndMarkVisited();
      if (this.nextNode[0] === 0) return { kind: this.repeatedOptionalWriteCount > 0 ? 'repeats' : 'linearizable' };
      if (!isNew) this.backtrack();
      while (!this.tryNextChoice()) {
        if (this.frames.length === 1) return { kind: 'violation', untilNs: this.blockingReturnTimeNs() };
        this.backtrack();
      }
      const reason = this.budget.exhaustionReason;
      if (reason !== undefined) return { kind: 'undecided', reason };
    }
  }

  private linkByTime(): void {
    const { definiteOperations } = this.register;
    const returns = Array.from(definiteOperations.keys()).sort(
      (a, b) => this.returnTimeNs(a) - this.returnTimeNs(b) || a - b,
    );
    let last = 0;
    let nextReturn = 0;
    const link = (node: number): void => {
      this.nextNode[last] = node;
      this.previousNode[node] = last;
      last = node;
    };
    const linkReturnsBefore = (time: number): void => {
      for (; nextReturn < returns.length; nextReturn++) {
        const operation = returns[nextReturn] ?? 0;
        if (this.returnTimeNs(operation) >= time) return;
        link(operation + 1 + this.operationCount);
      }
    };
    for (const [i, { callNs }] of definiteOperations.entries()) {
      linkReturnsBefore(callNs);
      link(i + 1);
    }
    linkReturnsBefore(Infinity);
    this.nextNode[last] = 0;
    this.previousNode[0] = last;
  }

  private returnTimeNs(operation: number): number {
    return this.register.definiteOperations[operation]?.returnNs ?? Infinity;
  }

  /**
   * Completes the top frame's configuration by linearizing all available reads of the current value. Doing so
   * early is safe: it changes no value and only unblocks other operations. Returns whether the configuration
   * is new.
   */
  private linearizeReadsAndMarkVisited(): boolean {
    const frame = this.topFrame();
    const liftedBefore = this.linearizedIndexes.length;
    this.linearizeMatchingOperations(this.currentValue, noValueId, -1);
    frame.isWriteUnobserved = frame.optionalGroupIndex >= 0 && this.linearizedIndexes.length === liftedBefore;
    frame.highestLinearizedIndex = this.highestLinearizedIndex;
    frame.nextNodeToTry = this.nodeAfter(0);
    const pending: number[] = [];
    let node = frame.nextNodeToTry;
    for (; node !== 0 && node <= this.operationCount; node = this.nodeAfter(node)) {
      if (node <= this.highestLinearizedIndex) pending.push(node);
    }
    if (this.linearizedIndexes.length > this.furthestDepth) {
      this.furthestDepth = this.linearizedIndexes.length;
      this.valueAtFurthestDepth = this.currentValue;
      this.furthestReturnNs = this.returnTimeNs(node - 1 - this.operationCount);
    }
    const used = this.optionalWriteMode === 'once' ? this.optionalUseCounts : [];
    this.budget.chargeSteps(used.length);
    return this.visitedConfigurations.add(this.currentValue, this.highestLinearizedIndex, pending, used);
  }

  /** The search was blocked either by the next return, or by a later read of the current value. */
  private blockingReturnTimeNs(): number {
    if (this.valueAtFurthestDepth === absentValueId) return this.furthestReturnNs;
    const readers = this.register.definiteOperations.filter(
      ({ expectedValue }) => expectedValue === this.valueAtFurthestDepth,
    );
    return readers.reduce((latest, { returnNs }) => Math.max(latest, returnNs), this.furthestReturnNs);
  }

  /** Takes the top frame's next choice and pushes a new frame. Returns false if no choice is left. */
  private tryNextChoice(): boolean {
    const frame = this.topFrame();
    let node = frame.nextNodeToTry;
    for (; node !== 0 && node <= this.operationCount; node = this.nodeAfter(node)) {
      const operation = node - 1;
      const needs = this.expectedValues[operation] ?? 0;
      if (frame.isWriteUnobserved && needs === noValueId) continue;
      if (!this.canLinearizeNext(needs, this.writtenValues[operation] ?? 0, 1)) continue;
      frame.nextNodeToTry = this.nodeAfter(node);
      this.chooseNextOperation(operation);
      return true;
    }
    frame.nextNodeToTry = node;
    const first = node - 1 - this.operationCount;
    const { optionalWriteGroups } = this.register;
    while (frame.nextOptionalGroup < optionalWriteGroups.length) {
      this.budget.chargeSteps();
      const i = frame.nextOptionalGroup++;
      const { expectedValue, writtenValue, callTimes } = optionalWriteGroups[i] as OptionalWriteGroup;
      const isThere = (callTimes[this.optionalUseCounts[i] ?? 0] ?? Infinity) <= this.returnTimeNs(first);
      const mayRepeat =
        this.optionalWriteMode === 'repeatable' && (callTimes[0] ?? Infinity) <= this.returnTimeNs(first);
      if (!(isThere || mayRepeat) || !this.isValueNeeded(writtenValue)) continue;
      if (
        (frame.isWriteUnobserved && expectedValue === noValueId) ||
        !this.canLinearizeNext(expectedValue, writtenValue, 0)
      )
        continue;
      this.chooseOptionalWrite(i, expectedValue, writtenValue, !isThere);
      return true;
    }
    return false;
  }

  /** Whether a remaining operation, definite or optional, needs the value of an optional write. */
  private isValueNeeded(writes: number): boolean {
    if (writes === this.currentValue) return false;
    return this.readerCounts[writes] !== 0 || this.isNeededByOptionalWrite[writes] !== 0;
  }

  /**
   * Whether an operation that requires `needs` and writes `writes` may be linearized next. `own` is 1 for an
   * operation in the linked list, because such an operation is itself counted in `readerCounts`.
   */
  private canLinearizeNext(needs: number, writes: number, own: 0 | 1): boolean {
    if (needs !== noValueId && needs !== this.currentValue) return false;
    if (writes === noValueId) return false;
    if (writes === this.currentValue) return true;
    const others = (this.readerCounts[this.currentValue] ?? 0) - (needs === noValueId ? 0 : own);
    return others === 0 || (this.writerCounts[this.currentValue] ?? 0) > 0;
  }

  private chooseNextOperation(operation: number): void {
    const linearizedCount = this.linearizedIndexes.length;
    if (this.expectedValues[operation] === noValueId) this.linearizeUnreadWrites(operation);
    this.linearize(operation);
    this.currentValue = this.writtenValues[operation] ?? 0;
    this.pushFrame(linearizedCount, -1, false);
  }

  private chooseOptionalWrite(i: number, needs: number, writes: number, isRepeat: boolean): void {
    const linearizedCount = this.linearizedIndexes.length;
    if (needs === noValueId) this.linearizeUnreadWrites(-1);
    this.currentValue = writes;
    this.pushFrame(linearizedCount, i, isRepeat);
    this.adjustOptionalUseCount(i, 1);
  }

  private adjustOptionalUseCount(i: number, by: 1 | -1): void {
    if (this.topFrame().isRepeat) this.repeatedOptionalWriteCount += by;
    addToCount(this.optionalUseCounts, i, by);
    if (this.optionalWriteMode === 'once')
      addToCount(this.writerCounts, this.register.optionalWriteGroups[i]?.writtenValue ?? 0, -by);
  }

  /**
   * Linearizes never-read writes right before the next blind write. Any valid order can move them here,
   * because nothing reads between them and the write that follows.
   */
  private linearizeUnreadWrites(except: number): void {
    this.linearizeMatchingOperations(noValueId, this.register.neverReadValueId, except);
  }

  /** Lifts every candidate with exactly these `needs` and `writes`, including those that this unblocks. */
  private linearizeMatchingOperations(needs: number, writes: number, except: number): void {
    let before = 0;
    for (;;) {
      const node = this.nodeAfter(before);
      if (node === 0 || node > this.operationCount) return;
      const operation = node - 1;
      const isOne = this.expectedValues[operation] === needs && this.writtenValues[operation] === writes;
      // A lifted node's links are stale, so continue from its predecessor.
      if (isOne && operation !== except) this.linearize(operation);
      else before = node;
    }
  }

  private pushFrame(linearizedCount: number, optionalGroupIndex: number, isRepeat: boolean): void {
    const { currentValue, highestLinearizedIndex } = this;
    this.frames.push({
      value: currentValue,
      highestLinearizedIndex,
      linearizedCount,
      optionalGroupIndex,
      isRepeat,
      isWriteUnobserved: false,
      nextNodeToTry: 0,
      nextOptionalGroup: 0,
    });
  }

  /** Undoes the top frame. */
  private backtrack(): void {
    const { linearizedCount, optionalGroupIndex } = this.topFrame();
    while (this.linearizedIndexes.length > linearizedCount) this.undoLinearize(this.linearizedIndexes.pop() ?? 0);
    if (optionalGroupIndex >= 0) this.adjustOptionalUseCount(optionalGroupIndex, -1);
    this.frames.pop();
    const { value, highestLinearizedIndex } = this.topFrame();
    this.currentValue = value;
    this.highestLinearizedIndex = highestLinearizedIndex;
  }

  private topFrame(): SearchFrame {
    return this.frames[this.frames.length - 1] as SearchFrame;
  }

  private nodeAfter(node: number): number {
    this.budget.chargeSteps();
    return this.nextNode[node] ?? 0;
  }

  private linearize(operation: number): void {
    this.unlink(operation + 1);
    this.unlink(operation + 1 + this.operationCount);
    this.linearizedIndexes.push(operation);
    this.adjustReaderWriterCounts(operation, -1);
    if (operation > this.highestLinearizedIndex) this.highestLinearizedIndex = operation;
  }

  private undoLinearize(operation: number): void {
    this.adjustReaderWriterCounts(operation, 1);
    this.relink(operation + 1 + this.operationCount);
    this.relink(operation + 1);
  }

  private adjustReaderWriterCounts(operation: number, by: number): void {
    const needs = this.expectedValues[operation] ?? noValueId;
    const writes = this.writtenValues[operation] ?? noValueId;
    if (needs !== noValueId) addToCount(this.readerCounts, needs, by);
    if (writes !== noValueId) addToCount(this.writerCounts, writes, by);
  }

  private unlink(node: number): void {
    const [before, after] = [this.previousNode[node] ?? 0, this.nextNode[node] ?? 0];
    this.nextNode[before] = after;
    this.previousNode[after] = before;
  }

  private relink(node: number): void {
    this.nextNode[this.previousNode[node] ?? 0] = node;
    this.previousNode[this.nextNode[node] ?? 0] = node;
  }
}

/** One configuration on the search path. `nextNodeToTry` and `nextOptionalGroup` record which choices have been tried. */
interface SearchFrame {
  readonly value: number;
  highestLinearizedIndex: number;
  /** The trail's length before the choice that led here. */
  readonly linearizedCount: number;
  /** The optional class chosen to get here, or -1. */
  readonly optionalGroupIndex: number;
  /** The choice used the class more often than it has operations. */
  readonly isRepeat: boolean;
  /**
   * The choice was an optional write that is still unread, so the next operation must read it. This
   * restriction does not prevent memoizing the configuration: the choices that it excludes were already
   * available before that write, with fewer uses of optional operations.
   */
  isWriteUnobserved: boolean;
  /** The next list node to try. */
  nextNodeToTry: number;
  /** The next optional class to try. */
  nextOptionalGroup: number;
}

function addToCount(counts: Int32Array | number[], value: number, by: number): void {
  counts[value] = (counts[value] ?? 0) + by;
}
