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

import { absent, noValue, type OptionalClass, type PrunedRegister } from '../clients/register-model.js';
import type { SearchBudget } from './search-budget.js';
import { VisitedConfigurations } from './visited-configurations.js';

export type SearchResult =
  | { readonly kind: 'linearizable' }
  /**
   * `until` is a hint: the time by which the operations that blocked the deepest search path had returned.
   */
  | { readonly kind: 'violation'; readonly until: number }
  | { readonly kind: 'undecided'; readonly reason: string };

/**
 * Searches for an order that explains every response, consuming `budget`. Optional operations are those with
 * an unknown outcome. The first pass lets each of them take effect repeatedly, which needs far fewer
 * configurations because uses are not counted. If that pass finds no order, none exists. The exact pass runs
 * only in the rare case that the order found repeats an operation.
 */
export function searchLinearization(register: PrunedRegister, budget: SearchBudget): SearchResult {
  const result = new Search(register, budget, 'repeatable').run();
  if (result.kind !== 'repeats') return result;
  const exact = new Search(register, budget, 'once').run();
  return exact.kind === 'repeats' ? { kind: 'linearizable' } : exact;
}

/** How often an optional operation may take effect. */
type OptionalMode = 'once' | 'repeatable';

/**
 * Calls and returns form one linked list in time order. At equal times calls come first, so the operations
 * are concurrent. Node 0 is the head, node i + 1 is the call of operation i, and node i + 1 + count is its
 * return. An operation is linearized by lifting it out of the list. The candidates are the calls before the
 * first return.
 */
class Search {
  private readonly register: PrunedRegister;
  private readonly budget: SearchBudget;
  private readonly optionals: OptionalMode;
  private readonly count: number;
  private readonly needs: Int32Array;
  private readonly writes: Int32Array;
  private readonly next: Int32Array;
  private readonly previous: Int32Array;
  /**
   * Per value, the number of listed operations that need it. `writers` counts listed and unused optional
   * writes.
   */
  private readonly needed: Int32Array;
  /** By value: 1 if optional operations need it. */
  private readonly neededByOptional: Uint8Array;
  private readonly writers: Int32Array;
  /**
   * The number of uses of each optional class, a group of interchangeable optional operations. `repeats`
   * counts uses beyond the available operations.
   */
  private readonly used: number[];
  private repeats = 0;
  /** Operations lifted, in order. */
  private readonly linearized: number[] = [];
  private value = absent;
  /** The highest index, in call order, of a lifted operation; -1 if none. */
  private highest = -1;
  private readonly frames: Frame[] = [];
  private readonly visited: VisitedConfigurations;
  /** The deepest point reached: the number of linearized operations, the value, and the next return time. */
  private furthest = -1;
  private furthestValue = absent;
  private furthestReturn = 0;

  constructor(register: PrunedRegister, budget: SearchBudget, optionals: OptionalMode) {
    const { definite, optional, unreadValue } = register;
    this.register = register;
    this.budget = budget;
    this.optionals = optionals;
    this.count = definite.length;
    this.needs = Int32Array.from(definite, ({ expectedValue }) => expectedValue);
    this.writes = Int32Array.from(definite, ({ writes }) => writes);
    this.needed = new Int32Array(unreadValue + 1);
    this.writers = new Int32Array(unreadValue + 1);
    for (const { expectedValue, writes } of definite) {
      if (expectedValue !== noValue) addToCount(this.needed, expectedValue, 1);
      if (writes !== noValue) addToCount(this.writers, writes, 1);
    }
    this.neededByOptional = new Uint8Array(unreadValue + 1);
    for (const { expectedValue, writes, calls } of optional) {
      addToCount(this.writers, writes, calls.length);
      if (expectedValue !== noValue) this.neededByOptional[expectedValue] = 1;
    }
    this.used = optional.map(() => 0);
    this.visited = new VisitedConfigurations(budget, Math.max(this.count, unreadValue) >= 0xffff);
    this.next = new Int32Array(2 * this.count + 1);
    this.previous = new Int32Array(2 * this.count + 1);
    this.linkByTime();
  }

  run(): SearchResult | { readonly kind: 'repeats' } {
    this.pushFrame(0, -1, false);
    for (;;) {
      const isNew = this.arrive();
      if (this.next[0] === 0) return { kind: this.repeats > 0 ? 'repeats' : 'linearizable' };
      if (!isNew) this.backtrack();
      while (!this.advance()) {
        if (this.frames.length === 1) return { kind: 'violation', until: this.stuckUntil() };
        this.backtrack();
      }
      const reason = this.budget.exhausted;
      if (reason !== undefined) return { kind: 'undecided', reason };
    }
  }

  private linkByTime(): void {
    const { definite } = this.register;
    const returns = Array.from(definite.keys()).sort((a, b) => this.returnNode(a) - this.returnNode(b) || a - b);
    let last = 0;
    let nextReturn = 0;
    const link = (node: number): void => {
      this.next[last] = node;
      this.previous[node] = last;
      last = node;
    };
    const linkReturnsBefore = (time: number): void => {
      for (; nextReturn < returns.length; nextReturn++) {
        const operation = returns[nextReturn] ?? 0;
        if (this.returnNode(operation) >= time) return;
        link(operation + 1 + this.count);
      }
    };
    for (const [i, { call }] of definite.entries()) {
      linkReturnsBefore(call);
      link(i + 1);
    }
    linkReturnsBefore(Infinity);
    this.next[last] = 0;
    this.previous[0] = last;
  }

  private returnNode(operation: number): number {
    return this.register.definite[operation]?.ret ?? Infinity;
  }

  /**
   * Completes the top frame's configuration by linearizing all available reads of the current value. Doing so
   * early is safe: it changes no value and only unblocks other operations. Returns whether the configuration
   * is new.
   */
  private arrive(): boolean {
    const frame = this.topFrame();
    const liftedBefore = this.linearized.length;
    this.linearizeWhere(this.value, noValue, -1);
    frame.isUnseen = frame.optionalClass >= 0 && this.linearized.length === liftedBefore;
    frame.highest = this.highest;
    frame.cursor = this.nodeAfter(0);
    const pending: number[] = [];
    let node = frame.cursor;
    for (; node !== 0 && node <= this.count; node = this.nodeAfter(node)) {
      if (node <= this.highest) pending.push(node);
    }
    if (this.linearized.length > this.furthest) {
      this.furthest = this.linearized.length;
      this.furthestValue = this.value;
      this.furthestReturn = this.returnNode(node - 1 - this.count);
    }
    const used = this.optionals === 'once' ? this.used : [];
    this.budget.step(used.length);
    return this.visited.add(this.value, this.highest, pending, used);
  }

  /** The search was blocked either by the next return, or by a later read of the current value. */
  private stuckUntil(): number {
    if (this.furthestValue === absent) return this.furthestReturn;
    const readers = this.register.definite.filter(({ expectedValue }) => expectedValue === this.furthestValue);
    return readers.reduce((latest, { ret }) => Math.max(latest, ret), this.furthestReturn);
  }

  /** Takes the top frame's next choice and pushes a new frame. Returns false if no choice is left. */
  private advance(): boolean {
    const frame = this.topFrame();
    let node = frame.cursor;
    for (; node !== 0 && node <= this.count; node = this.nodeAfter(node)) {
      const operation = node - 1;
      const needs = this.needs[operation] ?? 0;
      if (frame.isUnseen && needs === noValue) continue;
      if (!this.canChoose(needs, this.writes[operation] ?? 0, 1)) continue;
      frame.cursor = this.nodeAfter(node);
      this.choose(operation);
      return true;
    }
    frame.cursor = node;
    const first = node - 1 - this.count;
    const { optional } = this.register;
    while (frame.choice < optional.length) {
      this.budget.step();
      const i = frame.choice++;
      const { expectedValue, writes, calls } = optional[i] as OptionalClass;
      const isThere = (calls[this.used[i] ?? 0] ?? Infinity) <= this.returnNode(first);
      const mayRepeat = this.optionals === 'repeatable' && (calls[0] ?? Infinity) <= this.returnNode(first);
      if (!(isThere || mayRepeat) || !this.isUseful(writes)) continue;
      if ((frame.isUnseen && expectedValue === noValue) || !this.canChoose(expectedValue, writes, 0)) continue;
      this.chooseOptional(i, expectedValue, writes, !isThere);
      return true;
    }
    return false;
  }

  /** Whether a remaining operation, definite or optional, needs the value of an optional write. */
  private isUseful(writes: number): boolean {
    if (writes === this.value) return false;
    return this.needed[writes] !== 0 || this.neededByOptional[writes] !== 0;
  }

  /**
   * Whether an operation that requires `needs` and writes `writes` may be linearized next. `own` is 1 for an
   * operation in the linked list, because such an operation is itself counted in `needed`.
   */
  private canChoose(needs: number, writes: number, own: 0 | 1): boolean {
    if (needs !== noValue && needs !== this.value) return false;
    if (writes === noValue) return false;
    if (writes === this.value) return true;
    const others = (this.needed[this.value] ?? 0) - (needs === noValue ? 0 : own);
    return others === 0 || (this.writers[this.value] ?? 0) > 0;
  }

  private choose(operation: number): void {
    const linearizedCount = this.linearized.length;
    if (this.needs[operation] === noValue) this.linearizeUnreadWrites(operation);
    this.linearize(operation);
    this.value = this.writes[operation] ?? 0;
    this.pushFrame(linearizedCount, -1, false);
  }

  private chooseOptional(i: number, needs: number, writes: number, isRepeat: boolean): void {
    const linearizedCount = this.linearized.length;
    if (needs === noValue) this.linearizeUnreadWrites(-1);
    this.value = writes;
    this.pushFrame(linearizedCount, i, isRepeat);
    this.countOptional(i, 1);
  }

  private countOptional(i: number, by: 1 | -1): void {
    if (this.topFrame().isRepeat) this.repeats += by;
    addToCount(this.used, i, by);
    if (this.optionals === 'once') addToCount(this.writers, this.register.optional[i]?.writes ?? 0, -by);
  }

  /**
   * Linearizes never-read writes right before the next blind write. Any valid order can move them here,
   * because nothing reads between them and the write that follows.
   */
  private linearizeUnreadWrites(except: number): void {
    this.linearizeWhere(noValue, this.register.unreadValue, except);
  }

  /** Lifts every candidate with exactly these `needs` and `writes`, including those that this unblocks. */
  private linearizeWhere(needs: number, writes: number, except: number): void {
    let before = 0;
    for (;;) {
      const node = this.nodeAfter(before);
      if (node === 0 || node > this.count) return;
      const operation = node - 1;
      const isOne = this.needs[operation] === needs && this.writes[operation] === writes;
      // A lifted node's links are stale, so continue from its predecessor.
      if (isOne && operation !== except) this.linearize(operation);
      else before = node;
    }
  }

  private pushFrame(linearizedCount: number, optionalClass: number, isRepeat: boolean): void {
    const { value, highest } = this;
    this.frames.push({
      value,
      highest,
      linearizedCount,
      optionalClass,
      isRepeat,
      isUnseen: false,
      cursor: 0,
      choice: 0,
    });
  }

  /** Undoes the top frame. */
  private backtrack(): void {
    const { linearizedCount, optionalClass } = this.topFrame();
    while (this.linearized.length > linearizedCount) this.undoLinearize(this.linearized.pop() ?? 0);
    if (optionalClass >= 0) this.countOptional(optionalClass, -1);
    this.frames.pop();
    const { value, highest } = this.topFrame();
    this.value = value;
    this.highest = highest;
  }

  private topFrame(): Frame {
    return this.frames[this.frames.length - 1] as Frame;
  }

  private nodeAfter(node: number): number {
    this.budget.step();
    return this.next[node] ?? 0;
  }

  private linearize(operation: number): void {
    this.unlink(operation + 1);
    this.unlink(operation + 1 + this.count);
    this.linearized.push(operation);
    this.adjustCounts(operation, -1);
    if (operation > this.highest) this.highest = operation;
  }

  private undoLinearize(operation: number): void {
    this.adjustCounts(operation, 1);
    this.relink(operation + 1 + this.count);
    this.relink(operation + 1);
  }

  private adjustCounts(operation: number, by: number): void {
    const needs = this.needs[operation] ?? noValue;
    const writes = this.writes[operation] ?? noValue;
    if (needs !== noValue) addToCount(this.needed, needs, by);
    if (writes !== noValue) addToCount(this.writers, writes, by);
  }

  private unlink(node: number): void {
    const [before, after] = [this.previous[node] ?? 0, this.next[node] ?? 0];
    this.next[before] = after;
    this.previous[after] = before;
  }

  private relink(node: number): void {
    this.next[this.previous[node] ?? 0] = node;
    this.previous[this.next[node] ?? 0] = node;
  }
}

/** One configuration on the search path. `cursor` and `choice` record which choices have been tried. */
interface Frame {
  readonly value: number;
  highest: number;
  /** The trail's length before the choice that led here. */
  readonly linearizedCount: number;
  /** The optional class chosen to get here, or -1. */
  readonly optionalClass: number;
  /** The choice used the class more often than it has operations. */
  readonly isRepeat: boolean;
  /**
   * The choice was an optional write that is still unread, so the next operation must read it. This
   * restriction does not prevent memoizing the configuration: the choices that it excludes were already
   * available before that write, with fewer uses of optional operations.
   */
  isUnseen: boolean;
  /** The next list node to try. */
  cursor: number;
  /** The next optional class to try. */
  choice: number;
}

function addToCount(counts: Int32Array | number[], value: number, by: number): void {
  counts[value] = (counts[value] ?? 0) + by;
}
