// Checks strict serializability of transactions that append to lists and read them. Elements are unique, so a
// list reveals the order of its appends, and that gives the dependencies between transactions
// (dependencies.ts). The checker treats the store as a black box and does not enumerate orders, so it handles
// long histories. Each read costs time proportional to the list's length.

import type { HistoryOperation } from '../../history/file.js';
import type { Findings } from '../findings.js';
import { type Dependency, DependencyGraph } from './dependencies.js';
import { recordWriter, quote } from './evidence.js';

interface ListRead {
  readonly operation: HistoryOperation;
  readonly elements: readonly string[];
}

interface ListEvidence {
  readonly key: string;
  /** The writer of each element. */
  readonly writerByElement: Map<string, HistoryOperation>;
  readonly reads: ListRead[];
}

/** Checks the steps `append` and `list`. */
export function checkListAppend(operations: readonly HistoryOperation[], findings: Findings): void {
  const graph = new DependencyGraph();
  for (const evidence of collectEvidence(operations, findings)) {
    const order = findLongestList(evidence, findings);
    if (order !== undefined) addDependencies(graph, evidence, order, findings);
  }
  const cycle = graph.findCycle();
  if (cycle !== undefined) reportCycle(cycle, findings);
}

function collectEvidence(operations: readonly HistoryOperation[], findings: Findings): ListEvidence[] {
  const lists = new Map<string, ListEvidence>();
  for (const operation of operations) {
    const own = new Map<string, string[]>();
    for (const step of operation.steps ?? []) {
      if (step.op !== 'append' && step.op !== 'list') continue;
      const { k: key } = step;
      const list: ListEvidence = lists.get(key) ?? { key, writerByElement: new Map(), reads: [] };
      lists.set(key, list);
      if (step.op === 'append') {
        recordWriter(list.writerByElement, key, step.v, operation);
        own.set(key, [...(own.get(key) ?? []), step.v]);
      } else if (step.v !== undefined && operation.out.st === 'ok') {
        const appended = own.get(key) ?? [];
        const end = step.v.slice(step.v.length - appended.length);
        if (appended.some((element, i) => element !== end[i])) {
          findings.add(
            'readValue',
            `the list ${quote(key)} does not end with the element that this transaction appended`,
            operation,
          );
        }
        list.reads.push({ operation, elements: step.v });
      }
    }
  }
  return [...lists.values()];
}

/**
 * Returns the longest list read, of which every other read must be a prefix; `undefined` if a read is
 * invalid.
 */
function findLongestList(
  { key, writerByElement, reads }: ListEvidence,
  findings: Findings,
): readonly string[] | undefined {
  const before = findings.list.length;
  const byLength = [...reads].sort((a, b) => b.elements.length - a.elements.length);
  const [longest] = byLength;
  if (longest === undefined) return [];
  for (const read of byLength) {
    const { operation, elements } = read;
    const differs = elements.findIndex((element, i) => element !== longest.elements[i]);
    const isPrefix = differs < 0 && read !== longest;
    if (isPrefix || !checkElements(read, key, writerByElement, findings) || differs < 0) continue;
    const [here, there] = [elements[differs], longest.elements[differs]].map(quote);
    const reason = `in the list ${quote(key)} this transaction read ${here}, where another read ${there}:`;
    findings.add('strictSerializability', reason, operation, longest.operation);
  }
  return findings.list.length === before ? longest.elements : undefined;
}

/** Checks that each element occurs once and has a writer that did not fail. */
function checkElements(
  { operation, elements }: ListRead,
  key: string,
  appends: ReadonlyMap<string, HistoryOperation>,
  findings: Findings,
): boolean {
  const before = findings.list.length;
  const seen = new Set<string>();
  for (const element of elements) {
    const writer = appends.get(element);
    const what = `${quote(element)} in the list ${quote(key)}`;
    if (writer === undefined) findings.add('readValue', `no transaction appended ${what}`, operation);
    else if (writer.out.st === 'fail') {
      findings.add(
        'falseFailure',
        `this transaction read ${what}, written by a failed transaction:`,
        operation,
        writer,
      );
    }
    if (seen.has(element)) findings.add('appliedTwice', `this transaction read ${what} twice`, operation);
    seen.add(element);
  }
  return findings.list.length === before;
}

function addDependencies(
  graph: DependencyGraph,
  evidence: ListEvidence,
  order: readonly string[],
  findings: Findings,
): void {
  const { key, writerByElement, reads } = evidence;
  const writers = order.flatMap((element) => writerByElement.get(element) ?? []);
  const name = quote(key);
  for (const [i, writer] of writers.entries()) {
    const next = writers[i + 1];
    if (next !== undefined) graph.addDependency('ww', writer, next, `appended to ${name} before`);
  }
  for (const { operation, elements } of reads) {
    const [writer, next] = [writers[elements.length - 1], writers[elements.length]];
    if (writer !== undefined)
      graph.addDependency('wr', writer, operation, `appended an element to ${name} that was read by`);
    if (next !== undefined) graph.addDependency('rw', operation, next, describeMissedAppend(key));
  }
  const last = reads.filter(({ elements }) => elements.length === order.length);
  addUnreadAppends(graph, evidence, new Set(order), last, findings);
}

/** An acknowledged element that was never read is either lost or was appended after every read. */
function addUnreadAppends(
  graph: DependencyGraph,
  { key, writerByElement }: ListEvidence,
  read: ReadonlySet<string>,
  last: readonly ListRead[],
  findings: Findings,
): void {
  const calledLast = last.reduce((latest, { operation }) => Math.max(latest, operation.call), 0);
  const reader = last.find(({ operation }) => operation.call === calledLast)?.operation;
  for (const [element, writer] of writerByElement) {
    if (writer.out.st !== 'ok' || read.has(element)) continue;
    if (reader !== undefined && calledLast > (writer.ret ?? Infinity)) {
      const reason = `${quote(element)} is not in the list ${quote(key)} that was read later:`;
      findings.add('acknowledgedWriteLost', reason, writer, reader);
    } else {
      for (const { operation } of last) graph.addDependency('rw', operation, writer, describeMissedAppend(key));
    }
  }
}

function describeMissedAppend(key: string): string {
  return `read ${quote(key)} without the element appended by`;
}

function reportCycle(cycle: readonly Dependency[], findings: Findings): void {
  const kinds = cycle.map(({ kind }) => kind);
  const edges = cycle.map(({ explanation }, i) => `T${i + 1} ${explanation} T${i + 1 < cycle.length ? i + 2 : 1}`);
  const others = cycle.slice(1).map((_, i) => `T${i + 2}`);
  const reason = `this transaction (T1) is part of a dependency cycle, ${anomalyName(kinds)}: ${edges.join(', ')}; ${others.join(', ')}:`;
  findings.add('strictSerializability', reason, ...cycle.map(({ from }) => from));
}

/** Adya's name for the anomaly, with the suffix `-realTime` if the cycle needs a real-time edge. */
function anomalyName(kinds: readonly Dependency['kind'][]): string {
  const missed = kinds.filter((kind) => kind === 'rw').length;
  const ofReads = missed === 1 ? 'G-single' : 'G2';
  const name = missed > 0 ? ofReads : kinds.includes('wr') ? 'G1c' : 'G0';
  return kinds.includes('realTime') ? `${name}-realTime` : name;
}
