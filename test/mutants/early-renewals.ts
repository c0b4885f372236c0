// Mutants of the conditions under which a leader responds to a renewal before it has applied it.

import type { Mutant } from './mutant.js';

export const earlyRenewalMutants: readonly Mutant[] = [
  {
    id: 'ER1',
    name: 'an early renewal ignores a revocation',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind a revocation is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: 'this.uncertainIds.add(operation.leaseId);',
        replace: 'this.grantedIds.add(operation.leaseId);',
      },
    ],
  },
  {
    id: 'ER2',
    name: 'an early renewal ignores an expiry of leases',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind an expiry of leases is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'this.leasesExpireAtMs = clusterTimeMs;', replace: '' }],
  },
  {
    id: 'ER3',
    name: 'an early renewal ignores an expiry of sessions',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind an expiry of sessions is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'this.sessionsExpireAtMs = clusterTimeMs;', replace: '' }],
  },
  {
    id: 'ER4',
    name: 'an early renewal ignores the end of its session',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind the end of its session is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'pending.mayBeClosed || ', replace: '' }],
  },
  {
    id: 'ER5',
    name: 'an early renewal ignores a new key that its user may not write',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind a key that its user may not write is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: 'attached === undefined ?',
        replace: 'attached === undefined || attached.length > 0 ?',
      },
    ],
  },
  {
    id: 'ER6',
    name: 'an early renewal ignores a sequential key',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind a sequential key is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: 'this.uncertainIds.add(step.leaseId)',
        replace: 'this.grantedIds.add(step.leaseId)',
      },
    ],
  },
  {
    id: 'ER7',
    name: 'an early renewal ignores a change of access',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind a change of access is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: "kind !== 'extendLogin'", replace: "kind === 'disable'" }],
  },
  {
    id: 'ER8',
    name: 'an early renewal ignores a login at the limit',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind a login that revokes another is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'this.loginCount++', replace: 'this.loginCount' }],
  },
  {
    id: 'ER9',
    name: 'an early renewal ignores its acknowledgement',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind its acknowledgement is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: 'header.sequence <= pending.acknowledgedThrough',
        replace: 'header.sequence <= 0',
      },
    ],
  },
  {
    id: 'ER10',
    name: 'an early renewal ignores another use of its sequence',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind another use of its sequence is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: 'if (pending.predictionBySequence.has(sequence))',
        replace: 'if (pending.predictionBySequence.get(sequence))',
      },
    ],
  },
  {
    id: 'ER11',
    name: 'an early renewal ignores sessions that fill the table',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind sessions that fill the table is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'if (header.sequence === 1) this.openingCount++;', replace: '' }],
  },
  {
    id: 'ER12',
    name: 'an early renewal ignores a slot that is not assigned yet',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind the end of its new session by a guessed slot is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'this.hasUnknownSlot ||= id === undefined;', replace: '' }],
  },
  {
    id: 'ER13',
    name: 'an early renewal ignores its guard',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind nothing, with a guard is not predicted',
    },
    edits: [{ file: 'kv/renewal-forecast.ts', find: ' || command.guard !== undefined', replace: '' }],
  },
  {
    id: 'ER14',
    name: 'an early renewal ignores its authorization',
    test: {
      file: 'test/kv/renewal-forecast.test.ts',
      name: 'a renewal that fails behind nothing, without an authorization is not predicted',
    },
    edits: [
      {
        file: 'kv/renewal-forecast.ts',
        find: "this.openingCount) !== 'execute'",
        replace: "this.openingCount) === 'STALE'",
      },
    ],
  },
  {
    id: 'ER15',
    name: 'an early renewal ignores a grant',
    test: { file: 'test/kv/renewal-forecast.test.ts', name: 'a missing lease is not predicted behind its grant' },
    edits: [{ file: 'kv/renewal-forecast.ts', find: '!this.grantedIds.has(id)', replace: 'true' }],
  },
  {
    id: 'ER16',
    name: 'an early renewal ignores the aging of TTL leases',
    test: { file: 'test/kv/renewal-forecast.test.ts', name: 'a TTL lease is not predicted, because it can be aged' },
    edits: [{ file: 'kv/renewal-forecast.ts', find: 'lease.holdsTtlKeys || ', replace: '' }],
  },
  {
    id: 'ER17',
    name: 'an early renewal ignores its commit',
    test: { file: 'test/server/api/bulk-work.test.ts', name: 'a renewal gets no response before it is committed' },
    edits: [
      {
        file: 'server/api/early-renewals.ts',
        find: 'Math.min(raft.commitIndex, this.proposals.lastRenewalIndex)',
        replace: 'Math.max(raft.commitIndex, this.proposals.lastRenewalIndex)',
      },
    ],
  },
];
