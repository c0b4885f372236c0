// Explains a proven linearizability violation in a sentence that a person can verify. Common patterns have
// specific explanations; other counterexamples are small enough to check by hand.

import { quote } from '../../history/file.js';
import { absentValueId, noValueId, type RegisterOperation } from '../clients/register-model.js';
import type { CounterexampleOperation } from './smallest-violation.js';

/** `evidence` is a non-linearizable subset of the register's operations, sorted by call time. */
export function explainViolation(
  evidence: readonly CounterexampleOperation[],
  operations: readonly RegisterOperation[],
): string {
  const readers = evidence.filter(({ expectedValue }) => expectedValue !== noValueId);
  const writers = evidence.filter(({ writtenValue }) => writtenValue !== noValueId);
  return (
    explainNeverWritten(readers, operations) ??
    explainDoubleCompareAndSwap(readers) ??
    explainStaleRead(readers, writers, operations) ??
    explainReadRegression(readers, writers) ??
    explainReappearingValue(readers, writers) ??
    `no order of these ${evidence.length} operations explains all of their responses`
  );
}

function explainNeverWritten(
  readers: readonly CounterexampleOperation[],
  operations: readonly RegisterOperation[],
): string | undefined {
  for (const reader of readers) {
    if (reader.expectedValue === absentValueId) continue;
    if (findWriters(reader.expectedValue, operations).some(({ callNs }) => callNs <= reader.returnNs)) continue;
    return `${describeRead(reader)}, but no write of that value had started before it returned`;
  }
  return undefined;
}

/** Two operations both replaced a value that was written only once. */
function explainDoubleCompareAndSwap(readers: readonly CounterexampleOperation[]): string | undefined {
  const [first, second] = readers;
  if (readers.length !== 2 || first === undefined || second === undefined) return undefined;
  const bothReplace =
    first.writtenValue !== noValueId &&
    second.writtenValue !== noValueId &&
    first.expectedValue === second.expectedValue;
  if (!bothReplace) return undefined;
  const once = 'but the earlier operation had replaced that value, and no write can have restored it in between';
  return `${describeRead(first)}, and ${describeRead(second)}, ${once}`;
}

/** A stale read: every write of the value precedes another write, which precedes the read. */
function explainStaleRead(
  readers: readonly CounterexampleOperation[],
  writers: readonly CounterexampleOperation[],
  operations: readonly RegisterOperation[],
): string | undefined {
  for (const reader of readers) {
    const own = findWriters(reader.expectedValue, operations).filter(({ callNs }) => callNs <= reader.returnNs);
    for (const overwrite of writers) {
      const isBetween =
        overwrite.writtenValue !== reader.expectedValue && isAfter(reader, overwrite) && !overwrite.isOptional;
      if (!isBetween || !own.every((writer) => isAfter(overwrite, writer))) continue;
      const before =
        own.length === 0 ? 'no delete had started by then' : `${describeNewestOperations(own)} had returned before`;
      return `${describeRead(reader)}, but ${describeWrite(overwrite)} had been acknowledged before it was called, and ${before} that write was called: the value it read had been overwritten`;
    }
  }
  return undefined;
}

/** One read saw the newer value, and a later read saw the older one. */
function explainReadRegression(
  readers: readonly CounterexampleOperation[],
  writers: readonly CounterexampleOperation[],
): string | undefined {
  for (const later of readers) {
    const own = findWriters(later.expectedValue, writers).filter(({ callNs }) => callNs <= later.returnNs);
    for (const earlier of readers) {
      if (earlier.expectedValue === later.expectedValue || !isAfter(later, earlier)) continue;
      const newer = findWriters(earlier.expectedValue, writers);
      const isOlder = newer.length > 0 && newer.every((write) => own.every((old) => isAfter(write, old)));
      if (!isOlder) continue;
      const before =
        own.length === 0 ? 'which was true only before' : `written by ${describeNewestOperations(own)} before`;
      return `${describeRead(later)}, ${before} ${describeNewestOperations(newer)}, but ${describeRead(earlier)}, and that read returned before the other started: the later read is stale`;
    }
  }
  return undefined;
}

/** Reads saw A, then B, then A again, although A was written only once. */
function explainReappearingValue(
  readers: readonly CounterexampleOperation[],
  writers: readonly CounterexampleOperation[],
): string | undefined {
  for (const again of readers) {
    if (findWriters(again.expectedValue, writers).length + (again.expectedValue === absentValueId ? 1 : 0) > 1)
      continue;
    for (const between of readers) {
      if (between.expectedValue === again.expectedValue || !isAfter(again, between)) continue;
      const first = readers.find(
        ({ expectedValue, ...at }) => expectedValue === again.expectedValue && isAfter(between, at),
      );
      if (first === undefined) continue;
      return `${describeRead(first)}, then ${describeRead(between)}, then ${describeRead(again)}, each called after the previous one had returned; but no write can have restored the first value`;
    }
  }
  return undefined;
}

function isAfter(later: { readonly callNs: number }, earlier: { readonly returnNs: number }): boolean {
  return earlier.returnNs < later.callNs;
}

function findWriters(value: number, operations: readonly RegisterOperation[]): RegisterOperation[] {
  return operations.filter(({ writtenValue }) => writtenValue === value);
}

/** Lists the two newest operations, which are the most relevant. */
function describeNewestOperations(operations: readonly RegisterOperation[]): string {
  const parts = operations.slice(-2).map(describeWrite);
  if (operations.length > 2) parts.push(`${operations.length - 2} more`);
  return parts.join(' and ');
}

function describeWrite({ source: { c, op, v, out } }: RegisterOperation): string {
  const value = v === undefined || v === null ? '' : ` of ${quote(v)}`;
  return `the ${op}${value} by ${c}${out.st === 'unknown' ? ' (outcome unknown)' : ''}`;
}

function describeRead({ source: { c, op, v, exp, out } }: CounterexampleOperation): string {
  if (op !== 'cas') return `${op} by ${c} ${describeFoundValue(out.v)}`;
  if (out.st === 'fail') return `cas by ${c} failed because it ${describeFoundValue(out.v)}`;
  const to = v === undefined || v === null ? 'nothing' : quote(v);
  const from = exp === undefined || exp === null ? 'an absent key' : quote(exp);
  return `cas by ${c} replaced ${from} by ${to}`;
}

function describeFoundValue(value: string | null | undefined): string {
  return value === undefined || value === null ? 'found the key absent' : `returned ${quote(value)}`;
}
