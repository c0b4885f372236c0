// Checks the leases of a chaos run by the recorded reads of their keys. The keys of a lease must exist while
// the holder may rely on the lease, must be deleted atomically, and must not outlive the lease. No side
// effects.

import type { HistoryOutcome } from '../sim/history/file.js';
import { formatCount } from './format.js';

/** The number of keys written under each lease, in one revision. */
export const keysPerLease = 3;

/**
 * One lease, from its grant until it was revoked or abandoned. Counts are the number of its keys that a read
 * found.
 */
export interface LeaseRecord {
  /** Unique within a run. */
  readonly name: string;
  /** The outcome of writing its keys. They are read only if the write was acknowledged. */
  readonly written: HistoryOutcome['st'];
  /** `isAlive`: the holder still considered the lease alive after the response arrived. */
  readonly reads: readonly { readonly found: number; readonly isAlive: boolean }[];
  /** True if the cluster acknowledged the revocation. Otherwise the lease counts as abandoned. */
  readonly revoked: boolean;
  /** The key count after the revocation. This and `deletion` are absent if the read failed. */
  readonly keyCountAfterRevoke?: number | undefined;
  /** The key counts just before and at the revision that deleted the first key. */
  readonly deletion?: { readonly revision: number; readonly before: number; readonly after: number } | undefined;
}

export interface LeaseCheckResult {
  /** One message per violation. */
  readonly problems: readonly string[];
  /** `revokedCount` and `abandonedCount` count only leases known to have had keys. */
  readonly revokedCount: number;
  readonly abandonedCount: number;
  /** The number of reads made while a lease was alive. Each of them must find all keys of the lease. */
  readonly readCount: number;
  /** The number of deletions whose atomicity was checked in the store's history. */
  readonly deletionCount: number;
}

/** `left` lists the lease keys that still existed long after all faults ended. */
export function checkLeaseRecords(records: readonly LeaseRecord[], left: readonly string[]): LeaseCheckResult {
  const written = records.filter((record) => record.written === 'ok');
  const revokedCount = written.filter((record) => record.revoked).length;
  return {
    problems: [
      ...written.flatMap((record) =>
        findLeaseProblems(record).map((description) => `lease ${record.name} ${description}`),
      ),
      ...left.map((key) => `${key} still exists although its lease is no longer renewed`),
    ],
    revokedCount,
    abandonedCount: written.length - revokedCount,
    readCount: written.flatMap(({ reads }) => reads).filter(({ isAlive }) => isAlive).length,
    deletionCount: written.filter(({ deletion }) => deletion !== undefined).length,
  };
}

/** Lower and upper bounds on the number of revisions that these records created. */
export function leaseRevisionBounds(records: readonly LeaseRecord[]): {
  readonly min: number;
  readonly max: number;
} {
  let [min, max] = [0, 0];
  for (const { written, revoked } of records) {
    // One revision writes the keys and one deletes them. The deletion may still be pending.
    if (written === 'ok') min += revoked ? 2 : 1;
    if (written !== 'fail') max += 2;
  }
  return { min, max };
}

function findLeaseProblems({ reads, keyCountAfterRevoke = 0, deletion }: LeaseRecord): string[] {
  const problems: string[] = [];
  for (const { found, isAlive } of reads) {
    if (found === keysPerLease) continue;
    const had = `had ${found} of its ${keysPerLease} keys`;
    if (isAlive) problems.push(`${had} while its holder considered it alive`);
    else if (found > 0) problems.push(`${had}, but must have all or none`);
  }
  if (keyCountAfterRevoke > 0) problems.push(`had ${formatCount(keyCountAfterRevoke, 'key')} after it was revoked`);
  if (deletion !== undefined && (deletion.before !== keysPerLease || deletion.after !== 0)) {
    const { revision, before, after } = deletion;
    problems.push(
      `did not lose its keys atomically: it had ${before} before revision ${revision} and ${after} at that revision`,
    );
  }
  return problems;
}
