// Mutants of the rules that keep keys with a TTL from expiring early or becoming permanent.

import type { Mutant } from './mutant.js';

const restore = { file: 'test/kv/ttl-leases.test.ts', name: 'subtracts the time since the backup from each TTL: 0 ms' };

export const ttlKeyMutants: readonly Mutant[] = [
  {
    id: 'TTL1',
    name: "a restore's jump of cluster time counts against each TTL",
    test: restore,
    edits: [
      {
        file: 'kv/backup/writer.ts',
        find: 'this.clusterTimeMs + this.timeLeftMs',
        replace: 'this.savedState.clusterTimeMs + this.timeLeftMs',
      },
    ],
  },
  {
    id: 'TTL2',
    name: 'a backup misses the renewal of a TTL lease',
    test: restore,
    edits: [{ file: 'kv/tables/leases.ts', find: '!lease.holdsTtlKeys && ', replace: '' }],
  },
  {
    id: 'TTL5',
    name: 'leases are evicted before every member knows the rule',
    test: { file: 'test/kv/lease-eviction.test.ts', name: 'the rules begin with format level 12' },
    edits: [{ file: 'kv/format-level.ts', find: 'ttlLeaseEviction: 12', replace: 'ttlLeaseEviction: 11' }],
  },
  {
    id: 'TTL6',
    name: "a user's limit evicts the leases of another user",
    test: {
      file: 'test/kv/lease-eviction.test.ts',
      name: 'grants and revocations at the limits match the model, also after a snapshot',
    },
    edits: [
      {
        file: 'kv/tables/leases.ts',
        find: 'evictionQueue.firstIdOfUser(lease.owner)',
        replace: 'evictionQueue.firstId',
      },
    ],
  },
  {
    id: 'TTL7',
    name: 'the order of eviction depends on how a replica was loaded',
    test: {
      file: 'test/kv/lease-eviction.test.ts',
      name: 'grants and revocations at the limits match the model, also after a snapshot',
    },
    edits: [{ file: 'kv/tables/eviction-queue.ts', find: ' || a.id - b.id', replace: '' }],
  },
  {
    id: 'TTL8',
    name: 'the owner of a TTL lease deletes keys that it may not write',
    test: { file: 'test/kv/lease-eviction.test.ts', name: 'the rules begin with format level 12' },
    edits: [
      {
        file: 'kv/operations/lease-access.ts',
        find: 'checksTtlKeys && lease.holdsTtlKeys',
        replace: 'checksTtlKeys && !lease.holdsTtlKeys',
      },
    ],
  },
  {
    id: 'TTL9',
    name: "a saver's slow clock makes a restore delete live keys",
    test: {
      file: 'test/kv/ttl-leases.test.ts',
      name: "measures the age of the backup when the saver's clock was behind",
    },
    edits: [{ file: 'kv/backup/ttl-leases.ts', find: ' && nowMs < wallTimeMs', replace: '' }],
  },
];
