// A dependency graph of transactions, in which a cycle proves that no serial order exists. Edges come from
// reads, writes and real time (a transaction precedes those called after it returned). Time and space grow
// with the number of dependencies. Source: Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from
// Experimental Observations".

import { assertDefined } from '../../../base/assert.js';
import type { HistoryOperation } from '../../history/file.js';

/**
 * `ww`: the second transaction wrote after the first. `wr`: it read the first one's write. `rw`: the first
 * one's read missed its write.
 */
export type DependencyKind = 'ww' | 'wr' | 'rw' | 'realTime';

export interface Dependency {
  readonly kind: DependencyKind;
  readonly from: HistoryOperation;
  readonly to: HistoryOperation;
  /** A phrase that links the two transactions, such as `read the list "x" before "b" was appended by`. */
  readonly explanation: string;
}

/** Cycles are sought with the fewest edge kinds first, which gives the most specific anomaly. */
const cycleSearchOrder: readonly (readonly DependencyKind[])[] = [
  ['ww'],
  ['ww', 'wr'],
  ['ww', 'wr', 'rw'],
  ['ww', 'wr', 'rw', 'realTime'],
];

/** The maximum number of start nodes tried when looking for the shortest cycle. */
const cycleSearchStartNodesMax = 100;

export class DependencyGraph {
  private readonly nodeIndexByOperation = new Map<HistoryOperation, number>();
  private readonly operations: HistoryOperation[] = [];
  private readonly dependenciesByNode: Dependency[][] = [];

  /** Returns the transaction's node number, adding it if it is new. */
  private add(operation: HistoryOperation): number {
    const known = this.nodeIndexByOperation.get(operation);
    if (known !== undefined) return known;
    this.nodeIndexByOperation.set(operation, this.operations.length);
    this.dependenciesByNode.push([]);
    return this.operations.push(operation) - 1;
  }

  /** A transaction does not depend on itself. */
  addDependency(kind: DependencyKind, from: HistoryOperation, to: HistoryOperation, explanation: string): void {
    if (from === to) return;
    const number = this.add(from);
    this.add(to);
    this.dependenciesByNode[number]?.push({ kind, from, to, explanation });
  }

  /** Returns a short cycle as consecutive edges, or `undefined` if the graph is acyclic. */
  findCycle(): Dependency[] | undefined {
    for (const kinds of cycleSearchOrder) {
      const cycle = this.shortestCycle(kinds);
      if (cycle !== undefined) return cycle;
    }
    return undefined;
  }

  /** Uses only edges of the given kinds. */
  private shortestCycle(kinds: readonly DependencyKind[]): Dependency[] | undefined {
    const successors = this.dependenciesByNode.map((ofOne) =>
      ofOne.filter(({ kind }) => kinds.includes(kind)).map(({ to }) => this.add(to)),
    );
    if (kinds.includes('realTime')) this.addRealTimeOrderNodes(successors);
    const isLeft = successors.map(() => true);
    removeSourceNodes(successors, isLeft);
    removeSourceNodes(reverseGraph(successors), isLeft);
    let shortest: number[] | undefined;
    let tried = 0;
    for (const start of this.operations.keys()) {
      if (isLeft[start] !== true) continue;
      const cycle = findCycleThrough(start, successors, isLeft, this.operations.length);
      if (cycle !== undefined && cycle.length < (shortest?.length ?? Infinity)) shortest = cycle;
      if (shortest?.length === 2 || ++tried === cycleSearchStartNodesMax) break;
    }
    return shortest?.map((from, i, cycle) => this.findDependency(from, cycle[(i + 1) % cycle.length] ?? from, kinds));
  }

  private findDependency(from: number, to: number, kinds: readonly DependencyKind[]): Dependency {
    const [first, second] = [this.operationAt(from), this.operationAt(to)];
    const known = this.dependenciesByNode[from]?.find((one) => one.to === second && kinds.includes(one.kind));
    return known ?? { kind: 'realTime', from: first, to: second, explanation: 'returned before the call of' };
  }

  private operationAt(number: number): HistoryOperation {
    return assertDefined(this.operations[number], 'a transaction of the graph');
  }

  /**
   * Adds the return times as a chain of extra nodes, so that real-time order does not need an edge for every
   * pair of transactions.
   */
  private addRealTimeOrderNodes(successors: number[][]): void {
    const returned = [...this.operations.entries()]
      // A transaction with an unknown outcome may take effect after it returned.
      .flatMap(([number, { ret, out }]) => (ret === null || out.st !== 'ok' ? [] : [{ number, ret }]))
      .sort((a, b) => a.ret - b.ret);
    const first = successors.length;
    for (const [i, { number }] of returned.entries()) {
      successors[number]?.push(first + i);
      successors.push(i + 1 < returned.length ? [first + i + 1] : []);
    }
    const byCall = [...this.operations.entries()].sort(([, a], [, b]) => a.call - b.call);
    let before = 0;
    for (const [number, { call }] of byCall) {
      while ((returned[before]?.ret ?? Infinity) < call) before++;
      if (before > 0) successors[first + before - 1]?.push(number);
    }
  }
}

/** Repeatedly removes nodes without incoming edges, which cannot be in a cycle. */
function removeSourceNodes(successors: readonly (readonly number[])[], isLeft: boolean[]): void {
  const incoming = new Int32Array(successors.length);
  const left = [...successors.keys()].filter((one) => isLeft[one]);
  for (const from of left) for (const to of successors[from] ?? []) incoming[to] = (incoming[to] ?? 0) + 1;
  const free = left.filter((one) => incoming[one] === 0);
  for (const from of free) {
    isLeft[from] = false;
    for (const to of successors[from] ?? []) {
      incoming[to] = (incoming[to] ?? 0) - 1;
      if (incoming[to] === 0 && isLeft[to] === true) free.push(to);
    }
  }
}

function reverseGraph(successors: readonly (readonly number[])[]): number[][] {
  const predecessors = successors.map((): number[] => []);
  for (const [from, ofOne] of successors.entries()) for (const to of ofOne) predecessors[to]?.push(from);
  return predecessors;
}

/** The transactions of a shortest cycle through `start`. Nodes from `count` on are return times. */
function findCycleThrough(
  start: number,
  successors: readonly (readonly number[])[],
  isLeft: readonly boolean[],
  count: number,
): number[] | undefined {
  const predecessors = new Map<number, number>();
  for (let reached = [start]; reached.length > 0;) {
    const next: number[] = [];
    for (const from of reached) {
      for (const to of successors[from] ?? []) {
        if (to === start) return pathTo(from, start, predecessors).filter((one) => one < count);
        if (isLeft[to] !== true || predecessors.has(to)) continue;
        predecessors.set(to, from);
        // Time nodes do not add to a cycle's length.
        (to < count ? next : reached).push(to);
      }
    }
    reached = next;
  }
  return undefined;
}

function pathTo(end: number, start: number, predecessors: ReadonlyMap<number, number>): number[] {
  const path = [end];
  for (let at = end; at !== start;) {
    at = predecessors.get(at) ?? start;
    path.unshift(at);
  }
  return path;
}
