// Converts a simulated run's transactions to a history and checks it. A final transaction that reads
// everything from the store's history is appended, to verify that no acknowledged write was lost.

import type { Outcome } from '../../../base/errors.js';
import type { HistoryOperation, HistoryStatus } from '../../history/file.js';
import type { OperationRecord } from '../../history/history.js';
import type { HistoryStep } from '../../history/steps.js';
import { memberKey, toReadStep } from '../../workloads/steps.js';
import type { StoredVersion } from '../clients/timeline.js';
import type { Violations } from '../violations.js';
import { checkBoundRefusals } from './bounds.js';
import { checkTransactions } from './transactions.js';

const nsPerUs = 1_000;

/** `facts`: the complete history of the store, by ascending revision. */
export function checkRunTransactions(
  operations: readonly OperationRecord[],
  facts: readonly StoredVersion[],
  violations: Violations,
): void {
  const history = operations.flatMap(toHistory);
  if (history.length === 0) return;
  checkBoundRefusals(operations, violations);
  for (const { id, message, operations: proof } of checkTransactions([...history, buildFinalRead(history, facts)])) {
    violations.add(id, proof[0]?.c ?? '', message);
  }
}

const statusByOutcome: Readonly<Record<Outcome, HistoryStatus>> = {
  none: 'fail',
  unknown: 'unknown',
  applied: 'ok',
};

function toHistory({ client, call, calledUs, returnedUs, result }: OperationRecord): HistoryOperation[] {
  if (call.kind !== 'transaction') return [];
  const times = {
    call: Math.round(calledUs * nsPerUs),
    ret: returnedUs === undefined ? null : Math.round(returnedUs * nsPerUs),
  };
  const toOperation = (st: HistoryStatus, steps: readonly HistoryStep[]): HistoryOperation => {
    return { c: client, op: 'txn', ...keyFields(steps), steps, ...times, out: { st } };
  };
  if (result?.kind !== 'transacted') {
    return [toOperation(result?.kind === 'failed' ? statusByOutcome[result.outcome] : 'unknown', call.steps)];
  }
  const read = toOperation('ok', result.steps);
  // The transaction's reads must be correct even if a conflict prevented its writes.
  return result.code === 'OK' ? [read] : [toOperation('fail', call.steps), read];
}

function buildFinalRead(history: readonly HistoryOperation[], facts: readonly StoredVersion[]): HistoryOperation {
  const newest = new Map(facts.map((fact) => [fact.key, fact]));
  const live = [...newest.values()].filter(({ deleted }) => !deleted);
  const touched = new Map(history.flatMap(({ steps = [] }) => steps.map((step) => [step.k, step])));
  const steps = [...touched.values()].map((step) => {
    const { op, k } = step;
    const isSet = op === 'add' || op === 'set';
    const found = live.filter(({ key }) => (isSet ? key.startsWith(memberKey(k, '')) : key === k));
    return toReadStep(
      step,
      found.map(({ value }) => value),
    );
  });
  const endNs = history.reduce((latest, { call, ret }) => Math.max(latest, call, ret ?? 0), 0) + 1;
  return { c: 'the store', op: 'txn', ...keyFields(steps), steps, call: endNs, ret: endNs, out: { st: 'ok' } };
}

function keyFields(steps: readonly HistoryStep[]): { readonly k: string; readonly keys: readonly string[] } {
  const keys = [...new Set(steps.map(({ k }) => k))];
  return { k: keys.join(','), keys };
}
