// Checks grow-only sets. An acknowledged member is present from then on, a failed one never is, and one with
// an unknown outcome stays once it has been seen. Sets only grow, so the sizes of correct reads give their
// order.

import type { HistoryOperation } from '../../history/file.js';
import { checkRealTimeOrder, type TimedOperation } from '../clients/real-time.js';
import type { Findings } from '../findings.js';
import { recordWriter, quote } from './evidence.js';

interface SetRead {
  readonly operation: HistoryOperation;
  /** Includes the transaction's own additions. */
  readonly members: ReadonlySet<string>;
}

interface SetEvidence {
  readonly key: string;
  /** The writer of each member. */
  readonly writerByMember: Map<string, HistoryOperation>;
  readonly reads: SetRead[];
}

/** Checks the steps `add` and `set`. */
export function checkSets(operations: readonly HistoryOperation[], findings: Findings): void {
  for (const evidence of collectEvidence(operations, findings)) {
    const before = findings.list.length;
    for (const read of evidence.reads) checkMembers(read, evidence, findings);
    if (findings.list.length === before) checkOrder(evidence, findings);
  }
}

function collectEvidence(operations: readonly HistoryOperation[], findings: Findings): SetEvidence[] {
  const sets = new Map<string, SetEvidence>();
  for (const operation of operations) {
    const own = new Map<string, string[]>();
    const read = new Map<string, readonly string[]>();
    for (const step of operation.steps ?? []) {
      if (step.op !== 'add' && step.op !== 'set') continue;
      const { k: key } = step;
      const set = sets.get(key) ?? { key, writerByMember: new Map(), reads: [] };
      sets.set(key, set);
      const added = own.get(key) ?? [];
      if (step.op === 'add') {
        recordWriter(set.writerByMember, key, step.v, operation);
        own.set(key, [...added, step.v]);
      } else if (step.v !== undefined && operation.out.st === 'ok') {
        read.set(key, step.v);
        if (new Set(step.v).size < step.v.length) {
          findings.add('appliedTwice', `a member of the set ${quote(key)} appears twice`, operation);
        }
        if (!added.every((member) => step.v?.includes(member))) {
          findings.add('readValue', `the set ${quote(key)} lacks the member that this transaction added`, operation);
        }
      }
    }
    for (const [key, members] of read) {
      sets.get(key)?.reads.push({ operation, members: new Set([...members, ...(own.get(key) ?? [])]) });
    }
  }
  return [...sets.values()];
}

/** Checks that each member has a writer that did not fail. */
function checkMembers({ operation, members }: SetRead, { key, writerByMember }: SetEvidence, findings: Findings): void {
  for (const member of members) {
    const writer = writerByMember.get(member);
    const what = `${quote(member)} in the set ${quote(key)}`;
    if (writer === undefined) findings.add('readValue', `no transaction added ${what}`, operation);
    else if (writer.out.st === 'fail') {
      findings.add(
        'falseFailure',
        `this transaction read ${what}, written by a failed transaction:`,
        operation,
        writer,
      );
    }
  }
}

function checkOrder({ key, writerByMember, reads }: SetEvidence, findings: Findings): void {
  const bySize = [...reads].sort((a, b) => a.members.size - b.members.size);
  /** For each member, the size of the smallest read that contains it. */
  const sizes = new Map<string, number>();
  for (const [i, { operation, members }] of bySize.entries()) {
    const smaller = bySize[i - 1];
    const missing = [...(smaller?.members ?? [])].find((member) => !members.has(member));
    if (smaller !== undefined && missing !== undefined) {
      const reason = `this read of the set ${quote(key)} lacks ${quote(missing)}, although a read with no more members contains it:`;
      findings.add('strictSerializability', reason, operation, smaller.operation);
      return;
    }
    for (const member of members) if (!sizes.has(member)) sizes.set(member, members.size);
  }
  const timed = reads.map(({ operation, members }) => toTimedOperation(operation, members.size));
  const sizeOf = new Map<HistoryOperation, number>();
  for (const [member, operation] of writerByMember) {
    const size = sizes.get(member) ?? Infinity;
    if ((sizeOf.get(operation) ?? size) !== size) {
      findings.add(
        'tornTransaction',
        `this transaction's additions to ${quote(key)} did not appear atomically`,
        operation,
      );
    }
    sizeOf.set(operation, size);
    // Order the add between the first read that contains its member and the previous read. The order of
    // several adds in that gap is unknown.
    if (size < Infinity || operation.out.st === 'ok') timed.push(toTimedOperation(operation, size - 0.5));
  }
  checkRealTimeOrder(timed, (stale, returnedBefore) => {
    if (sizeOf.get(returnedBefore) === Infinity) {
      const reason = `this transaction's addition to the set ${quote(key)} is missing from a later read:`;
      findings.add('acknowledgedWriteLost', reason, returnedBefore, stale);
    } else {
      const reason = `the set ${quote(key)} already had more members before this transaction started:`;
      findings.add('realTimeOrder', reason, stale, returnedBefore);
    }
  });
}

function toTimedOperation(operation: HistoryOperation, revision: number): TimedOperation<HistoryOperation> {
  const { call: callTime, ret, out } = operation;
  // A transaction with an unknown outcome may take effect after it returned.
  const returnTime = ret === null || out.st !== 'ok' ? Infinity : ret;
  return { operation, callTime, returnTime, revision, isWrite: false };
}
