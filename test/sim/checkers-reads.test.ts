// Tests the stale read and leader lease checkers, each with a violation and its valid counterpart.

import { describe, expect, it } from 'vitest';
import { checkReadConsistency } from '../../src/sim/checkers/clients/read-levels.js';
import { LeaderLeaseChecker } from '../../src/sim/checkers/raft/leases.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { OperationRecord } from '../../src/sim/history/history.js';
import type { Consistency } from '../../src/wire/clients/consistency.js';

const serializable = { kind: 'serializable' } as const;

/** Times are milliseconds. */
function read(
  client: string,
  consistency: Consistency | undefined,
  times: readonly [calledMs: number, returnedMs: number],
  revision: number,
): OperationRecord {
  const level = consistency === undefined ? {} : { consistency };
  return {
    client,
    call: { kind: 'get', key: 'a', ...level },
    calledUs: times[0] * 1_000,
    timeoutMs: 1_000,
    returnedUs: times[1] * 1_000,
    result: { kind: 'read', revision, records: [] },
  };
}

function verify(operations: readonly OperationRecord[], clockStoodMs = 0): string[] {
  const violations = new Violations(() => 0);
  checkReadConsistency(operations, clockStoodMs, violations);
  return violations.list.map(({ id }) => id);
}

describe('stale reads', () => {
  it('are never older than what the client has already seen', () => {
    const seen = read('c1', undefined, [0, 10], 7);
    expect(verify([seen, read('c1', serializable, [11, 12], 6)])).toEqual(['ownWrites']);
    expect(verify([seen, read('c1', serializable, [11, 12], 7)])).toEqual([]);
    expect(verify([seen, read('c1', serializable, [9, 12], 6)])).toEqual([]);
    expect(verify([seen, read('c2', serializable, [11, 12], 6)])).toEqual([]);
  });

  it('respect their staleness bound', () => {
    const bounded = { kind: 'bounded', maxStalenessMs: 100 } as const;
    const seen = read('c1', undefined, [0, 10], 7);
    expect(verify([seen, read('c2', bounded, [200, 201], 6)])).toEqual(['staleness']);
    expect(verify([seen, read('c2', bounded, [200, 201], 7)])).toEqual([]);
    expect(verify([seen, read('c2', bounded, [105, 201], 6)])).toEqual([]);
    expect(verify([seen, read('c2', bounded, [200, 201], 6)], 90)).toEqual([]);
  });
});

describe('a lease read', () => {
  const led = (name: string, currentTerm: number, role = 'leader') => ({ name, raft: { role, currentTerm } });
  const checkLease = (others: readonly ReturnType<typeof led>[], leaseReads: number): string[] => {
    const violations = new Violations(() => 0);
    new LeaderLeaseChecker(violations, () => [led('n1', 3), ...others]).observe(led('n1', 3), leaseReads);
    return violations.list.map(({ id }) => id);
  };

  it('is served only while no later leader exists', () => {
    expect(checkLease([led('n2', 4)], 1)).toEqual(['leaseRead']);
    expect(checkLease([led('n2', 4)], 0)).toEqual([]);
    expect(checkLease([led('n2', 4, 'candidate')], 1)).toEqual([]);
    expect(checkLease([led('n2', 2)], 1)).toEqual([]);
  });
});
