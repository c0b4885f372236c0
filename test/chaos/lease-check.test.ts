// The lease check of a chaos run.

import { describe, expect, it } from 'vitest';
import { checkLeaseRecords, leaseRevisionBounds, type LeaseRecord } from '../../src/chaos/lease-check.js';

const alive = { found: 3, isAlive: true };
const revoked: LeaseRecord = {
  name: 'a/1',
  written: 'ok',
  reads: [alive, alive],
  revoked: true,
  keyCountAfterRevoke: 0,
  deletion: { revision: 9, before: 3, after: 0 },
};
const sound: readonly LeaseRecord[] = [
  revoked,
  // A response that arrives after the lease's deadline may show all keys or none.
  { name: 'a/2', written: 'ok', reads: [alive, { found: 0, isAlive: false }], revoked: false },
  { name: 'a/3', written: 'ok', reads: [{ found: 3, isAlive: false }], revoked: false },
  // The reads after the revocation failed.
  { name: 'b/1', written: 'ok', reads: [], revoked: true },
  { name: 'b/2', written: 'unknown', reads: [], revoked: true },
  { name: 'b/3', written: 'fail', reads: [], revoked: false },
];

describe('the lease check', () => {
  it('accepts keys that exist while the lease is alive and are deleted atomically', () => {
    expect(checkLeaseRecords(sound, [])).toEqual({
      problems: [],
      revokedCount: 2,
      abandonedCount: 2,
      readCount: 3,
      deletionCount: 1,
    });
    expect(leaseRevisionBounds(sound)).toEqual({ min: 6, max: 10 });
  });

  it.each<[Partial<LeaseRecord>, string]>([
    [{ reads: [alive, { found: 0, isAlive: true }] }, 'had 0 of its 3 keys while its holder considered it alive'],
    [{ reads: [{ found: 2, isAlive: true }] }, 'had 2 of its 3 keys while its holder considered it alive'],
    [{ reads: [{ found: 1, isAlive: false }] }, 'had 1 of its 3 keys, but must have all or none'],
    [{ keyCountAfterRevoke: 3 }, 'had 3 keys after it was revoked'],
    [
      { deletion: { revision: 9, before: 3, after: 2 } },
      'did not lose its keys atomically: it had 3 before revision 9 and 2 at that revision',
    ],
    [
      { deletion: { revision: 9, before: 1, after: 0 } },
      'did not lose its keys atomically: it had 1 before revision 9 and 0 at that revision',
    ],
  ])('reports %j', (wrong, message) => {
    expect(checkLeaseRecords([{ ...revoked, ...wrong }], []).problems).toEqual([`lease a/1 ${message}`]);
  });

  it('reports a key that outlives its lease', () => {
    expect(checkLeaseRecords(sound, ['a/2/0']).problems).toEqual([
      'a/2/0 still exists although its lease is no longer renewed',
    ]);
  });
});
