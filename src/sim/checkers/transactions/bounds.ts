// Checks that a bounded increment of a simulated run is refused only if its counter had reached the bound. Counters
// only grow, so the increments that may have happened before the refusal must be enough for that.

import { describeOperation, type OperationRecord } from '../../history/history.js';
import type { Violations } from '../violations.js';

export function checkBoundRefusals(operations: readonly OperationRecord[], violations: Violations): void {
  const transactions = operations.filter(({ call }) => call.kind === 'transaction');
  for (const operation of transactions) {
    const { client, call, returnedUs = Infinity, result } = operation;
    if (call.kind !== 'transaction' || result?.kind !== 'failed' || result.code !== 'CONFLICT') continue;
    const earlier = transactions.filter((other) => other.calledUs <= returnedUs);
    const isJustified = call.steps.some(
      (step) =>
        step.op === 'increment' &&
        step.max !== undefined &&
        earlier.filter((other) => mayHaveIncremented(other, step.k)).length >= step.max,
    );
    if (!isJustified) violations.add('counterBound', client, `${describeOperation(operation)}, below every max`);
  }
}

function mayHaveIncremented({ call, result }: OperationRecord, key: string): boolean {
  if (call.kind !== 'transaction' || (result?.kind === 'failed' && result.outcome === 'none')) return false;
  return call.steps.some(({ op, k }) => op === 'increment' && k === key);
}
