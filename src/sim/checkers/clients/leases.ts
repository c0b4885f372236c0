// Checks lease-backed locks against the store's complete history, by the rules in `locks.ts`: no holder loses
// its lock before its lease expires by its own clock, and only the current holder's guarded writes are applied.

import { findPrematureLockLosses, findStaleWrites, type FencedWrite } from './locks.js';
import type { StoredVersion } from './timeline.js';
import { StoreTimeline } from './timeline.js';
import type { Violations } from '../violations.js';
import { leaseKeys, type LockTenure } from '../../workloads/leaseholder.js';

/**
 * `facts` is the complete history of the store, by ascending revision. `appliedUs` is when each revision was
 * first applied on any node. Returns the number of unguarded writes by a former holder. Such writes are
 * legal. They show that the run reached the situation that fencing guards protect against.
 */
export function checkLeases(
  holdings: readonly LockTenure[],
  facts: readonly StoredVersion[],
  appliedUs: ReadonlyMap<number, number>,
  violations: Violations,
): number {
  const timeline = new StoreTimeline(facts);
  const byToken = new Map(holdings.map((holding) => [holding.fencingToken, holding]));
  const holderAt = (revision: number): number | undefined =>
    timeline.versionAt(leaseKeys.lock, revision)?.createRevision;
  const writesTo = (wanted: string): FencedWrite[] =>
    facts.filter(({ key }) => key === wanted).map(({ revision, value }) => ({ revision, token: Number(value) }));
  const tenures = facts.flatMap(({ key, revision, deleted }) => {
    const holding = key === leaseKeys.lock && deleted ? byToken.get(holderAt(revision - 1) ?? 0) : undefined;
    if (holding === undefined) return [];
    const lostAtNs = (appliedUs.get(revision) ?? Infinity) * 1_000;
    return [{ holding, validUntilNs: holding.aliveUntilUs * 1_000, lostAtNs }];
  });
  for (const { holding, earlyMs } of findPrematureLockLosses(tenures)) {
    const message = `the holder of fencing token ${holding.fencingToken} lost the lock ${earlyMs} ms before its lease expired by the holder's clock`;
    violations.add('leaseEndedEarly', holding.name, message);
  }
  for (const { revision, token, holderToken } of findStaleWrites(writesTo(leaseKeys.guarded), holderAt)) {
    const message = `revision ${revision} was written with token ${token} while the lock's token was ${holderToken ?? 'none'}`;
    violations.add('guardPassed', 'cluster', message);
  }
  return findStaleWrites(writesTo(leaseKeys.unguarded), holderAt).length;
}
