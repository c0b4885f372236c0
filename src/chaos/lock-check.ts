// Checks the records of the lock holders in a chaos run: no two held the lock at the same time, and no write
// with a stale fencing token was applied. The simulator uses the same rules.

import { assertNever } from '../base/assert.js';
import { findPrematureLockLosses, findStaleWrites } from '../sim/checkers/clients/locks.js';
import type { HistoryOutcome } from '../sim/history/file.js';

/** Times are nanoseconds since the run began. */
export type LockRecord =
  | {
      readonly kind: 'held';
      readonly clientId: string;
      readonly token: number;
      /** `fromNs` is when the client acquired the lock, and `untilNs` when it last confirmed that it held it. */
      readonly fromNs: number;
      readonly untilNs: number;
      /** An upper bound on the number of leases that the client used to acquire the lock. */
      readonly attemptCount: number;
      /** True if the cluster acknowledged the release. */
      readonly released: boolean;
      /**
       * True if the client won an election on the lock's name. Candidates and lock waiters share one queue.
       */
      readonly isElected: boolean;
    }
  /** The client gave up or was rejected. */
  | { readonly kind: 'missed'; readonly clientId: string; readonly attemptCount: number }
  | {
      readonly kind: 'write';
      readonly clientId: string;
      readonly token: number;
      readonly outcome: HistoryOutcome['st'];
      /** The revision of an acknowledged write. */
      readonly revision?: number;
    };

type Acquisition = Extract<LockRecord, { readonly kind: 'held' }>;
type FencedWriteRecord = Extract<LockRecord, { readonly kind: 'write' }>;

export interface LockCheckResult {
  /** One message per violation. */
  readonly problems: readonly string[];
  /** The number of acquisitions. */
  readonly acquisitionCount: number;
  /** How many of the acquisitions were elections. */
  readonly electionCount: number;
  readonly writeCount: number;
  /** Guarded writes that were rejected. */
  readonly rejectedWriteCount: number;
}

export function checkLockRecords(records: readonly LockRecord[]): LockCheckResult {
  const problems: string[] = [];
  const held = records.filter((record): record is Acquisition => record.kind === 'held');
  const inOrder = [...held].sort((a, b) => a.token - b.token);
  const handovers = inOrder.flatMap((previous, at) => {
    const next = inOrder[at + 1];
    return next === undefined ? [] : [{ previous, next, validUntilNs: previous.untilNs, lostAtNs: next.fromNs }];
  });
  for (const { previous, next, earlyMs } of findPrematureLockLosses(handovers)) {
    problems.push(
      `${next.clientId} acquired the lock with token ${next.token} while ${previous.clientId} held it for another ${earlyMs} ms`,
    );
  }
  const writes = records.filter((record): record is FencedWriteRecord => record.kind === 'write');
  const done = writes.flatMap(({ clientId, token, revision }) =>
    revision === undefined ? [] : [{ c: clientId, token, revision }],
  );
  for (const { c, token, revision, holderToken } of findStaleWrites(done)) {
    problems.push(`${c} wrote revision ${revision} with stale token ${token}, after a write with token ${holderToken}`);
  }
  const rejectedWriteCount = writes.filter(({ outcome }) => outcome === 'fail').length;
  const electionCount = held.filter(({ isElected }) => isElected).length;
  return { problems, acquisitionCount: held.length, electionCount, writeCount: done.length, rejectedWriteCount };
}

/** Lower and upper bounds on the number of revisions that these records created. */
export function lockRevisionBounds(records: readonly LockRecord[]): {
  readonly min: number;
  readonly max: number;
} {
  let [min, max] = [0, 0];
  for (const record of records) {
    switch (record.kind) {
      case 'held':
        // One revision creates the waiter key and one deletes it. The deletion may still be pending.
        min += record.released ? 2 : 1;
        max += 2 * record.attemptCount;
        break;
      case 'missed':
        max += 2 * record.attemptCount;
        break;
      case 'write':
        min += record.outcome === 'ok' ? 1 : 0;
        max += record.outcome === 'fail' ? 0 : 1;
        break;
      default:
        assertNever(record);
    }
  }
  return { min, max };
}
