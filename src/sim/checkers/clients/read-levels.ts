// Checks the guarantees of reads that may be stale. A client never reads a state older than one it has
// already seen, whichever node responds. A bounded read includes everything that any client had seen
// `maxStalenessMs` earlier. revisions.ts checks that each response is correct at its revision.

import { describeOperation, mayBeOld, type OperationRecord, tookEffect } from '../../history/history.js';
import type { Violations } from '../violations.js';
import { checkRealTimeOrder, type Placed } from './real-time.js';

/**
 * `clockStoodMs` is the total time for which node clocks were frozen; staleness may exceed its bound by that
 * much.
 */
export function checkReadLevels(
  operations: readonly OperationRecord[],
  clockStoodMs: number,
  violations: Violations,
): void {
  const answered = operations.filter(({ result }) => result !== undefined && result.kind !== 'failed');
  if (!answered.some(mayBeOld)) return;
  for (const client of new Set(answered.map((operation) => operation.client))) {
    const own = answered.filter((operation) => operation.client === client);
    const placed = own.map((operation) => placedOf(operation, mayBeOld(operation) ? 0 : undefined));
    checkRealTimeOrder(placed, (behind, before) => {
      const both = `${describeOperation(behind)} is older than the same client's earlier ${describeOperation(before)}`;
      violations.add('ownWrites', client, both);
    });
  }
  const placed = answered.map((operation) => placedOf(operation, ageMsOf(operation, clockStoodMs)));
  checkRealTimeOrder(placed, (behind, before) => {
    const both = `${describeOperation(behind)} exceeds its staleness bound: it misses ${describeOperation(before)}`;
    violations.add('staleness', behind.client, both);
  });
}

/** The allowed staleness, with a margin for slow clocks; `undefined` unless the read is bounded. */
function ageMsOf({ call }: OperationRecord, clockStoodMs: number): number | undefined {
  const level = 'consistency' in call ? call.consistency : undefined;
  return level?.kind === 'bounded' ? level.maxStalenessMs * 1.01 + clockStoodMs : undefined;
}

/** Without `ageMs` the operation serves only as evidence and is not checked. */
function placedOf(operation: OperationRecord, ageMs: number | undefined): Placed<OperationRecord> {
  const { calledUs, returnedUs = Infinity, result } = operation;
  return {
    operation,
    called: calledUs - (ageMs ?? 0) * 1_000,
    returned: returnedUs,
    revision: result !== undefined && 'revision' in result ? result.revision : 0,
    isWrite: tookEffect(operation),
    isJudged: ageMs !== undefined,
  };
}
