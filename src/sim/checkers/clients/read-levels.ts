// Checks the guarantees of reads that may be stale. A client never reads a state older than one it has
// already seen, whichever node responds. A bounded read includes everything that any client had seen
// `maxStalenessMs` earlier. revisions.ts checks that each response is correct at its revision.

import { describeOperation, mayBeStale, type OperationRecord, tookEffect } from '../../history/history.js';
import type { Violations } from '../violations.js';
import { checkRealTimeOrder, type TimedOperation } from './real-time.js';

/**
 * `clockFrozenMs` is the total time for which node clocks were frozen; staleness may exceed its bound by that
 * much.
 */
export function checkReadConsistency(
  operations: readonly OperationRecord[],
  clockFrozenMs: number,
  violations: Violations,
): void {
  const succeeded = operations.filter(({ result }) => result !== undefined && result.kind !== 'failed');
  if (!succeeded.some(mayBeStale)) return;
  for (const client of new Set(succeeded.map((operation) => operation.client))) {
    const own = succeeded.filter((operation) => operation.client === client);
    const placed = own.map((operation) => toTimedOperation(operation, mayBeStale(operation) ? 0 : undefined));
    checkRealTimeOrder(placed, (stale, before) => {
      const both = `${describeOperation(stale)} is older than the same client's earlier ${describeOperation(before)}`;
      violations.add('ownWrites', client, both);
    });
  }
  const placed = succeeded.map((operation) =>
    toTimedOperation(operation, allowedStalenessMs(operation, clockFrozenMs)),
  );
  checkRealTimeOrder(placed, (stale, before) => {
    const both = `${describeOperation(stale)} exceeds its staleness bound: it misses ${describeOperation(before)}`;
    violations.add('staleness', stale.client, both);
  });
}

/** The allowed staleness, with a margin for slow clocks; `undefined` unless the read is bounded. */
function allowedStalenessMs({ call }: OperationRecord, clockFrozenMs: number): number | undefined {
  const level = 'consistency' in call ? call.consistency : undefined;
  return level?.kind === 'bounded' ? level.maxStalenessMs * 1.01 + clockFrozenMs : undefined;
}

/**
 * `ageMs` is how stale the operation may be. Without it, the operation is not checked itself and serves only
 * as evidence against others.
 */
function toTimedOperation(operation: OperationRecord, ageMs: number | undefined): TimedOperation<OperationRecord> {
  const { calledUs, returnedUs = Infinity, result } = operation;
  return {
    operation,
    callTime: calledUs - (ageMs ?? 0) * 1_000,
    returnTime: returnedUs,
    revision: result !== undefined && 'revision' in result ? result.revision : 0,
    isWrite: tookEffect(operation),
    mustBeFresh: ageMs !== undefined,
  };
}
